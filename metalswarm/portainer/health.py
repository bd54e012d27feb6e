"""Comparison of Portainer's view of its cluster with the swarm. Running tasks do not prove that the console works."""

from collections.abc import Collection, Mapping
from dataclasses import dataclass, field

from metalswarm.cluster.preview import names_in_short
from metalswarm.context import Context
from metalswarm.host.connection import connect
from metalswarm.model.node import Node
from metalswarm.portainer.api import Agent, PortainerRefused, PortainerSilent, open_api
from metalswarm.portainer.registration import AGENTS_URL, log_in
from metalswarm.settings.spec import ClusterSpec, Fleet, PowerState

_ANSWER_SECONDS = 8.0

ABSENT, WRONG_ROLE, CONNECTED = "agent absent", "agent has old role", "agent"


@dataclass(frozen=True)
class ConsoleHealth:
    """The answers of Portainer's server.

    :ivar agents: ABSENT, WRONG_ROLE or CONNECTED, by host. Empty if the server has not listed its agents.
    :ivar failure: why the console cannot show the cluster; empty if it can.
    """

    agents: Mapping[str, str] = field(default_factory=dict)
    failure: str = ""

    @property
    def fault(self) -> str:
        """All that is wrong, as a clause; empty if nothing is."""
        texts = {ABSENT: "Portainer has no contact with its agent on", WRONG_ROLE: "Portainer has an outdated role for"}
        parts = []
        for state, text in texts.items():
            if hosts := sorted(host for host in self.agents if self.agents[host] == state):
                parts.append(f"{text} {names_in_short(hosts)}")
        return "; ".join(parts) or self.failure


def server_in_service(fleet: Fleet, cluster: ClusterSpec) -> str | None:
    """Return the host of the cluster's Portainer server, unless the settings keep it from running or being asked."""
    if cluster.manager.portainer is None:
        return None
    host = fleet.hosts[cluster.manager.portainer.host]
    if host.hold or host.power is PowerState.OFF or host.availability.value == "drain":
        return None
    return host.name


def serving_nodes(fleet: Fleet, cluster: ClusterSpec, nodes: Collection[Node]) -> list[Node]:
    """Return the nodes that must have an agent."""
    members = {host.name for host in fleet.members(cluster.id) if not host.hold}
    return [node for node in nodes if node.host in members and node.open]


def compare_agents(agents: Collection[Agent], nodes: Collection[Node]) -> dict[str, str]:
    """Return the state of each node's agent, by host."""
    states = {}
    for node in nodes:
        # A replaced agent stays listed for some seconds, and gets requests meanwhile.
        roles = {agent.role for agent in agents if agent.node == node.name}
        if not roles:
            states[node.host] = ABSENT
        elif roles == {node.role.value}:
            states[node.host] = CONNECTED
        else:
            states[node.host] = WRONG_ROLE
    return states


def observe_console(ctx: Context, cluster: ClusterSpec, nodes: Collection[Node]) -> ConsoleHealth:
    """Ask the server of a cluster with Portainer for its agents, and through them for the swarm's nodes.

    :raises HostError: its host does not answer.
    :raises ClusterError: it has another password.
    """
    server = cluster.manager.portainer
    assert server is not None
    ssh = connect(ctx, server.host, _ANSWER_SECONDS)
    agents: dict[str, str] = {}
    try:
        with open_api(ssh, timeout=_ANSWER_SECONDS) as api:
            log_in(ctx, api, server, cluster)
            environment = next((entry for entry in api.environments() if entry.url == AGENTS_URL), None)
            if environment is None:
                return ConsoleHealth(failure="Portainer has no environment for the cluster")
            agents = compare_agents(api.agents(environment), serving_nodes(ctx.fleet, cluster, nodes))
            api.nodes(environment)
    except (PortainerRefused, PortainerSilent) as error:
        return ConsoleHealth(agents, f"{error.what} on {server.host} ({error.seen})")
    return ConsoleHealth(agents)
