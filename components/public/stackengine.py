"""StackEngine: a container manager on a swarm."""

from collections.abc import Sequence
from dataclasses import replace
from typing import Unpack

import pulumi

from metalswarm.components.internal.collection import Component
from metalswarm.components.internal.fleet import BuiltFleet, Waits
from metalswarm.components.internal.references import addresses, checked
from metalswarm.components.internal.secrecy import argument_secrecy
from metalswarm.components.public.docker_host import DockerHost, host_names
from metalswarm.components.public.swarm_cluster import SwarmCluster
from metalswarm.errors import SettingsError
from metalswarm.runtime.program.internals import whole_config
from metalswarm.settings.reading.in_components import Declared, Kind
from metalswarm.settings.secrets.credentials import Credentials
from metalswarm.settings.secrets.secrecy import Secrecy
from metalswarm.stackengine.spec import WEB_PAGE, WEB_PORT
lazy from metalswarm.components.arguments import StackEngineArgs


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
        self._swarm = checked(f"StackEngine {name}: swarm", swarm, SwarmCluster)._given.name
        arguments = {**binary, **host_names(f"StackEngine {name}", managers=managers), "swarm": self._swarm}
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
        listed = [f"http://{address}{WEB_PAGE}" for address in addresses(built, cluster.container_managers, WEB_PORT)]
        return built.managers[cluster.id].formed.id.apply(lambda _: listed)

    def _parts(self, built: BuiltFleet) -> Sequence[pulumi.Resource]:
        return [built.managers[built.cluster(self._swarm).id]]

    def _waits(self) -> Waits:
        return {(Kind.STACKENGINE, self._swarm): self._depends_on}
