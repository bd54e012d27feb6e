"""Restarts of a service's tasks: those that are its schedule, and crashes that keep coming. No I/O."""

import math
import re
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import UTC, datetime, timedelta
from itertools import pairwise, takewhile
from statistics import median
from typing import Any

from metalswarm.swarm.tasks.placement import Task, has_exited, place_of

_CRASHES = 3
_LONGEST_LOOP = timedelta(days=1)
_SHORTEST_SCHEDULE_NANOSECONDS = 60 * 10**9
# Errors of a task whose host or Docker Engine has restarted. An application may end with these codes too.
_AFTER_REBOOT = re.compile(r"No such container|non-zero exit \((143|255)\)(?!: )")
# Error of a task that has reached an engine which is still starting.
_TOO_EARLY = "cannot create a swarm scoped network"
_NOT_UNDER_WAY = ("running", "complete", "failed", "rejected")
_SHORTEST_LIFE = timedelta(minutes=1)


@dataclass(frozen=True)
class CrashLoop:
    """The latest crashes of one replica.

    :ivar seconds: usual time from one to the next.
    :ivar cause: of the last one, in Swarm's words.
    """

    crashes: int
    seconds: int
    cause: str

    def __str__(self) -> str:
        return f"keeps restarting ({self.crashes} crashes in a row, about every {self.seconds} s): {self.cause}"


@dataclass(frozen=True)
class _Restart:
    """A task that has ended, and the time at which Swarm created its successor."""

    task: Task
    time: datetime


def is_periodic(entry: Mapping[str, Any]) -> bool:
    """Return True if a service, as the API lists it, uses a long restart delay as its schedule."""
    return _condition(entry) == "any" and int(_policy(entry).get("Delay") or 0) >= _SHORTEST_SCHEDULE_NANOSECONDS


def is_endless(entry: Mapping[str, Any]) -> bool:
    """Return True if a service, as the API lists it, restarts every task that ends, and not as its schedule."""
    return _condition(entry) == "any" and max_restarts(entry) == math.inf and not is_periodic(entry)


def max_restarts(entry: Mapping[str, Any]) -> float:
    """Return how often Swarm restarts a failed replica of a service, as the API lists it."""
    return 0 if _condition(entry) == "none" else _policy(entry).get("MaxAttempts") or math.inf


def _condition(entry: Mapping[str, Any]) -> str:
    return _policy(entry).get("Condition") or "any"


def _policy(entry: Mapping[str, Any]) -> Mapping[str, Any]:
    return (entry["Spec"].get("TaskTemplate") or {}).get("RestartPolicy") or {}


def without_next_runs(tasks: Sequence[Task]) -> list[Task]:
    """Return the tasks of a periodic service, without those that wait for their time after a successful run."""
    kept: list[Task] = []
    for history in replica_histories(tasks):
        runs = [task for task in history if task.state in ("complete", "failed", "rejected")]
        if history[-1].wanted == "ready" and runs and runs[-1].state == "complete":
            kept += history[: history.index(runs[-1]) + 1]
        else:
            kept += history
    return kept


def count_restarts(tasks: Sequence[Task], now: datetime) -> int:
    """Count the failed tasks that Swarm has replaced in the last hour. It remembers four for each replica."""
    restarts = (restart for history in replica_histories(tasks) for restart in _restarts(history))
    return sum(restart.task.state == "failed" and now - restart.time <= timedelta(hours=1) for restart in restarts)


def last_return(tasks: Sequence[Task]) -> str:
    """Return when a replica has last started after a release or the absence of its host; empty if none has."""
    returns = []
    for *earlier, newest in replica_histories(tasks):
        ended_by_itself = bool(earlier) and earlier[-1].state in ("failed", "complete")
        if newest.state == "running" and not ended_by_itself:
            returns.append(newest.changed)
    return max(returns, default="")


def is_returning(tasks: Sequence[Task], node: str) -> bool:
    """Return True if Swarm is still starting the successor of a task that ended with the engine of a node."""
    for *earlier, newest in replica_histories(tasks):
        if not earlier or earlier[-1].node != node or not _AFTER_REBOOT.search(earlier[-1].message):
            continue
        is_starting = newest.state not in _NOT_UNDER_WAY
        if is_starting and newest.wanted in ("ready", "running") and "no suitable node" not in newest.message:
            return True
    return False


def without_past_errors(tasks: Sequence[Task], started: Collection[str], judged: Collection[str]) -> list[Task]:
    """Return the tasks, with the state `shutdown` for failures that say nothing about a successor which is under way.

    :param started: IDs of the tasks whose containers run.
    :param judged: IDs of the tasks whose own trouble is known.
    """
    past: set[str] = set()
    for history in replica_histories(tasks):
        *earlier, newest = history
        if not earlier or newest.wanted not in ("ready", "running") or newest.state in _NOT_UNDER_WAY:
            continue
        is_overcome = newest.id in started and not has_exited(earlier[-1])
        if newest.id in judged or is_overcome or _follows_reboot(history):
            past |= {task.id for task in earlier if task.state in ("failed", "rejected")}
    return [replace(task, state="shutdown", message="") if task.id in past else task for task in tasks]


def _follows_reboot(history: Sequence[Task]) -> bool:
    """Return True if the last task ended with its host. The same code soon after a start is a crash."""
    for restart in _restarts(history)[: -_CRASHES - 1 : -1]:
        if _TOO_EARLY not in restart.task.message:
            has_served = restart.time - _created(restart.task) >= _SHORTEST_LIFE
            is_reboot = has_served and bool(_AFTER_REBOOT.search(restart.task.message))
            return is_reboot or (restart.task.state == "shutdown" and restart.task is not history[-2])
    return False


def find_crash_loop(
    tasks: Sequence[Task], now: datetime, since: str, swarm: Collection[Sequence[Task]]
) -> CrashLoop | None:
    """Return the crashes of a replica whose last tasks have all failed, unless its present task has outlived them.

    :param since: tasks that were created before this time do not count.
    :param swarm: the tasks of each service.
    """

    def is_crash(restart: _Restart) -> bool:
        is_recent = restart.task.created >= since and now - restart.time <= _LONGEST_LOOP
        return restart.task.state == "failed" and is_recent and not _may_be_reboot(restart.task, swarm)

    for history in replica_histories(tasks):
        crashes = list(takewhile(is_crash, reversed(_restarts(history))))
        if len(crashes) < _CRASHES or history[-1].state == "complete":
            continue
        lifetime = median((crash.time - _created(crash.task)).total_seconds() for crash in crashes)
        if (now - crashes[0].time).total_seconds() < 2 * lifetime:
            return CrashLoop(len(crashes), round(lifetime), crashes[0].task.message)
    return None


def _may_be_reboot(failed: Task, swarm: Collection[Sequence[Task]]) -> bool:
    """Return True if the error is that of a reboot, and no other task of the node has survived it."""
    if not _AFTER_REBOOT.search(failed.message):
        return False
    running = (task for tasks in swarm for task in tasks if task.node == failed.node and task.state == "running")
    return not any(task.changed < failed.created for task in running)


def replica_histories(tasks: Sequence[Task]) -> Iterable[list[Task]]:
    """Return the tasks of each replica, the oldest first."""
    histories: dict[tuple[int, str], list[Task]] = {}
    for task in sorted(tasks, key=lambda task: task.created):
        histories.setdefault(place_of(task), []).append(task)
    return histories.values()


def _restarts(history: Sequence[Task]) -> list[_Restart]:
    return [_Restart(task, _created(successor)) for task, successor in pairwise(history)]


def _created(task: Task) -> datetime:
    return datetime.fromisoformat(task.created).replace(tzinfo=UTC)
