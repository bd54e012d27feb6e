"""Services that work on a node before its change, and must work again afterwards."""

from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Any

from metalswarm.cluster.job import mode_of
from metalswarm.swarm.tasks.listing import service_of
from metalswarm.swarm.tasks.placement import NodeCandidate, Task, cause_of, fits, has_exited, place_of
from metalswarm.swarm.tasks.service_state import ATTEMPTS, most_attempts

# Age at which a restarted task has recovered, however long its predecessor lived.
_RECOVERED_SECONDS = 120.0
# Covers Swarm's default delay before a restart, and the start of the container.
_RESTART_SECONDS = 15.0


def is_global(entry: Mapping[str, Any]) -> bool:
    return mode_of(entry["Spec"]) == "Global"


def restarted(tasks: Iterable[Task]) -> dict[Task, Task]:
    """Return the predecessor of each running task that replaces one which ended by itself."""
    last: dict[object, Task] = {}
    found = {}
    for task in sorted(tasks, key=lambda task: task.created):
        before = last.get((task.service, place_of(task)))
        if task.state == "running" and before and (has_exited(before) or before.state == "complete"):
            found[task] = before
        last[task.service, place_of(task)] = task
    return found


def steady_on(tasks: Sequence[Task], node: str, now: datetime) -> frozenset[str]:
    """Return the IDs of the services that run on a node. Leave out jobs, and services that are between two crashes.

    :param tasks: including finished ones.
    :param now: by the clock of a manager.
    """
    looping = set()
    for task, before in restarted(tasks).items():
        born, earlier = (datetime.fromisoformat(f"{one.created}Z") for one in (task, before))
        cycle = (born - earlier).total_seconds()
        if (now - born).total_seconds() < min(_RECOVERED_SECONDS, 2 * cycle + _RESTART_SECONDS):
            looping.add(task)
    return frozenset(
        task.service
        for task in tasks
        if task.node == node and task.state == task.wanted == "running" and task not in looping
    )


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


def find_missing(
    entry: Mapping[str, Any], tasks: Sequence[Task], node: NodeCandidate, *, ended: Collection[str]
) -> Missing | None:
    """Check a service after a node's change: a global one must run on this node, any other one on some node.

    :param entry: the service, as the API lists it.
    :param ended: IDs of the tasks that had failed before the node was reactivated.
    """
    service = service_of(entry)
    if service.replicas == 0 or not fits(service, node):
        return None
    own = [task for task in tasks if task.id not in ended and (task.node == node.id or not is_global(entry))]
    if any(task.state == task.wanted == "running" for task in own):
        return None
    unable = [task for task in own if task.state in ("rejected", "failed") and not has_exited(task)]
    return Missing(service.name, cause_of(own), most_attempts(unable) >= ATTEMPTS)
