"""A release waits for the labels and roles that its new placements need, and that this update gives to hosts.

A service that starts first keeps its old tasks while the new one has no node. The hosts cannot be let go first then,
because Swarm replaces a drained task with the new placement, which takes the service down.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace

from metalswarm.cluster.preview import names_in_short
from metalswarm.compose.syntax.constraints import facts_of
from metalswarm.context import Context
from metalswarm.deployment.manager import await_swarm
from metalswarm.deployment.release import Release
from metalswarm.locks import timeout
from metalswarm.model.constraints import read_constraint, with_volumes
from metalswarm.model.node import Node
from metalswarm.model.service import Service
from metalswarm.swarm.managers import Managers
from metalswarm.swarm.spec import merged_labels
from metalswarm.swarm.supervision.arrivals import expected_hosts
from metalswarm.wait import Pending


def await_labels(ctx: Context, cluster: str, managers: Managers, release: Release, live: Sequence[Service]) -> None:
    """Wait while a new placement fits only hosts that have yet to be changed. Call it without the turn."""
    moving = [*_new_placements(release, live)]

    def probe() -> bool | Pending:
        with managers() as api:
            nodes = api.nodes()
        expected = expected_hosts(ctx, cluster, without=())
        later = {node.host: _as_in_settings(ctx, node) for node in nodes if node.host in expected}
        hosts = sorted({host for wanted in moving for host in _needed_hosts(wanted, nodes, later)})
        return Pending.awaiting(f"the new labels or role of {names_in_short(hosts)}") if hosts else True

    if moving:
        seconds = timeout(ctx, cluster) * len(ctx.fleet.clusters[cluster].hosts)
        await_swarm(ctx, "a node fits the new placement of each service", probe, seconds)


def _new_placements(release: Release, live: Sequence[Service]) -> Iterable[Sequence[str]]:
    for service in live:
        if service.name in release.waiting and (declared := release.declared(service.name)).starts_first:
            running, wanted = with_volumes(service.constraints), with_volumes(declared.constraints)
            if running != wanted:
                yield wanted


def _as_in_settings(ctx: Context, node: Node) -> Node:
    spec = ctx.fleet.hosts[node.host]
    return replace(
        node, wanted_role=facts_of(spec)["node.role"], labels=merged_labels(node.labels, spec.labels, spec.name)
    )


def _needed_hosts(wanted: Sequence[str], nodes: Sequence[Node], later: Mapping[str, Node]) -> list[str]:
    """Return the hosts that a service has to wait for.

    :param later: the nodes that this update may still change, as they will be, by host.
    """
    if any(node.open and _meets(node, wanted) for node in nodes):
        return []
    return [node.host for node in nodes if not _meets(node, wanted) and _meets(later.get(node.host, node), wanted)]


def _meets(node: Node, constraints: Iterable[str]) -> bool:
    return all(node.meets(read_constraint(text)) for text in constraints)
