"""The time that updates, health checks and jobs may take, by the settings of their services. No I/O."""

from collections.abc import Collection, Mapping
from typing import Any

from metalswarm.cluster.job import is_job
from metalswarm.cluster.scheduled_job import time_limit_of
from metalswarm.context import Context
from metalswarm.swarm.redundancy.observe import minimum_of
from metalswarm.swarm.tasks.listing import service_of
from metalswarm.swarm.tasks.placement import MONITOR_SECONDS, update_seconds

_NANO = 1e9
# Docker's defaults for the interval and the timeout of a health check, and for its retries.
_CHECK_SECONDS, _CHECK_RETRIES = 30.0, 3


def job_seconds(ctx: Context, entries: Collection[Mapping[str, Any]]) -> float:
    """Return how long an update waits for jobs. A longer time limit of a job wins over the deadline `job`."""
    limits, longest = ctx.fleet.deadlines, max((time_limit_of(entry["Spec"]) for entry in entries), default=0)
    return max(limits.job, longest + limits.swarm) if longest else limits.job


def watch_seconds(entry: Mapping[str, Any]) -> float:
    """Return how long new tasks must run. A completed job and a passed health check are proof enough."""
    test = (entry["Spec"]["TaskTemplate"].get("ContainerSpec", {}).get("Healthcheck") or {}).get("Test") or ["NONE"]
    has_own_time = (entry["Spec"].get("UpdateConfig") or {}).get("Monitor")
    return 0.0 if is_job(entry) or (test[0] != "NONE" and not has_own_time) else _monitor(entry)


def _monitor(entry: Mapping[str, Any]) -> float:
    own = entry["Spec"].get("UpdateConfig") or {}
    return float(own.get("Monitor") or 0) / _NANO or MONITOR_SECONDS


def seconds_until_rollback(entry: Mapping[str, Any]) -> float:
    """Return how long a new task may fail its health check before Swarm rolls the update back; 0 if it would not."""
    rolls_back = (entry["Spec"].get("UpdateConfig") or {}).get("FailureAction") == "rollback"
    return _seconds_until_unhealthy(entry) if rolls_back and "PreviousSpec" in entry else 0.0


def patient_services(entries: Collection[Mapping[str, Any]], stall: float) -> set[str]:
    """Return the IDs of the services whose stuck tasks would hold up the common wait for all of them for long.

    If Swarm ends such a task soon, its verdict and its rollback are worth the wait.
    """
    replicated = {entry["ID"] for entry in entries if minimum_of(entry)}
    if not replicated and all(seconds_until_rollback(entry) <= 2 * stall for entry in entries):
        return set()
    return replicated | {entry["ID"] for entry in entries if _seconds_until_unhealthy(entry) > 2 * stall}


def _seconds_until_unhealthy(entry: Mapping[str, Any]) -> float:
    if not (check := entry["Spec"]["TaskTemplate"].get("ContainerSpec", {}).get("Healthcheck")):
        return 0.0
    attempt = sum(float(check.get(key) or 0) / _NANO or _CHECK_SECONDS for key in ("Interval", "Timeout"))
    return float(check.get("StartPeriod") or 0) / _NANO + int(check.get("Retries") or _CHECK_RETRIES) * attempt


def own_update_seconds(entry: Mapping[str, Any], nodes: int, *, start: float = 0.0) -> float:
    """Return how long an update of a service takes by its own settings.

    :param entry: as the API lists it.
    :param nodes: number of tasks of a global service.
    :param start: seconds that each task may need to become healthy.
    """
    own, service = entry["Spec"].get("UpdateConfig") or {}, service_of(entry)
    return update_seconds(
        nodes if service.replicas is None else service.replicas,
        parallelism=int(own.get("Parallelism", 1)),
        delay=start + float(own.get("Delay") or 0) / _NANO,
        monitor=_monitor(entry),
    )
