"""StackEngine: the container manager on every node of a cluster, managing from the nodes the user chose."""

from collections.abc import Mapping

import pulumi

from metalswarm.components.internal.inputs import cluster_inputs, host_inputs, rejoin
from metalswarm.components.internal.swarm_cluster import SwarmCluster
from metalswarm.providers.formed import RingFormed
from metalswarm.providers.host_ready import HostReady
from metalswarm.providers.manager_node import ManagerNode
from metalswarm.settings.spec import ClusterSpec, Fleet
from metalswarm.stackengine.spec import ManagerNodeSpec


class StackEngine(pulumi.ComponentResource):
    """The nodes that manage the cluster, then all other nodes.

    :ivar nodes: by host name.
    """

    def __init__(
        self,
        cluster: ClusterSpec,
        fleet: Fleet,
        ready: Mapping[str, HostReady],
        swarm: SwarmCluster,
        opts: pulumi.ResourceOptions | None = None,
    ) -> None:
        super().__init__("metalswarm:index:StackEngine", cluster.id, None, opts)
        self.formed = RingFormed(
            cluster.id,
            {**cluster_inputs(cluster, fleet), "parent_id": swarm.formed.id},
            pulumi.ResourceOptions(parent=self),
        )
        self.nodes: dict[str, ManagerNode] = {}
        # Container managers first: if the only one starts with new data, the other nodes wait for it.
        for name in sorted(cluster.hosts, key=lambda name: not fleet.hosts[name].is_container_manager):
            host = fleet.hosts[name]
            first: list[pulumi.Resource] = [] if host.is_container_manager else [self.formed]
            own_inputs = host_inputs(
                ManagerNodeSpec, fleet, name, parent_id=swarm.nodes[name].id, host_key=ready[name].host_key
            )
            self.nodes[name] = ManagerNode(
                name,
                {**own_inputs, **rejoin(cluster, cluster.container_managers, name, self.nodes)},
                pulumi.ResourceOptions(parent=self, depends_on=first, protect=host.protected),
            )
        self.register_outputs({})
