"""Services that work on a node, and their replicas, as a manager lists them."""

from collections.abc import Mapping
from datetime import datetime
from typing import Any

from metalswarm.docker.api import DockerApi, EngineRefused
from metalswarm.swarm.health.tasks import TaskHealth
from metalswarm.swarm.tasks.listing import read_candidates, read_tasks, service_of
from metalswarm.swarm.tasks.placement import Task
from metalswarm.swarm.tasks.replicas import Replicas, count_replicas
from metalswarm.swarm.tasks.restarts import is_periodic, is_returning
from metalswarm.swarm.tasks.returning import is_global, restarted, steady_on


def read_replicas(manager: DockerApi, node: str, health: TaskHealth | None = None) -> tuple[Replicas, ...]:
    """Read the running replicas of all services that run on a node, except those that keep crashing there.

    :param health: judges the replicas on other nodes. Without it, Swarm's state counts.
    """
    entries, tasks = _services_on(manager, node, "running")
    if health:
        elsewhere = health.supervise(manager, [task for task in tasks if task.node != node])
        tasks = (*(task for task in tasks if task.node == node), *elsewhere)
    crashing = {task.service for task in restarted(tasks) if task.node == node}
    if crashing:
        crashing -= steady_on(tasks, node, read_clock(manager))
    services = [service_of(entry) for entry in entries if entry["ID"] not in crashing]
    everywhere = {str(entry["ID"]) for entry in entries if is_global(entry)}
    return count_replicas(services, tasks, read_candidates(manager), node, everywhere) if services else ()


def read_steady(manager: DockerApi, node: str) -> frozenset[str]:
    """Read the IDs of the services that work on a node."""
    _, tasks = _services_on(manager, node, "running")
    return steady_on(tasks, node, read_clock(manager)) if tasks else frozenset()


def read_steady_globals(manager: DockerApi) -> tuple[str, ...]:
    """Read the IDs of the global services that work on some node."""
    ids = [str(entry["ID"]) for entry in manager.services() if is_global(entry)]
    if not ids:
        return ()
    tasks, now = read_tasks(manager, ids), read_clock(manager)
    by_node: dict[str | None, list[Task]] = {}
    for task in tasks:
        by_node.setdefault(task.node, []).append(task)
    return tuple(sorted({id_ for node, own in by_node.items() if node for id_ in steady_on(own, node, now)}))


def read_returning(manager: DockerApi, node: str) -> list[str]:
    """Read the names of the services whose tasks Swarm is replacing, because the engine of a node has restarted."""
    entries, tasks = _services_on(manager, node, "failed")
    return [
        entry["Spec"]["Name"]
        for entry in entries
        if not is_periodic(entry) and is_returning([task for task in tasks if task.service == entry["ID"]], node)
    ]


def _services_on(manager: DockerApi, node: str, state: str) -> tuple[list[Mapping[str, Any]], tuple[Task, ...]]:
    """Read the services that have a task in this state on a node, and their tasks on all nodes."""
    ids = {task.get("ServiceID") for task in manager.tasks(node) if task["Status"]["State"] == state}
    entries = [entry for entry in manager.services() if entry["ID"] in ids] if ids else []
    try:
        return entries, read_tasks(manager, [entry["ID"] for entry in entries])
    except EngineRefused as error:
        if error.status != 404:
            raise
        return _services_on(manager, node, state)  # one of them was removed meanwhile


def read_clock(manager: DockerApi) -> datetime:
    return datetime.fromisoformat(manager.info()["SystemTime"])
