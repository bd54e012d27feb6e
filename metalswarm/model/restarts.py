"""Restarts of a service's tasks: those that are its schedule, and crashes that keep coming. Times are Unix times."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass, replace
from itertools import takewhile
from statistics import median

from metalswarm.model.service import Service
from metalswarm.model.snapshot import Snapshot
from metalswarm.model.task import Task, replica_histories

ATTEMPTS = 3
"""Failures in a row after which another attempt is useless. A single one may have been a power cut."""

_LONGEST_LOOP_SECONDS, _SHORTEST_LIFE_SECONDS = 86400, 60
# Errors of a task whose host or Docker Engine has restarted. An application may end with these codes too.
_AFTER_REBOOT = re.compile(r"No such container|non-zero exit \((143|255)\)(?!: )")
# Error of a task that has reached an engine which is still starting.
_TOO_EARLY = "cannot create a swarm scoped network"
_NOT_UNDER_WAY = ("running", "complete", "failed", "rejected")


@dataclass(frozen=True)
class CrashLoop:
    """The latest crashes of one replica.

    :ivar seconds: usual time from one to the next.
    :ivar cause: of the last one, in Swarm's words.
    """

    crashes: int
    seconds: int
    cause: str


@dataclass(frozen=True)
class _Restart:
    """A task that has ended, and the time at which Swarm created its successor."""

    task: Task
    time: float

    @property
    def lifetime(self) -> float:
        return self.time - self.task.created_at


def without_next_runs(tasks: Sequence[Task]) -> list[Task]:
    """Return the tasks of a periodic service, without those that wait for their time after a successful run."""
    kept: list[Task] = []
    for history in replica_histories(tasks):
        runs = [task for task in history if task.state == "complete" or task.has_failed]
        if history[-1].wanted == "ready" and runs and runs[-1].state == "complete":
            kept += history[: history.index(runs[-1]) + 1]
        else:
            kept += history
    return kept


def count_restarts(tasks: Sequence[Task], now: float) -> int:
    """Count the failed tasks that Swarm has replaced in the last hour. It remembers four for each replica."""
    restarts = (restart for history in replica_histories(tasks) for restart in _restarts(history))
    return sum(restart.task.state == "failed" and now - restart.time <= 3600 for restart in restarts)


def is_returning(tasks: Sequence[Task], node: str) -> bool:
    """Return True if Swarm is still starting the successor of a task that ended with the engine of a node."""
    for *earlier, newest in replica_histories(tasks):
        if not earlier or earlier[-1].node != node or not _AFTER_REBOOT.search(earlier[-1].message):
            continue
        if newest.state not in _NOT_UNDER_WAY and newest.is_wanted and "no suitable node" not in newest.message:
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
        if not earlier or not newest.is_wanted or newest.state in _NOT_UNDER_WAY:
            continue
        is_overcome = newest.id in started and not earlier[-1].has_exited
        if newest.id in judged or is_overcome or _follows_reboot(history):
            past |= {task.id for task in earlier if task.has_failed}
    return [replace(task, state="shutdown", message="") if task.id in past else task for task in tasks]


def _follows_reboot(history: Sequence[Task]) -> bool:
    """Return True if the last task ended with its host. The same code soon after a start is a crash."""
    for restart in _restarts(history)[:ATTEMPTS]:
        if _TOO_EARLY not in restart.task.message:
            is_reboot = restart.lifetime >= _SHORTEST_LIFE_SECONDS and bool(_AFTER_REBOOT.search(restart.task.message))
            return is_reboot or (restart.task.state == "shutdown" and restart.task is not history[-2])
    return False


def keeps_failing(task: Task, tasks: Iterable[Task]) -> bool:
    """Return True if the last attempts before a task have all failed, so that it is unlikely to start.

    :param tasks: of its service, the newest last.
    """
    earlier = [other for other in tasks if other.place == task.place and other.created < task.created]
    return sum(other.has_failed for other in earlier[-ATTEMPTS:]) == ATTEMPTS


def find_crash_loop(service: Service, swarm: Snapshot, now: float) -> CrashLoop | None:
    """Return the crashes of a replica whose last tasks have all failed, unless its present task has outlived them."""
    tasks = swarm.tasks_of(service.name)
    histories = [history for history in replica_histories(tasks) if keeps_failing(history[-1], history)]
    if service.is_job or not histories:
        return None
    since = _last_cure(service, swarm)

    def is_crash(restart: _Restart) -> bool:
        is_recent = restart.task.created >= since and now - restart.time <= _LONGEST_LOOP_SECONDS
        return restart.task.state == "failed" and is_recent and not _may_be_reboot(restart.task, swarm)

    for history in histories:
        crashes = list(takewhile(is_crash, _restarts(history)))
        if len(crashes) < ATTEMPTS or history[-1].state == "complete":
            continue
        lifetime = median(crash.lifetime for crash in crashes)
        if now - crashes[0].time < 2 * lifetime:
            return CrashLoop(len(crashes), round(lifetime), crashes[0].task.message)
    return None


def _last_cure(service: Service, swarm: Snapshot) -> str:
    """Return when a service has last changed, or another server of its stack, such as the database, has come back."""
    returns = swarm.returns_by_stack.get(service.stack, {}) if service.stack else {}
    return max([service.changed_at, *(time for id_, time in returns.items() if id_ != service.id)])


def _may_be_reboot(failed: Task, swarm: Snapshot) -> bool:
    """Return True if the error is that of a reboot, and no other task of the node has survived it."""
    if not _AFTER_REBOOT.search(failed.message):
        return False
    running = (task for task in swarm.tasks if task.node == failed.node and task.state == "running")
    return not any(task.changed < failed.created for task in running)


def _restarts(history: Sequence[Task]) -> list[_Restart]:
    """Return the restarts of one replica, the latest first."""
    return [_Restart(history[index - 1], history[index].created_at) for index in range(len(history) - 1, 0, -1)]
