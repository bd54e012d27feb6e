"""DockerHost, ConsulCluster, SwarmCluster and StackEngine, as a program creates them.

Their resources are registered at the root of the stack, by the classes of the same names that the stack file uses. So a
host keeps its URNs in every cluster and in every form of program.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace
from ipaddress import IPv4Address, IPv6Address, ip_address
from typing import TYPE_CHECKING, Any, TypeVar, Unpack

import pulumi

from metalswarm.components.collection import Component
from metalswarm.components.fleet import BuiltFleet, Waits
from metalswarm.components.secrecy import argument_secrecy
from metalswarm.components.swarm import SwarmComponent
from metalswarm.consul.spec import HTTPS_PORT
from metalswarm.docker.spec import TLS_PORT
from metalswarm.errors import SettingsError
from metalswarm.runtime.program.internals import whole_config
from metalswarm.settings.access import with_port
from metalswarm.settings.credentials import Credentials
from metalswarm.settings.in_components import Declared, Kind
from metalswarm.settings.secrecy import Secrecy
from metalswarm.settings.spec import ClusterSpec, EngineRule
from metalswarm.stackengine.spec import WEB_PAGE, WEB_PORT

if TYPE_CHECKING:
    from metalswarm.components.arguments import DockerHostArgs, StackEngineArgs, SwarmClusterArgs

__all__ = ["ConsulCluster", "DockerHost", "StackEngine", "SwarmCluster"]

C = TypeVar("C", bound=Component)


class DockerHost(Component):
    """A server, from powered off to a running Docker Engine. It works alone, or as a member of a cluster.

    :param pool: hosts that restart in batches of `max_unavailable` and share the settings of a pool; default: the name
        of the host's swarm, else `docker`, or `spare` with `power="off"`.
    :param opts: the server waits for `depends_on`; `protect` refuses its removal.
    :param settings: those of a host in an inventory file, such as `address` and `bmc`, and those of a pool.
    :ivar address: of the server. A literal one resolves at once, so other components can use it.
    :ivar endpoint: address of the Docker API; None with `power="off"` or `engine="keep"`.
    :ivar engine_version: of the Docker Engine; None with `power="off"`.
    :ivar host_key: public SSH key of the server; None with `power="off"`.
    :raises pulumi.RunError: a setting is invalid. The program fails after its last line.
    """

    address: pulumi.Output[str]
    endpoint: pulumi.Output[str | None]
    engine_version: pulumi.Output[str | None]
    host_key: pulumi.Output[str | None]

    def __init__(
        self,
        name: str,
        *,
        pool: pulumi.Input[str] | None = None,
        opts: pulumi.ResourceOptions | None = None,
        **settings: Unpack[DockerHostArgs],
    ) -> None:
        super().__init__(Kind.DOCKER_HOST, name, {**settings, "pool": pool}, opts)
        self.address = self._output("address", lambda built: built.fleet.hosts[name].access.address)
        if isinstance(address := settings.get("address"), str | IPv4Address | IPv6Address):
            with suppress(ValueError):  # An invalid address is reported with the other settings.
                self.address = pulumi.Output.from_input(str(ip_address(address)))
        self.endpoint = self._output("endpoint", self._endpoint)
        self.engine_version = self._output(
            "engine_version", lambda built: built.docker[name].engine.engine_version if name in built.docker else None
        )
        self.host_key = self._output(
            "host_key", lambda built: ready.host_key if (ready := built.hosts[name].ready) else None
        )

    def _endpoint(self, built: BuiltFleet) -> pulumi.Output[str] | None:
        host = built.fleet.hosts[self._given.name]
        if host.name not in built.docker or host.engine is EngineRule.KEEP:
            return None
        return built.docker[host.name].engine.id.apply(lambda _: f"tcp://{with_port(host.access.address, TLS_PORT)}")

    def _parts(self, built: BuiltFleet) -> Sequence[pulumi.Resource]:
        name = self._given.name
        return [built.docker[name] if name in built.docker else built.hosts[name]]

    def _waits(self) -> Waits:
        return {(Kind.DOCKER_HOST, self._given.name): self._depends_on}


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
        arguments: dict[str, Any] = _names(f"ConsulCluster {name}", servers=servers, clients=clients)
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
        listed = [f"https://{address}" for address in _addresses(built, cluster.consul_servers, HTTPS_PORT)]
        return built.consul[cluster.id].formed.id.apply(lambda _: listed)

    def _nodes(self, built: BuiltFleet) -> dict[str, pulumi.Output[str]]:
        return {host: member.node_id for host, member in built.consul[self._cluster(built).id].members.items()}

    def _parts(self, built: BuiltFleet) -> Sequence[pulumi.Resource]:
        return [built.consul[self._cluster(built).id]]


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
        self._consul = _checked(f"SwarmCluster {name}: consul", consul, ConsulCluster)
        hosts = _names(f"SwarmCluster {name}", managers=managers, workers=workers)
        arguments = {**settings, **hosts, "consul": consul._given.name}
        super().__init__(Kind.SWARM_CLUSTER, name, arguments, opts, [consul, *managers, *workers])

    def _parts(self, built: BuiltFleet) -> Sequence[pulumi.Resource]:
        cluster = built.cluster(self._given.name).id
        return [kind[cluster] for kind in (built.swarms, built.workloads) if cluster in kind]

    def _waits(self) -> Waits:
        name = self._given.name
        return {(Kind.CONSUL_CLUSTER, name): self._consul._depends_on, (Kind.SWARM_CLUSTER, name): self._depends_on}


class StackEngine(Component):
    """The container manager StackEngine on all nodes of a swarm.

    :param managers: 1, 3, 5 or 7 hosts of the swarm.
    :param key: the licence key, from `pulumi.Config().require_secret`; default: `metalswarm:manager-default`.
        The state holds only the name of that secret.
    :param opts: its nodes wait for `depends_on`; `protect` refuses the removal of the hosts.
    :param binary: `url` and `sha256` of the download; default: those of `clusters.<swarm>.manager` in the stack file.
    :ivar consoles: addresses of the web console, one for each manager, when they have formed their ring.
    """

    consoles: pulumi.Output[list[str]]

    def __init__(
        self,
        name: str,
        *,
        swarm: SwarmCluster,
        managers: Sequence[DockerHost],
        key: pulumi.Input[str] | None = None,
        opts: pulumi.ResourceOptions | None = None,
        **binary: Unpack[StackEngineArgs],
    ) -> None:
        self._swarm = _checked(f"StackEngine {name}: swarm", swarm, SwarmCluster)._given.name
        arguments = {**binary, **_names(f"StackEngine {name}", managers=managers), "swarm": self._swarm}
        if key is not None:
            arguments["key"] = key
        super().__init__(Kind.STACKENGINE, name, arguments, opts, [swarm, *managers])
        self.consoles = self._output("consoles", self._consoles)

    async def _declared(self) -> Declared:
        """Replace the key with the name of its secret, by which the provider and the commands read it."""
        declared = await super()._declared()
        if "key" not in declared.arguments:
            return declared
        credentials = Credentials.from_config(whole_config(), project=pulumi.get_project())
        source = credentials.source_of_manager_key(str(declared.arguments["key"]))
        if source is None:
            raise SettingsError(
                [f"{declared}: key: is not a secret of this project; allowed: `pulumi.Config().require_secret(...)`"],
                next_step="store the key with `pulumi config set --secret metalswarm:manager-default`, and remove the "
                "argument `key`. Commands such as `metalswarm status` read the key without running the program",
            )
        return replace(declared, arguments={**declared.arguments, "key": source})

    async def _secrecy(self) -> Secrecy:
        return await argument_secrecy({**self._given.arguments, "key": None})

    def _consoles(self, built: BuiltFleet) -> pulumi.Output[list[str]]:
        cluster = built.cluster(self._swarm)
        listed = [f"http://{address}{WEB_PAGE}" for address in _addresses(built, cluster.container_managers, WEB_PORT)]
        return built.managers[cluster.id].formed.id.apply(lambda _: listed)

    def _parts(self, built: BuiltFleet) -> Sequence[pulumi.Resource]:
        return [built.managers[built.cluster(self._swarm).id]]

    def _waits(self) -> Waits:
        return {(Kind.STACKENGINE, self._swarm): self._depends_on}


def _addresses(built: BuiltFleet, hosts: Sequence[str], port: int) -> list[str]:
    return [with_port(built.fleet.hosts[host].access.address, port) for host in hosts]


def _names(component: str, **roles: object) -> dict[str, list[str]]:
    """Return the names of the hosts in each role.

    :raises pulumi.RunError: a role is not a list of hosts.
    """
    names = {}
    for role, hosts in roles.items():
        path = f"{component}: {role}"
        if isinstance(hosts, str) or not isinstance(hosts, Sequence):
            raise pulumi.RunError(f"{path} = {_shown(hosts)}: has the wrong type; allowed: a list of DockerHost")
        names[role] = [_checked(f"{path}[{at}]", host, DockerHost)._given.name for at, host in enumerate(hosts)]
    return names


def _checked(path: str, value: object, kind: type[C]) -> C:
    if not isinstance(value, kind):
        raise pulumi.RunError(f"{path} = {_shown(value)}: has the wrong type; allowed: a {kind.__name__}")
    return value


def _shown(value: object) -> str:
    if isinstance(value, Component):
        return str(value._given)
    return repr(value) if value is None or isinstance(value, str | int) else type(value).__name__
