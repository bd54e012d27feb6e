"""Portainer's view of its cluster, for `metalswarm status`."""

from collections.abc import Collection, Mapping
from dataclasses import dataclass, field

from metalswarm.advice import UP, Problem
from metalswarm.cluster.verdict import Check
from metalswarm.commands.status.ask_host import try_ask
from metalswarm.context import Context
from metalswarm.model.node import Node
from metalswarm.portainer.health import CONNECTED, observe_console, server_in_service
from metalswarm.settings.spec import ClusterSpec


@dataclass(frozen=True)
class PortainerStatus:
    """A fault counts for the cluster and not for its hosts, so that `heal` can still choose them as managers.

    :ivar agents: by host.
    """

    agents: Mapping[str, Check] = field(default_factory=dict)
    problems: tuple[Problem, ...] = ()


def observe_portainer(ctx: Context, cluster: ClusterSpec, nodes: Collection[Node]) -> PortainerStatus:
    """Ask Portainer, if the cluster has one and its swarm has listed its nodes."""
    if not (nodes and server_in_service(ctx.fleet, cluster)):
        return PortainerStatus()
    answer = try_ask(lambda: observe_console(ctx, cluster, nodes))
    if answer.value is None:
        cure = answer.error.next_step if answer.error else ""
        return PortainerStatus(problems=(Problem(f"{cluster.name}: cannot check Portainer: {answer.why}", cure or UP),))
    agents = {host: Check(state, True if state == CONNECTED else None) for host, state in answer.value.agents.items()}
    if fault := answer.value.fault:
        cure = f"{UP}: it registers the cluster with Portainer again, or restarts Portainer's agents"
        return PortainerStatus(agents, (Problem(f"{cluster.name}: {fault}", cure),))
    return PortainerStatus(agents)
