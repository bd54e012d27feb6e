"""Rebalance: spreads services over new workers, if the settings ask for it."""

from typing import Any

import pulumi
from pulumi.dynamic import Resource

from metalswarm.providers.resource import HostResource
from metalswarm.runtime.provider.process import process


class RebalanceProvider(HostResource):
    replaces = ()

    def identity(self, props: dict[str, Any]) -> str:
        return f"{props['owner']}/{props['cluster']}/rebalance"

    def apply(self, props: dict[str, Any], before: dict[str, Any]) -> dict[str, Any]:
        from metalswarm.swarm.supervision.maintain import rebalance

        # Workers that existed when the setting was switched on are not new.
        known = before.get("workers", props["workers"])
        joined = [name for name, node in props["workers"].items() if known.get(name) != node]
        if joined:
            rebalance(process.ctx(str(props["owner"])), str(props["cluster"]), joined)
        return {}

    def delete_remote(self, props: dict[str, Any]) -> None:
        """Do nothing: services stay where they run."""


class Rebalance(Resource, module="metalswarm", name="Rebalance"):
    """Inputs: `workers`, the id of each worker's SwarmNode by host name. A new id means a new worker."""

    def __init__(self, name: str, props: dict[str, Any], opts: pulumi.ResourceOptions | None = None) -> None:
        super().__init__(RebalanceProvider(), name, dict(props), opts)
