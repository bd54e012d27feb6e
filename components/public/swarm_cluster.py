"""SwarmCluster: a Docker Swarm of hosts that the program has declared."""

from collections.abc import Sequence
from typing import Unpack

import pulumi

from metalswarm.components.internal.fleet import BuiltFleet, Waits
from metalswarm.components.internal.references import checked
from metalswarm.components.public.consul_cluster import ConsulCluster
from metalswarm.components.public.docker_host import DockerHost, host_names
from metalswarm.components.swarm import SwarmComponent
from metalswarm.settings.reading.in_components import Kind
lazy from metalswarm.components.arguments import SwarmClusterArgs


class SwarmCluster(SwarmComponent):
    """A Docker Swarm with its services.

    :param consul: has the same hosts.
    :param managers: 1, 3, 5 or 7 hosts.
    :param workers: all other hosts.
    :param opts: the nodes wait for `depends_on`; `protect` refuses the removal of the hosts.
    :param settings: those of a cluster, such as `stacks`, and those of its key `swarm`, such as `address_pool`.
    :ivar endpoints: addresses of the Docker API, one for each manager, when the swarm runs.
    :ivar nodes: ids of the swarm's nodes, by host.
    """

    def __init__(
        self,
        name: str,
        *,
        consul: ConsulCluster,
        managers: Sequence[DockerHost],
        workers: Sequence[DockerHost] = (),
        opts: pulumi.ResourceOptions | None = None,
        **settings: Unpack[SwarmClusterArgs],
    ) -> None:
        self._consul = checked(f"SwarmCluster {name}: consul", consul, ConsulCluster)
        hosts = host_names(f"SwarmCluster {name}", managers=managers, workers=workers)
        arguments = {**settings, **hosts, "consul": consul._given.name}
        super().__init__(Kind.SWARM_CLUSTER, name, arguments, opts, [consul, *managers, *workers])

    def _parts(self, built: BuiltFleet) -> Sequence[pulumi.Resource]:
        cluster = built.cluster(self._given.name).id
        return [kind[cluster] for kind in (built.swarms, built.workloads) if cluster in kind]

    def _waits(self) -> Waits:
        name = self._given.name
        return {(Kind.CONSUL_CLUSTER, name): self._consul._depends_on, (Kind.SWARM_CLUSTER, name): self._depends_on}
