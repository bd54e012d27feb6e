"""Portainer's view of its cluster, for `metalswarm status`."""

from collections.abc import Collection, Mapping
from dataclasses import dataclass, field

from metalswarm.advice import UP
from metalswarm.cluster.verdict import Check
from metalswarm.commands.status.ask_host import try_ask
from metalswarm.context import Context
from metalswarm.model.finding import REFRESH, Cure, Finding
from metalswarm.model.node import Node
from metalswarm.portainer.health import CONNECTED, observe_console, server_in_service
from metalswarm.settings.spec import ClusterSpec


@dataclass(frozen=True)
class PortainerStatus:
    """A fault counts for the cluster and not for its hosts, so that `heal` can still choose them as managers.

    :ivar agents: by host.
    """

    agents: Mapping[str, Check] = field(default_factory=dict)
    problems: tuple[Finding, ...] = ()


def observe_portainer(ctx: Context, cluster: ClusterSpec, nodes: Collection[Node]) -> PortainerStatus:
    """Ask Portainer, if the cluster has one and its swarm has listed its nodes."""
    if not (nodes and server_in_service(ctx.fleet, cluster)):
        return PortainerStatus()
    answer = try_ask(lambda: observe_console(ctx, cluster, nodes))
    subject = f"Portainer of {cluster.name}"
    if answer.value is None:
        cure = Cure.from_text((answer.error and answer.error.next_step) or UP)
        text = f"{cluster.name}: cannot check Portainer: {answer.why}"
        return PortainerStatus(problems=(Finding.fault("portainer-unknown", subject, text, cure),))
    agents = {host: Check(state, True if state == CONNECTED else None) for host, state in answer.value.agents.items()}
    if fault := answer.value.fault:
        cure = Cure(t"run {REFRESH}: it registers the cluster with Portainer again, or restarts Portainer's agents")
        return PortainerStatus(agents, (Finding.fault("portainer-fails", subject, f"{cluster.name}: {fault}", cure),))
    return PortainerStatus(agents)
