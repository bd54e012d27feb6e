"""Services that work on a node, and their replicas, as a manager lists them."""

from datetime import datetime

from metalswarm.docker.api import DockerApi, EngineRefused
from metalswarm.model.restarts import is_returning
from metalswarm.model.service import Service
from metalswarm.model.task import Task
from metalswarm.swarm.health.tasks import TaskHealth
from metalswarm.swarm.tasks.replicas import Replicas, count_replicas
from metalswarm.swarm.tasks.returning import restarted, steady_on


def read_replicas(manager: DockerApi, node: str, health: TaskHealth | None = None) -> tuple[Replicas, ...]:
    """Read the running replicas of all services that run on a node, except those that keep crashing there.

    :param health: judges the replicas on other nodes. Without it, Swarm's state counts.
    """
    services, tasks = _services_on(manager, node, "running")
    if health:
        elsewhere = health.supervise(manager, [task for task in tasks if task.node != node])
        tasks = [*(task for task in tasks if task.node == node), *elsewhere]
    crashing = {task.service for task in restarted(tasks) if task.node == node}
    if crashing:
        crashing -= steady_on(tasks, node, read_clock(manager))
    services = [service for service in services if service.id not in crashing]
    return count_replicas(services, tasks, manager.nodes(), node) if services else ()


def read_steady(manager: DockerApi, node: str) -> frozenset[str]:
    """Read the IDs of the services that work on a node."""
    _, tasks = _services_on(manager, node, "running")
    return steady_on(tasks, node, read_clock(manager)) if tasks else frozenset()


def read_steady_globals(manager: DockerApi) -> tuple[str, ...]:
    """Read the IDs of the global services that work on some node."""
    ids = [service.id for service in manager.services() if service.is_global]
    if not ids:
        return ()
    tasks, now = manager.service_tasks(ids), read_clock(manager)
    by_node: dict[str | None, list[Task]] = {}
    for task in tasks:
        by_node.setdefault(task.node, []).append(task)
    return tuple(sorted({id_ for node, own in by_node.items() if node for id_ in steady_on(own, node, now)}))


def read_returning(manager: DockerApi, node: str) -> list[str]:
    """Read the names of the services whose tasks Swarm is replacing, because the engine of a node has restarted."""
    services, tasks = _services_on(manager, node, "failed")
    return [
        service.name
        for service in services
        if not service.is_periodic and is_returning([task for task in tasks if task.service == service.id], node)
    ]


def _services_on(manager: DockerApi, node: str, state: str) -> tuple[list[Service], list[Task]]:
    """Read the services that have a task in this state on a node, and their tasks on all nodes."""
    ids = {task.service for task in manager.tasks(node) if task.state == state}
    services = [service for service in manager.services() if service.id in ids] if ids else []
    try:
        return services, manager.service_tasks([service.id for service in services])
    except EngineRefused as error:
        if error.status != 404:
            raise
        return _services_on(manager, node, state)  # one of them was removed meanwhile


def read_clock(manager: DockerApi) -> datetime:
    return datetime.fromisoformat(manager.info()["SystemTime"])
