"""Migration of the `FleetPlan` of format 1, which has the members of each cluster and the assignment of each host.

The complete settings were an input of `AppliedSettings`, which only an export of the state shows beside the plan.
"""

from dataclasses import fields, replace
from typing import Any

from metalswarm.cluster.quorum import Member
from metalswarm.settings.access import Access
from metalswarm.settings.codec import decode, pack
from metalswarm.settings.spec import (
    ClusterSpec,
    EngineRule,
    Fleet,
    HostFacts,
    HostSpec,
    OnLeave,
    PowerState,
    Purpose,
)
from metalswarm.stored.migrations.registered_services import registered_services
from metalswarm.stored.migrations.resources import Properties

FORMAT_1_KEYS = ("clusters", "hosts")
"""Properties that stand for `settings` and `stacks` until the plan's first update."""


def plan_to_format_2(plan: Properties, current: Fleet) -> Properties:
    """Return the inputs or outputs of `FleetPlan` with settings that are rebuilt from its members.

    :param current: settings that stand in for those that format 1 does not have.
    """
    if "hosts" not in plan:
        return plan
    stored_clusters = plan.get("clusters", {})
    clusters = {id_: decode(ClusterSpec, cluster["spec"]) for id_, cluster in stored_clusters.items()}
    members = {
        name: decode(Member, member)
        for cluster in stored_clusters.values()
        for name, member in cluster["membership"]["members"].items()
    }
    hosts = {name: _host(name, planned, members.get(name), current) for name, planned in plan["hosts"].items()}
    services = registered_services(plan)
    return {
        "settings": pack(replace(current, clusters=clusters, hosts=hosts)),
        "stacks": {id_: cluster["stacks"] for id_, cluster in stored_clusters.items() if cluster.get("stacks")},
        "generations": {
            name: member.generation for name, member in members.items() if member.generation > hosts[name].generation
        },
        "registered": services,
        "unconverted": list(services),
    }


def with_applied_settings(plan: Properties, applied: Properties) -> Properties:
    """Return the inputs of an exported `FleetPlan` with the complete settings of the last update.

    :param applied: inputs of `AppliedSettings`.
    """
    return plan if plan.get("settings") or not applied.get("settings") else {**plan, "settings": applied["settings"]}


def _host(name: str, planned: Properties, member: Member | None, current: Fleet) -> HostSpec:
    unlisted = HostFacts(name, Access(name, ""), None, None, None, (), None, None, False, False, False)
    facts = current.facts(name) or unlisted
    values: dict[str, Any] = {"pool": "", "labels": {}, "on_destroy": OnLeave.KEEP, "max_unavailable": 1}
    values |= {field.name: getattr(facts, field.name) for field in fields(facts)}
    values |= {
        "generation": int(planned["generation"]),
        "purpose": Purpose.SWARM if member else Purpose(planned["assignment"]),
        "power": PowerState.OFF if planned["last"] == "Power" else PowerState.ON,
        "cluster": planned["assignment"] if member else None,
        "is_manager": bool(member and member.manager),
        "is_consul_server": bool(member and member.consul_server),
        "is_container_manager": bool(member and member.container_manager),
        "on_leave": OnLeave(planned["on_leave"]),
    }
    if member:
        values |= {
            "access": replace(facts.access, address=member.address),
            "hold": (facts.hold or "on hold") if member.held else None,
            "lost": member.down and not member.held,
            "evict": member.evicted,
            "engine": EngineRule.KEEP if member.kept else EngineRule.MANAGED,
            "rack": member.rack or None,
        }
    return HostSpec(**values)
