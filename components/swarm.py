"""Swarm: a Docker Swarm with its Consul datacenter, for programs that describe their servers in Python."""

from collections.abc import Mapping, Sequence
from functools import cached_property
from typing import Any, Unpack

import pulumi
lazy from pulumi_docker import Provider

from metalswarm.components.internal.collection import Component
from metalswarm.components.internal.docker_provider import docker_provider
from metalswarm.components.internal.fleet import BuiltFleet
from metalswarm.settings.reading.in_code import swarm_document
from metalswarm.settings.reading.in_components import Kind
lazy from metalswarm.components.arguments import ClusterArgs, HostArgs, PoolArgs

__all__ = ["Swarm", "SwarmComponent"]


class SwarmComponent(Component):
    """Outputs of a component that stands for the swarm of the same name."""

    def __init__(
        self,
        kind: Kind,
        name: str,
        arguments: Mapping[str, Any],
        opts: pulumi.ResourceOptions | None,
        below: Sequence[Component] = (),
    ) -> None:
        super().__init__(kind, name, arguments, opts, below)
        self.endpoints: pulumi.Output[list[str]] = self._output("endpoints", lambda built: built.swarm(name).endpoints)
        self.nodes: pulumi.Output[dict[str, str]] = self._output("nodes", lambda built: built.swarm(name).node_ids)

    @cached_property
    def docker(self) -> Provider:
        """Provider of `pulumi_docker` for this swarm. Only programs that read it need the plugin."""
        name = self._given.name
        # The nodes stay until the resources of this provider are deleted.
        nodes = self._later(lambda built: [*built.swarm(name).nodes.values()])
        access = self._later(lambda built: built.swarm(name).access)
        opts = pulumi.ResourceOptions(parent=self, depends_on=nodes)
        return docker_provider(name, access, opts, lambda: self._collection.secrecy)


class Swarm(SwarmComponent):
    """A Docker Swarm, from powered-off servers to running services. A program can have several.

    The arguments are settings, with the names and values of the settings file. `metalswarm:fleet` in the configuration
    of the stack has what concerns all swarms, such as `docker`, `consul` and `limits`.

    :param hosts: servers by name, as in an inventory file.
    :param pools: groups of hosts with settings of their own, by name; default: one with all hosts.
    :param opts: `depends_on` and `protect` also apply to the hosts.
    :param cluster: settings of the cluster: `managers`, `stacks` and others.
    :ivar endpoints: addresses of the Docker API, one for each manager, when the swarm runs.
    :ivar nodes: ids of the swarm's nodes, by host.
    :raises pulumi.RunError: a setting is invalid. The program fails after its last line.
    """

    def __init__(
        self,
        name: str,
        *,
        hosts: Mapping[str, HostArgs],
        pools: Mapping[str, PoolArgs] | None = None,
        opts: pulumi.ResourceOptions | None = None,
        **cluster: Unpack[ClusterArgs],
    ) -> None:
        settings = swarm_document(name, hosts, pools, cluster, protected=bool(opts and opts.protect))
        super().__init__(Kind.SWARM, name, settings, opts)

    def _parts(self, built: BuiltFleet) -> Sequence[pulumi.Resource]:
        cluster = built.cluster(self._given.name).id
        return [kind[cluster] for kind in (built.swarms, built.managers, built.workloads) if cluster in kind]

    def _options(self) -> Mapping[str, pulumi.ResourceOptions]:
        # A stack whose settings had this cluster keeps its resources.
        former = pulumi.Alias(parent=pulumi.ROOT_STACK_RESOURCE)
        return {self._given.name: pulumi.ResourceOptions(parent=self, depends_on=self._depends_on, aliases=[former])}
