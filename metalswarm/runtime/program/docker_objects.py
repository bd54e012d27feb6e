"""Metalswarm's plugin as the provider of the `pulumi_docker` resources in a state of format 1.

:mod:`metalswarm.stored.migrations.registered_services` gives the reason.
"""

from typing import TYPE_CHECKING, Any

import pulumi

from metalswarm.cluster.diff import plain
from metalswarm.stored.migrations.registered_services import PARENT_TYPE, registered_services

if TYPE_CHECKING:
    from metalswarm.providers.fleet_plan import FleetPlan


# Version that the SDK's server for dynamic resources reports.
_VERSION = "0.1.0"


def keep_docker_objects(plan: FleetPlan) -> None:
    """Register the provider of these resources with our own plugin.

    Its URN contains the type of its parent, not the name. So it needs no cluster, which may be gone from the settings.
    """

    def register(outputs: dict[str, Any]) -> None:
        clusters = registered_services(plain(outputs))
        if clusters:
            parent = pulumi.ComponentResource(PARENT_TYPE, "4067d1b")
            for cluster in clusters:
                # The engine's own way to load a provider's plugin under another name.
                inputs = {"__internal": {"name": "pulumi-python"}}
                pulumi.ProviderResource(
                    "docker", cluster, inputs, pulumi.ResourceOptions(parent=parent, version=_VERSION)
                )

    # A plan has one of them. The other one is unknown in a preview, and must not keep this one back.
    for output in (pulumi.Output.all(clusters=plan.clusters), pulumi.Output.all(registered=plan.registered)):
        output.apply(register)
