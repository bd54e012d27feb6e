"""Workloads: the Docker stacks of a cluster, also the one that the setting `workloads` describes."""

import pulumi

from metalswarm.components.internal.inputs import Secrets, cluster_inputs, rejoin, stacks_inputs
from metalswarm.components.internal.swarm_cluster import SwarmCluster
from metalswarm.providers.docker_stacks import DockerStacks
from metalswarm.providers.portainer_environment import PortainerEnvironment
from metalswarm.settings.spec import ClusterSpec, Fleet


class Workloads(pulumi.ComponentResource):
    """Everything that a cluster runs. Volumes are no resources: each host makes those that its tasks mount."""

    def __init__(
        self,
        cluster: ClusterSpec,
        fleet: Fleet,
        swarm: SwarmCluster,
        secrets: Secrets,
        opts: pulumi.ResourceOptions | None = None,
    ) -> None:
        super().__init__("metalswarm:index:Workloads", cluster.id, None, opts)
        # A swarm that starts with new data has no services.
        again = rejoin(cluster, cluster.managers, "", swarm.nodes)
        if portainer := cluster.manager.portainer:
            # A reinstalled host has lost the server's data, so the swarm must be registered again.
            again = {**again, "manager_node": swarm.nodes[portainer.host].id}
        stacks = DockerStacks(
            cluster.id,
            {**stacks_inputs(cluster, fleet, secrets), "parent_id": swarm.formed.id, **again},
            # With a deleted cluster, all of it is gone, and nobody could be asked to delete it.
            pulumi.ResourceOptions(parent=self, depends_on=[swarm.formed], deleted_with=swarm.formed),
        )
        if portainer:
            held = sorted(host.name for host in fleet.members(cluster.id) if host.hold)
            roles = {"server": portainer.host, "managers": sorted(cluster.managers), "held": held}
            PortainerEnvironment(
                cluster.id,
                {**cluster_inputs(cluster, fleet), **roles},
                pulumi.ResourceOptions(parent=self, depends_on=[stacks, *swarm.nodes.values()]),
            )
        self.register_outputs({})
