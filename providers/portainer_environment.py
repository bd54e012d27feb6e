"""PortainerEnvironment: the cluster as Portainer shows it. Unlike `DockerStacks`, it waits for every node's role."""

from typing import Any

import pulumi
from pulumi.dynamic import CheckResult, Resource

from metalswarm.providers.resource import HostResource
from metalswarm.runtime.provider.process import process


class PortainerEnvironmentProvider(HostResource):
    replaces = ()
    starts_with_host = True

    def identity(self, props: dict[str, Any]) -> str:
        return f"{props['owner']}/{props['cluster']}/portainer"

    def hosts(self, props: dict[str, Any]) -> tuple[str, ...]:
        return (props["server"], *props["managers"])

    def check(self, olds: dict[str, Any], news: dict[str, Any]) -> CheckResult:
        if not olds:
            process.preview.note_cluster_change(str(news["cluster"]), self._kind(), ())
        return super().check(olds, news)

    def apply(self, props: dict[str, Any], before: dict[str, Any]) -> dict[str, Any]:
        from metalswarm.portainer.environment import ensure_environment

        ensure_environment(process.ctx(str(props["owner"])), str(props["cluster"]))
        return {"fault": ""}

    def refresh(self, props: dict[str, Any]) -> dict[str, Any]:
        from metalswarm.portainer.environment import find_fault

        return {"fault": find_fault(process.ctx(str(props["owner"])), str(props["cluster"]))}

    def drift(self, olds: dict[str, Any], news: dict[str, Any]) -> tuple[str, ...]:
        if not olds.get("fault"):
            return ()
        process.preview.note_line(f"{news['cluster']}: at the last refresh, {olds['fault']}")
        return ("fault",)

    def delete_remote(self, props: dict[str, Any]) -> None:
        """Do nothing: the environment is part of Portainer's data, which stays."""


class PortainerEnvironment(Resource, module="metalswarm", name="PortainerEnvironment"):
    """Inputs: `server`, `managers`, and the members that are `held`. Output: `fault`, as of the last refresh."""

    def __init__(self, name: str, props: dict[str, Any], opts: pulumi.ResourceOptions | None = None) -> None:
        super().__init__(PortainerEnvironmentProvider(), name, dict(props), opts)
