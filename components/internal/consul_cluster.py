"""ConsulCluster: the Consul datacenter of a cluster, formed before its swarm."""

from collections.abc import Mapping, Sequence

import pulumi

from metalswarm.components.internal.inputs import cluster_inputs, host_inputs, rejoin, swarm_rotation
from metalswarm.consul.spec import MemberSpec
from metalswarm.providers.cluster_identity import ClusterIdentity
from metalswarm.providers.consul_member import ConsulMember
from metalswarm.providers.docker_engine import DockerEngine
from metalswarm.providers.formed import ConsulFormed
from metalswarm.providers.hook import Hook
from metalswarm.providers.host_ready import HostReady
from metalswarm.settings.codec import encode
from metalswarm.settings.spec import ClusterSpec, Fleet


class ConsulCluster(pulumi.ComponentResource):
    """A cluster's identity, its Consul servers, then its Consul clients.

    :param hooks: by host name; they run before the agent is installed.
    :param engines: by host name. Then Pulumi removes the resources of a host one after the other: node, agent, engine.
    :ivar members: by host name.
    """

    def __init__(
        self,
        cluster: ClusterSpec,
        fleet: Fleet,
        ready: Mapping[str, HostReady],
        hooks: Mapping[str, Sequence[Hook]],
        opts: pulumi.ResourceOptions | None = None,
        engines: Mapping[str, DockerEngine] | None = None,
    ) -> None:
        super().__init__("metalswarm:index:ConsulCluster", cluster.id, None, opts)
        inputs = cluster_inputs(cluster, fleet)
        self.identity = ClusterIdentity(
            cluster.id,
            {**inputs, "identity": {**encode(cluster.identity), **swarm_rotation(cluster)}},
            pulumi.ResourceOptions(parent=self),
        )
        self.formed = ConsulFormed(
            cluster.id,
            {
                **inputs,
                "parent_id": self.identity.id,
                **({"seed_number": fleet.seed_number} if fleet.seed_number > 1 else {}),
            },
            pulumi.ResourceOptions(parent=self),
        )
        self.members: dict[str, ConsulMember] = {}
        # Servers first: if the only server starts with new data, the clients wait for it.
        for name in sorted(cluster.hosts, key=lambda name: not fleet.hosts[name].is_consul_server):
            host = fleet.hosts[name]
            # The barrier waits for the servers, so only clients may depend on it.
            first: list[pulumi.Resource] = [*hooks[name], *([] if host.is_consul_server else [self.formed])]
            parent = ready[name]
            below = {"engine": engines[name].id} if engines else {}
            own_inputs = host_inputs(MemberSpec, fleet, name, parent_id=parent.id, host_key=parent.host_key, **below)
            self.members[name] = ConsulMember(
                name,
                {**own_inputs, **rejoin(cluster, cluster.consul_servers, name, self.members)},
                pulumi.ResourceOptions(parent=self, depends_on=first, protect=host.protected),
            )
        self.register_outputs({})
