"""DockerHost: a ready host with a pinned Docker Engine behind mutual TLS."""

from collections.abc import Sequence

import pulumi

from metalswarm.components.internal.inputs import host_inputs
from metalswarm.docker.spec import EngineSpec
from metalswarm.providers.docker_engine import DockerEngine
from metalswarm.providers.hook import Hook
from metalswarm.providers.host_ready import HostReady
from metalswarm.settings.spec import Fleet, HostSpec


class DockerHost(pulumi.ComponentResource):
    """A host's Docker Engine.

    :param hooks: run before the engine is installed.
    :ivar engine: its resource, whose id is an input of the layers above.
    """

    def __init__(
        self,
        host: HostSpec,
        fleet: Fleet,
        ready: HostReady,
        hooks: Sequence[Hook] = (),
        opts: pulumi.ResourceOptions | None = None,
    ) -> None:
        super().__init__("metalswarm:index:DockerHost", host.name, None, opts)
        self.engine = DockerEngine(
            host.name,
            host_inputs(EngineSpec, fleet, host.name, parent_id=ready.id, host_key=ready.host_key),
            pulumi.ResourceOptions(parent=self, protect=host.protected, depends_on=hooks),
        )
        self.register_outputs({})
