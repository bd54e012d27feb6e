"""Hosts that this update has yet to bring into their swarm."""

from collections.abc import Callable, Collection
from contextlib import AbstractContextManager

from metalswarm.context import Context
from metalswarm.docker.api import PASSING_ERRORS, DockerApi
from metalswarm.locks import timeout
from metalswarm.settings.spec import Availability
from metalswarm.swarm.network.mtu import may_lower_mtu
from metalswarm.wait import Pending, wait_until


def joining_hosts(ctx: Context, cluster: str, manager: DockerApi) -> list[str]:
    """Return the hosts that this run still brings into the swarm. Until a node has its labels, it is drained."""
    there = {candidate.host for candidate in manager.nodes() if candidate.open}
    return expected_hosts(ctx, cluster, without=there)


def arriving_hosts(ctx: Context, cluster: str, manager: DockerApi) -> list[str]:
    """Return the hosts that this run still brings into the swarm, or makes managers."""
    managers = ctx.fleet.clusters[cluster].managers
    nodes = (node for node in manager.nodes() if node.open)
    there = {node.host for node in nodes if node.wanted_role == "manager" or node.host not in managers}
    return expected_hosts(ctx, cluster, without=there)


def expected_hosts(ctx: Context, cluster: str, without: Collection[str]) -> list[str]:
    """Return the active hosts whose nodes this run may still create or change."""
    return [
        host.name
        for host in ctx.fleet.members(cluster)
        if host.name not in without
        and host.availability is Availability.ACTIVE
        and not (host.hold or ctx.is_settled(host.name) or ctx.slots.has_failed(host.name))
        and not ctx.slots.is_passed_over(host.name)
    ]


def await_cards(ctx: Context, cluster: str, managers: Callable[[], AbstractContextManager[DockerApi]]) -> None:
    """Before the first services fix the swarm's MTU, wait for the hosts that join. One may have a smaller card."""

    def probe() -> bool | Pending:
        with managers() as api:
            joining = joining_hosts(ctx, cluster, api) if may_lower_mtu(api) else []
        return Pending(f"not joined yet: {', '.join(joining)}", last=False) if joining else True

    if ctx.fleet.clusters[cluster].swarm.mtu is None:
        deadline = ctx.run.deadline(timeout(ctx, cluster))
        wait_until("the MTU of all hosts is known", probe, deadline=deadline, passing=PASSING_ERRORS)
