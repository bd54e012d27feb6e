"""The health of a task's container, from the answers of its host. No I/O."""

import json
from collections.abc import Mapping
from enum import StrEnum
from typing import Any

from metalswarm.compose.services.min_replicas import minimum_in
from metalswarm.swarm.tasks.restarts import is_endless

_Entry = Mapping[str, Any]

TASK_LABEL = "com.docker.swarm.task.id"
SERVICE_LABEL = "com.docker.swarm.service.name"


class Health(StrEnum):
    """The state of a replica, the best first."""

    HEALTHY = "is healthy"
    UNKNOWN = "cannot be checked"
    STARTING = "is starting"
    FAILING = "has failed its last health check"
    UNLISTED = "is missing from Swarm's DNS"
    MISSING = "is not working"
    AWAY = "is out of service with its host"


USABLE = (Health.HEALTHY, Health.FAILING, Health.UNLISTED)
"""States of a replica that has passed a health check, and still runs."""


def task_in(container: _Entry) -> str:
    """Return the ID of a listed container's task; empty for a container outside services."""
    return str((container.get("Labels") or {}).get(TASK_LABEL, ""))


def health_of(container: _Entry) -> Health:
    """Judge a listed container by its health check. One without a check is healthy while it runs."""
    status = str(container.get("Status", ""))
    if container.get("State") != "running" or status.endswith("(unhealthy)"):
        return Health.MISSING
    return Health.STARTING if status.endswith("(health: starting)") else Health.HEALTHY


def has_failed_last_check(inspected: _Entry) -> bool:
    """Return True also while Docker still calls the container healthy, because its check has retries left."""
    return bool((inspected["State"].get("Health") or {}).get("FailingStreak"))


def checked_endpoints(container: _Entry) -> dict[str, str]:
    """Return the endpoints of a container that has passed a health check, by the ID of their network."""
    if not str(container.get("Status", "")).endswith("(healthy)"):
        return {}
    networks = ((container.get("NetworkSettings") or {}).get("Networks") or {}).values()
    return {network["NetworkID"]: network["EndpointID"] for network in networks if network.get("IPAddress")}


def lacks_endpoint(network: _Entry, endpoint: str) -> bool:
    """Return True if an overlay network, as its verbose inspection shows it, sends no traffic to an endpoint.

    The answer leads to a restart, so it must not depend on the layout of `Services`: only the list of attached
    containers may name the endpoint, and it must do so.
    """
    quoted, attached = json.dumps(endpoint), json.dumps(network.get("Containers"))
    others = json.dumps({key: value for key, value in network.items() if key != "Containers"})
    return network.get("Driver") == "overlay" and quoted in attached and quoted not in others


def restart_obstacle(service: _Entry) -> str:
    """Return the step without which a task of a listed service cannot restart safely; empty if there is none."""
    name, update = service["Spec"]["Name"], service.get("UpdateStatus") or {}
    if update.get("State") in ("paused", "rollback_paused"):  # its successor would have the failed version
        return f"correct or revert the failed release of {name}"
    # Only an update of all tasks would replace it, and that ignores the minimum.
    if minimum_in(service["Spec"].get("Labels") or {}) and not is_endless(service):
        return f"remove `restart_policy` of {name}"
    return ""
