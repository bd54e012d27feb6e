"""The label that makes a scheduled job of a service."""

from collections.abc import Mapping
from typing import Any

from metalswarm.model.labels import SCHEDULE_LABEL

AWAITED_JOB = (
    "keeps a release from running this job, but another service waits for its completion",
    "a separate service for the schedule",
)
"""A problem, and what is allowed."""


def is_scheduled(service: Mapping[str, Any]) -> bool:
    """Return True if a service has the label, in a map or in a list of `name=value`."""
    deploy = service.get("deploy")
    labels = deploy.get("labels") if isinstance(deploy, Mapping) else None
    return any(str(label).partition("=")[0] == SCHEDULE_LABEL for label in labels or ())


def with_idle_jobs(normal: Mapping[str, Any]) -> Mapping[str, Any]:
    """Give the scheduled jobs the form in which they wait for the timer.

    :param normal: result of `docker stack config`.
    """
    services = normal.get("services") or {}
    jobs = {name: _idle(service) for name, service in services.items() if is_scheduled(service)}
    return {**normal, "services": {**services, **jobs}} if jobs else normal


def _idle(service: Mapping[str, Any]) -> dict[str, Any]:
    # A job often inherits the update and restart settings from the application's anchor.
    deploy = {key: value for key, value in service["deploy"].items() if key not in ("update_config", "rollback_config")}
    deploy |= {"mode": "replicated", "replicas": 0, "restart_policy": {"condition": "none"}}
    # The health check of an image is that of its server. Swarm would kill a job that does not pass it.
    return {"healthcheck": {"disable": True}, **service, "deploy": deploy}


def describe_schedule(job: str, schedule: str) -> str:
    zone = "" if "TZ=" in schedule else " (UTC)"
    return f"job {job} is scheduled for `{schedule}`{zone}"
