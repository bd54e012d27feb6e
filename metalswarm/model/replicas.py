"""The health of a service's replicas, by host."""

from __future__ import annotations

from collections.abc import Mapping
from enum import Enum

from metalswarm.model.restarts import keeps_failing
from metalswarm.model.service import Service
from metalswarm.model.snapshot import Snapshot
from metalswarm.model.task import Task

# Source: swarmkit, design/task_model.md: states between the choice of a node and the first passed health check.
_UNDER_WAY = ("assigned", "accepted", "preparing", "ready", "starting")


class Health(str, Enum):  # noqa: UP042 (Python 3.9 has no StrEnum)
    """The state of a replica, the best first."""

    HEALTHY = "is healthy"
    UNKNOWN = "cannot be checked"
    STARTING = "is starting"
    FAILING = "has failed its last health check"
    UNLISTED = "is missing from Swarm's DNS"
    MISSING = "is not working"
    AWAY = "is out of service with its host"

    def __str__(self) -> str:
        return self.value


def live_tasks(service: Service, swarm: Snapshot) -> dict[Task, str]:
    """Return the host of each task that is meant to run. Swarm notices a drain or a lost label only a moment later."""
    hosts = {node.id: node.host for node in swarm.nodes if node.keeps_tasks and service.fits(node)}
    return {task: hosts[task.node] for task in swarm.tasks_of(service.name) if task.is_wanted and task.node in hosts}


def replicas_by_host(service: Service, swarm: Snapshot, containers: Mapping[str, Health]) -> dict[str, Health]:
    """Return the state of each replica, including those that a global service lacks.

    :param containers: the answers of the hosts, by the ID of a running task.
    """
    states: dict[str, list[Health]] = {}
    for node in filter(service.fits, swarm.nodes if service.replicas is None else ()):
        states.setdefault(node.host, []).append(Health.MISSING if node.open else Health.AWAY)
    for task, host in live_tasks(service, swarm).items():
        if task.state == "running":
            health = containers.get(task.id, Health.UNKNOWN)
        else:
            health = Health.STARTING if task.state in _UNDER_WAY else Health.MISSING
        is_hopeless = health is Health.STARTING and keeps_failing(task, swarm.tasks_of(service.name))
        states.setdefault(host, []).append(Health.MISSING if is_hopeless else health)
    return {host: min(own, key=list(Health).index) for host, own in states.items()}
