"""Services that work on a node before its change, and must work again afterwards."""

from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass
from datetime import datetime
from itertools import pairwise

from metalswarm.model.node import Node
from metalswarm.model.restarts import ATTEMPTS
from metalswarm.model.service import Service
from metalswarm.model.task import Task, cause_of, most_attempts, replica_histories

# Age at which a restarted task has recovered, however long its predecessor lived.
_RECOVERED_SECONDS = 120.0
# Covers Swarm's default delay before a restart, and the start of the container.
_RESTART_SECONDS = 15.0


def restarted(tasks: Iterable[Task]) -> dict[Task, Task]:
    """Return the predecessor of each running task that replaces one which ended by itself."""
    pairs = (pair for history in replica_histories(tasks) for pair in pairwise(history))
    return {
        task: before
        for before, task in pairs
        if task.state == "running" and (before.has_exited or before.state == "complete")
    }


def steady_on(tasks: Sequence[Task], node: str, now: datetime) -> frozenset[str]:
    """Return the IDs of the services that run on a node. Leave out jobs, and services that are between two crashes.

    :param tasks: including finished ones.
    :param now: by the clock of a manager.
    """
    looping = set()
    for task, before in restarted(tasks).items():
        cycle = task.created_at - before.created_at
        if now.timestamp() - task.created_at < min(_RECOVERED_SECONDS, 2 * cycle + _RESTART_SECONDS):
            looping.add(task)
    return frozenset(task.service for task in tasks if task.node == node and task.is_serving and task not in looping)


@dataclass(frozen=True)
class Missing:
    """A service that does not run again.

    :ivar cause: error of its tasks; empty while they start.
    :ivar is_final: another attempt is useless. A container that exits may only be waiting for another service.
    """

    name: str
    cause: str = ""
    is_final: bool = False

    def __str__(self) -> str:
        return f"{self.name}: {self.cause or 'not running yet'}"


def find_missing(service: Service, tasks: Sequence[Task], node: Node, *, ended: Collection[str]) -> Missing | None:
    """Check a service after a node's change: a global one must run on this node, any other one on some node.

    :param ended: IDs of the tasks that had failed before the node was reactivated.
    """
    if service.replicas == 0 or not service.fits(node):
        return None
    own = [task for task in tasks if task.id not in ended and (task.node == node.id or not service.is_global)]
    if any(task.is_serving for task in own):
        return None
    unable = [task for task in own if task.has_failed and not task.has_exited]
    return Missing(service.name, cause_of(own), most_attempts(unable) >= ATTEMPTS)
