"""The time that updates, health checks and jobs may take, by the settings of their services. No I/O."""

import math
from collections.abc import Collection

from metalswarm.context import Context
from metalswarm.model.service import Service
from metalswarm.swarm.tasks.placement import MONITOR_SECONDS


def job_seconds(ctx: Context, services: Collection[Service]) -> float:
    """Return how long an update waits for jobs. A longer time limit of a job wins over the deadline `job`."""
    limits, longest = ctx.fleet.deadlines, max((service.time_limit for service in services), default=0)
    return max(limits.job, longest + limits.swarm) if longest else limits.job


def watch_seconds(service: Service) -> float:
    """Return how long new tasks must run. A completed job and a passed health check are proof enough."""
    is_proved = service.is_job or (service.has_health_check and not service.monitor_seconds)
    return 0.0 if is_proved else service.monitor_seconds or MONITOR_SECONDS


def seconds_until_rollback(service: Service) -> float:
    """Return how long a new task may fail its health check before Swarm rolls the update back; 0 if it would not."""
    return service.seconds_until_unhealthy if service.rolls_back and service.previous else 0.0


def patient_services(services: Collection[Service], stall: float) -> set[str]:
    """Return the IDs of the services whose stuck tasks would hold up the common wait for all of them for long.

    If Swarm ends such a task soon, its verdict and its rollback are worth the wait.
    """
    replicated = {service.id for service in services if service.minimum}
    if not replicated and all(seconds_until_rollback(service) <= 2 * stall for service in services):
        return set()
    return replicated | {service.id for service in services if service.seconds_until_unhealthy > 2 * stall}


def own_update_seconds(service: Service, nodes: int, *, start: float = 0.0) -> float:
    """Return how long an update of a service takes by its own settings, without stopping and starting its tasks.

    :param nodes: number of tasks of a global service.
    :param start: seconds that each task may need to become healthy.
    """
    tasks = nodes if service.replicas is None else service.replicas
    batches = math.ceil(tasks / service.parallelism) if service.parallelism else 1
    return batches * (start + service.update_delay + (service.monitor_seconds or MONITOR_SECONDS))
