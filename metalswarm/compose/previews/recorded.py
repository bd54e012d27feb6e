"""The services in the plans that the state has recorded. See :mod:`metalswarm.compose.previews.plan`."""

from collections.abc import Mapping

from metalswarm.compose.syntax.service import declared_service
from metalswarm.model.entries import Entry, part
from metalswarm.model.labels import DISPOSABLE, MIN_REPLICAS, SCHEDULE_LABEL, STAYS_WITH
from metalswarm.model.service import Service


def recorded_services(plans: Mapping[str, Entry]) -> list[Service]:
    """Return the services of the plans, which are by stack. A plan made without the `docker` command has none."""
    return [
        recorded_service(name, settings, stack, part(plan, "minimums").get(name, 0))
        for stack, plan in plans.items()
        for name, settings in part(plan, "services").items()
    ]


def recorded_service(name: str, settings: Entry, stack: str = "", minimum: int = 0) -> Service:
    """Return a service from its flat settings in a plan.

    A plan has only a digest of the restart policy and of most labels, so the service has Docker's defaults for those.
    """
    labels = {key: settings[key] for key in (SCHEDULE_LABEL, STAYS_WITH, DISPOSABLE) if key in settings}
    deploy = {
        "mode": settings.get("deploy.mode"),
        "replicas": settings.get("deploy.replicas", 1),
        "labels": labels | ({MIN_REPLICAS: str(minimum)} if minimum else {}),
        "placement": {"constraints": settings.get("deploy.placement.constraints")},
        "restart_policy": {"condition": "none"} if SCHEDULE_LABEL in settings else {},
        "update_config": {
            "order": settings.get("deploy.update_config.order"),
            "parallelism": settings.get("deploy.update_config.parallelism", 1),
        },
    }
    return declared_service(name, {"image": settings.get("image", ""), "deploy": deploy}, stack)
