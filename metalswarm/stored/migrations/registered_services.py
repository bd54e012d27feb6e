"""Services of format 1, which were resources of `pulumi_docker`. The first update turns them into a Docker stack.

That stack keeps using their networks, secrets and configs. As the program no longer registers these, Pulumi asks their
plugin to delete them. They get Metalswarm's plugin for that, which only reports success: see `docker_objects.py` in
`runtime/program` and `runtime/server`. The plan names the services for as long as the state may have their resources.
"""

from collections.abc import Iterator, Mapping
from dataclasses import replace
from typing import Any

from metalswarm.cluster.fleet_plan import FleetPlan, is_same_plan

PARENT_TYPE = "metalswarm:index:Workloads"


def is_docker_object(urn: str) -> bool:
    """Return True for one of these resources of `pulumi_docker`."""
    return f"::{PARENT_TYPE}$docker:" in urn


def registered_services(plan: Mapping[str, Any]) -> Mapping[str, tuple[str, ...]]:
    """Return the names of the services by cluster id.

    :param plan: inputs or outputs of `FleetPlan`, of any format.
    """
    workloads = {id_: cluster.get("workloads") for id_, cluster in plan.get("clusters", {}).items()}
    services = {id_: tuple(declared.get("services", ())) for id_, declared in workloads.items() if declared}
    return services or plan.get("registered", {})


def with_registered_services(old: FleetPlan, new: FleetPlan) -> FleetPlan:
    """Return the new plan with the services of the old one, until the settings change after their conversion."""
    return replace(new, registered=old.registered) if old.unconverted or is_same_plan(old, new) else new


def without_services(old: FleetPlan, new: FleetPlan) -> Iterator[str]:
    """Yield the clusters whose services get no Docker stack, so that the plan has to remove them."""
    for cluster in old.registered:
        # Without either, the last update has removed them.
        existed = cluster in old.unconverted or cluster in old.stacks
        if existed and cluster in new.fleet.clusters and cluster not in new.stacks:
            yield cluster
