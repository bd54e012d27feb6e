"""SwarmReady: a resource of a program's `Swarm` for which its other resources can wait."""

from typing import Any

import pulumi
from pulumi.dynamic import CreateResult, Resource

from metalswarm.providers.resource import BaseProvider
from metalswarm.runtime.provider.process import process


class SwarmReadyProvider(BaseProvider):
    def create(self, props: dict[str, Any]) -> CreateResult:
        return CreateResult(str(props["swarm"]), {})

    def delete(self, id_: str, props: dict[str, Any]) -> None:
        # Pulumi deletes it before everything else.
        urn = process.session.current_urn() or ""
        stack, project = urn.removeprefix("urn:pulumi:").split("::")[:2]
        process.refuse_destroy(f"{project}/{stack}")


class SwarmReady(Resource, module="metalswarm", name="SwarmReady"):
    """A barrier that is created when everything in a `Swarm` runs. Only the order of the resources needs it."""

    def __init__(self, name: str, opts: pulumi.ResourceOptions) -> None:
        super().__init__(SwarmReadyProvider(), name, {"swarm": name}, opts)
