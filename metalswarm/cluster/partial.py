"""Rules for a run that `--target` or `--exclude` limits to some resources."""

from collections.abc import Collection
from dataclasses import dataclass

from metalswarm.cluster.fleet_plan import (
    FleetPlan,
    cut_off,
    judge_clusters,
    last_resource,
    with_earlier_installs,
)
from metalswarm.cluster.preview import names_in_short
from metalswarm.errors import PlanRefused


@dataclass(frozen=True)
class Part:
    """One of Metalswarm's resources.

    :ivar name: of its host, or the id of its cluster.
    :ivar selected: the run includes it.
    :ivar cluster: id of the cluster that it belongs to, or empty.
    """

    kind: str
    name: str
    selected: bool
    cluster: str = ""


def refuse_partial_destroy(flag: str, parts: Collection[Part]) -> None:
    """Refuse to destroy only some members of a cluster. A destroy ends all services, and protects no quorum.

    :raises PlanRefused: with the hosts.
    """
    members = [one for one in parts if one.kind in ("ConsulMember", "SwarmNode", "ManagerNode")]
    staying = {(one.cluster, one.kind) for one in members if not one.selected}
    if hosts := sorted({one.name for one in members if one.selected and (one.cluster, one.kind) in staying}):
        names = names_in_short(hosts)
        raise PlanRefused(
            f"`pulumi destroy {flag}` would take {names} out of a running cluster without a drain or a quorum check; "
            "nothing was touched",
            next_step=f"remove {names} from `pools` in the stack file, or from the program, and run `pulumi up`",
        )


def refuse_partial_update(flag: str, parts: Collection[Part], old: FleetPlan, wanted: FleetPlan) -> None:
    """Refuse an update that skips the checks of `FleetPlan` for a change that needs them, or makes half of one.

    :raises PlanRefused: with the reason.
    """
    new = with_earlier_installs(old, wanted)
    reasons: list[str] = []
    if not any(one.selected for one in parts if one.kind == "FleetPlan"):
        reasons += [refusal.reason for judged in judge_clusters(old, new).values() for refusal in judged.refused]
        reasons += [text.partition("\n")[0] for text in cut_off(old.fleet, new.fleet)]
    changed = _restructured(old, new)
    if changed and len({one.selected for one in parts if one.kind == "FleetPlan" or one.name in changed}) > 1:
        reasons.append(f"the configuration changes the system, role or keys of {names_in_short(sorted(changed))}")
    if reasons:
        raise PlanRefused(
            f"`{flag}` leaves out checks or steps that this update needs; nothing was touched",
            seen="; ".join(reasons),
            next_step=f"run `pulumi up` without `{flag}`. To leave a host unchanged, set `hold` for it",
        )


def _restructured(old: FleetPlan, new: FleetPlan) -> set[str]:
    """Return the hosts and clusters whose change needs `FleetPlan` and all their resources. A new worker does not."""
    before, after = _structure(old), _structure(new)
    running = [cluster for id_, cluster in new.fleet.clusters.items() if id_ in old.fleet.clusters]
    voters = {name for one in running for name in (*one.managers, *one.consul_servers, *one.container_managers)}
    return {name for name in before.keys() | voters if before.get(name) != after.get(name)}


def _structure(plan: FleetPlan) -> dict[str, object]:
    keys: dict[str, object] = {id_: cluster.identity for id_, cluster in plan.fleet.clusters.items()}
    return keys | {
        name: (
            *(host.assignment, last_resource(plan.fleet, host), plan.generations.get(name, host.generation)),
            *(host.is_manager, host.is_consul_server, host.is_container_manager, host.evict),
            keys.get(host.cluster or ""),
        )
        for name, host in plan.fleet.hosts.items()
    }
