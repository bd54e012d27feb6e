"""ConsulCluster: the Consul datacenter of a swarm."""

from collections.abc import Sequence
from typing import Any

import pulumi

from metalswarm.components.internal.collection import Component
from metalswarm.components.internal.fleet import BuiltFleet
from metalswarm.components.internal.references import addresses
from metalswarm.components.public.docker_host import DockerHost, host_names
from metalswarm.consul.spec import HTTPS_PORT
from metalswarm.settings.reading.in_components import Kind
from metalswarm.settings.spec import ClusterSpec


class ConsulCluster(Component):
    """The Consul datacenter that tracks the nodes of a :class:`SwarmCluster`. Both have the same hosts.

    :param servers: 1, 3, 5 or 7 hosts.
    :param clients: all other hosts.
    :param datacenter: default: the name of the swarm.
    :param opts: the agents wait for `depends_on`; `protect` refuses the removal of the hosts.
    :ivar endpoints: addresses of the HTTPS API, one for each server, when they have a leader.
    :ivar nodes: Consul's node ids, by host.
    """

    datacenter: pulumi.Output[str]
    endpoints: pulumi.Output[list[str]]
    nodes: pulumi.Output[dict[str, str]]

    def __init__(
        self,
        name: str,
        *,
        servers: Sequence[DockerHost],
        clients: Sequence[DockerHost] = (),
        datacenter: pulumi.Input[str] | None = None,
        opts: pulumi.ResourceOptions | None = None,
    ) -> None:
        arguments: dict[str, Any] = host_names(f"ConsulCluster {name}", servers=servers, clients=clients)
        if datacenter is not None:
            arguments["datacenter"] = datacenter
        super().__init__(Kind.CONSUL_CLUSTER, name, arguments, opts, [*servers, *clients])
        self.datacenter = self._output("datacenter", lambda built: self._cluster(built).consul.datacenter)
        self.endpoints = self._output("endpoints", self._endpoints)
        self.nodes = self._output("nodes", self._nodes)

    def _cluster(self, built: BuiltFleet) -> ClusterSpec:
        server = built.fleet.hosts[self._given.arguments["servers"][0]]
        return built.fleet.clusters[str(server.cluster)]

    def _endpoints(self, built: BuiltFleet) -> pulumi.Output[list[str]]:
        cluster = self._cluster(built)
        listed = [f"https://{address}" for address in addresses(built, cluster.consul_servers, HTTPS_PORT)]
        return built.consul[cluster.id].formed.id.apply(lambda _: listed)

    def _nodes(self, built: BuiltFleet) -> dict[str, pulumi.Output[str]]:
        return {host: member.node_id for host, member in built.consul[self._cluster(built).id].members.items()}

    def _parts(self, built: BuiltFleet) -> Sequence[pulumi.Resource]:
        return [built.consul[self._cluster(built).id]]
