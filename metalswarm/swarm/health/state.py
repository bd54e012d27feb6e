"""The health of a task's container, from the answers of its host. No I/O."""

from metalswarm.model.entries import Entry
from metalswarm.model.labels import TASK_LABEL
from metalswarm.model.replicas import Health
from metalswarm.model.service import Service

USABLE = (Health.HEALTHY, Health.FAILING, Health.UNLISTED)
"""States of a replica that has passed a health check, and still runs."""


def task_in(container: Entry) -> str:
    """Return the ID of a listed container's task; empty for a container outside services."""
    return str((container.get("Labels") or {}).get(TASK_LABEL, ""))


def health_of(container: Entry) -> Health:
    """Judge a listed container by its health check. One without a check is healthy while it runs."""
    status = str(container.get("Status", ""))
    if container.get("State") != "running" or status.endswith("(unhealthy)"):
        return Health.MISSING
    return Health.STARTING if status.endswith("(health: starting)") else Health.HEALTHY


def has_failed_last_check(inspected: Entry) -> bool:
    """Return True also while Docker still calls the container healthy, because its check has retries left."""
    return bool((inspected["State"].get("Health") or {}).get("FailingStreak"))


def restart_obstacle(service: Service) -> str:
    """Return the step without which a task of a service cannot restart safely; empty if there is none."""
    if service.is_paused:  # its successor would have the failed version
        return f"correct or revert the failed release of {service.name}"
    # Only an update of all tasks would replace it, and that ignores the minimum.
    if service.minimum and not service.is_endless:
        return f"remove `restart_policy` of {service.name}"
    return ""
