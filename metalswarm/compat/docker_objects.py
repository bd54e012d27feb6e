"""Docker objects that release 4067d1b registered as resources of `pulumi_docker`.

The Docker stacks use these objects, so they must stay. As the program no longer registers them, the engine tells their
plugin to delete them. They get our own plugin for that, which only reports success (`docker_requests.py`).
"""

from typing import TYPE_CHECKING, Any

import pulumi

from metalswarm.cluster.diff import plain
from metalswarm.compat.plan import registered_services

if TYPE_CHECKING:
    from metalswarm.providers.fleet_plan import FleetPlan


# Version that the SDK's server for dynamic resources reports.
_VERSION = "0.1.0"


def keep_released_objects(plan: FleetPlan) -> None:
    """Register the provider of these resources with our own plugin.

    Its URN contains the type of its parent, not the name. So it needs no cluster, which may be gone from the settings.
    """

    def register(found: dict[str, Any]) -> None:
        clusters = registered_services(plain(found))
        if clusters:
            parent = pulumi.ComponentResource("metalswarm:index:Workloads", "4067d1b")
            for cluster in clusters:
                # The engine's own way to load a provider's plugin under another name.
                inputs = {"__internal": {"name": "pulumi-python"}}
                pulumi.ProviderResource(
                    "docker", cluster, inputs, pulumi.ResourceOptions(parent=parent, version=_VERSION)
                )

    # A plan has one of them. The other one is unknown in a preview, and must not keep this one back.
    for output in (pulumi.Output.all(clusters=plan.clusters), pulumi.Output.all(registered=plan.registered)):
        output.apply(register)
