"""DockerHost: a server with a Docker Engine."""

from collections.abc import Sequence
from contextlib import suppress
from ipaddress import IPv4Address, IPv6Address, ip_address
from typing import Unpack

import pulumi

from metalswarm.components.internal.collection import Component
from metalswarm.components.internal.fleet import BuiltFleet, Waits
from metalswarm.components.internal.references import checked, shown
from metalswarm.docker.spec import TLS_PORT
from metalswarm.settings.access import with_port
from metalswarm.settings.reading.in_components import Kind
from metalswarm.settings.spec import EngineRule
lazy from metalswarm.components.arguments import DockerHostArgs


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
        self.address = self._output("address", lambda built: built.fleet.hosts[name].access.own_address)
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
        return built.docker[host.name].engine.id.apply(
            lambda _: f"tcp://{with_port(host.access.own_address, TLS_PORT)}"
        )

    def _parts(self, built: BuiltFleet) -> Sequence[pulumi.Resource]:
        name = self._given.name
        return [built.docker[name] if name in built.docker else built.hosts[name]]

    def _waits(self) -> Waits:
        return {(Kind.DOCKER_HOST, self._given.name): self._depends_on}


def host_names(component: str, **roles: object) -> dict[str, list[str]]:
    """Return the names of the hosts in each role.

    :raises pulumi.RunError: a role is not a list of hosts.
    """
    names = {}
    for role, hosts in roles.items():
        path = f"{component}: {role}"
        if isinstance(hosts, str) or not isinstance(hosts, Sequence):
            raise pulumi.RunError(f"{path} = {shown(hosts)}: has the wrong type; allowed: a list of DockerHost")
        names[role] = [checked(f"{path}[{at}]", host, DockerHost)._given.name for at, host in enumerate(hosts)]
    return names
