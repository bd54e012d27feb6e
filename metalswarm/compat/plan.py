"""Settings of the last update in the states of releases up to 4067d1b.

Their `FleetPlan` holds the members of each cluster, and the assignment of each host.
"""

from collections.abc import Mapping
from dataclasses import fields, replace
from typing import Any

from metalswarm.cluster.fleet_plan import NO_HOSTS, FleetPlan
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


def read_plan(stored: Mapping[str, Any], now: Fleet = NO_HOSTS) -> FleetPlan:
    """Return the plan in the inputs or outputs of the resource `FleetPlan`, of any release.

    :param now: the present settings. They stand for those that an old plan does not have.
    """
    if "hosts" not in stored:
        return decode(FleetPlan, stored)
    clusters = {name: decode(ClusterSpec, one["spec"]) for name, one in stored.get("clusters", {}).items()}
    members = {
        name: decode(Member, member)
        for one in stored.get("clusters", {}).values()
        for name, member in one["membership"]["members"].items()
    }
    hosts = {name: _host(name, planned, members.get(name), now) for name, planned in stored["hosts"].items()}
    return FleetPlan(
        settings=pack(replace(now, clusters=clusters, hosts=hosts)),
        stacks=stack_digests(stored),
        generations={
            name: member.generation for name, member in members.items() if member.generation > hosts[name].generation
        },
        registered=registered_services(stored),
        released=tuple(name for name, one in stored.get("clusters", {}).items() if one.get("workloads")),
    )


def stack_digests(stored: Mapping[str, Any]) -> Mapping[str, Mapping[str, str]]:
    """Return the digest of each Docker stack, by cluster id."""
    found = {name: one["stacks"] for name, one in stored.get("clusters", {}).items() if one.get("stacks")}
    return found or stored.get("stacks", {})


def registered_services(stored: Mapping[str, Any]) -> Mapping[str, tuple[str, ...]]:
    """Return the services that release 4067d1b registered as resources, by cluster id."""
    workloads = {name: one.get("workloads") for name, one in stored.get("clusters", {}).items()}
    found = {name: tuple(services.get("services", ())) for name, services in workloads.items() if services}
    return found or stored.get("registered", {})


def _host(name: str, planned: Mapping[str, Any], member: Member | None, now: Fleet) -> HostSpec:
    facts = now.facts(name) or HostFacts(name, Access(name, ""), None, None, None, (), None, None, False, False, False)
    values: dict[str, Any] = {"pool": "", "labels": {}, "on_destroy": OnLeave.KEEP, "max_unavailable": 1}
    values |= {each.name: getattr(facts, each.name) for each in fields(facts)}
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
