"""SwarmCluster: the swarm of a cluster, with the managers that the user chose."""

from collections.abc import Mapping
from functools import cached_property
from typing import TYPE_CHECKING, Any

import pulumi

from metalswarm.components.internal.consul_cluster import ConsulCluster
from metalswarm.components.internal.docker_provider import docker_access, docker_provider
from metalswarm.components.internal.inputs import cluster_inputs, host_inputs, rejoin, swarm_rotation
from metalswarm.components.internal.outputs import fleet_outputs
from metalswarm.providers.docker_engine import DockerEngine
from metalswarm.providers.formed import SwarmFormed
from metalswarm.providers.host_ready import HostReady
from metalswarm.providers.rebalance import Rebalance
from metalswarm.providers.swarm_node import SwarmNode
from metalswarm.settings.spec import ClusterSpec, Fleet
from metalswarm.swarm.spec import NodeSpec

if TYPE_CHECKING:
    from pulumi import Output
    from pulumi_docker import Provider

    from metalswarm.docker.access import ApiAccess


class SwarmCluster(pulumi.ComponentResource):
    """The managers, which join one at a time, then all workers at once. Each host is in Consul before it joins.

    :ivar nodes: by host name.
    """

    def __init__(
        self,
        cluster: ClusterSpec,
        fleet: Fleet,
        ready: Mapping[str, HostReady],
        engines: Mapping[str, DockerEngine],
        consul: ConsulCluster,
        opts: pulumi.ResourceOptions | None = None,
    ) -> None:
        super().__init__("metalswarm:index:SwarmCluster", cluster.id, None, opts)
        self._cluster, self._fleet, self._engines = cluster, fleet, engines
        raised = swarm_rotation(cluster)
        self.formed = SwarmFormed(
            cluster.id,
            {
                **cluster_inputs(cluster, fleet),
                "parent_id": consul.identity.id,
                **({"rotation": raised} if raised else {}),
                **({"mtu": cluster.swarm.mtu} if cluster.swarm.mtu else {}),
            },
            pulumi.ResourceOptions(parent=self, depends_on=[consul.formed]),
        )
        self.nodes: dict[str, SwarmNode] = {}
        for name in cluster.hosts:
            host = fleet.hosts[name]
            # The barrier waits for the managers, so only workers may depend on it.
            first: list[pulumi.Resource] = [] if host.is_manager else [self.formed]
            # A host joins again if the only Consul server or the only manager starts with new data.
            rejoins = {
                **rejoin(cluster, cluster.consul_servers, name, consul.members),
                **rejoin(cluster, cluster.managers, name, self.nodes),
            }
            own_inputs = host_inputs(
                NodeSpec,
                fleet,
                name,
                parent_id=engines[name].id,
                consul=consul.members[name].id,
                host_key=ready[name].host_key,
            )
            self.nodes[name] = SwarmNode(
                name,
                {**own_inputs, **rejoins},
                pulumi.ResourceOptions(parent=self, depends_on=first, protect=host.protected),
            )
        if cluster.swarm.rebalance:
            # A worker on hold takes no tasks. After the hold it counts as a new worker.
            workers = {name: self.nodes[name].id for name in cluster.workers if not fleet.hosts[name].hold}
            Rebalance(
                cluster.id,
                {**cluster_inputs(cluster, fleet), "workers": workers},
                pulumi.ResourceOptions(parent=self),
            )
        # Its outputs are registered at the end of the program (metalswarm/runtime/program/contents.py).

    @cached_property
    def docker(self) -> Provider:
        """Provider of `pulumi_docker` for this cluster. Only programs that read it need the plugin."""
        # The managers stay until the resources of this provider are deleted.
        managers = [self.nodes[name] for name in self._cluster.managers]
        opts = pulumi.ResourceOptions(parent=self, depends_on=managers)
        return docker_provider(self._cluster.id, self.access, opts)

    @property
    def access(self) -> Output[ApiAccess]:
        """Address and client certificate of the Docker API."""
        access = docker_access(self._cluster, self._fleet, self.formed)
        if self._cluster.identity.ca > 1 and pulumi.runtime.is_dry_run():
            return access.apply(self._unless_rotated)
        return access

    async def _unless_rotated(self, access: ApiAccess) -> Any:
        """Hide the access from a preview while a manager may have the old CA, because the plugin would connect.

        This must not become a dependency: Pulumi could then replace the user's resources together with a manager.
        """
        for name in self._cluster.managers:
            # A new CA updates both resources, so a preview does not know their outputs.
            if not (await self._engines[name].engine_version.is_known() or await self.nodes[name].node_id.is_known()):
                return pulumi.UNKNOWN
        return access

    @property
    def node_ids(self) -> dict[str, Output[str]]:
        """Ids of the swarm's nodes, by host."""
        return {host: node.node_id for host, node in self.nodes.items()}

    @property
    def endpoints(self) -> Output[list[str]]:
        """Addresses of the Docker API, one for each manager, when the swarm runs."""
        listed = fleet_outputs(self._fleet)[self._cluster.name].split()
        return self.formed.id.apply(lambda _: listed)
