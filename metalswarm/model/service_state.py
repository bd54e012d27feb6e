"""State of a service after a change: its tasks run, start, wait for a node, or fail for good."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from enum import Enum

from metalswarm.model.labels import FAILED_JOB_LABEL, VOLUME_LABEL
from metalswarm.model.node import Node
from metalswarm.model.restarts import ATTEMPTS, without_next_runs
from metalswarm.model.service import Service
from metalswarm.model.task import UNPLACED, Task, cause_of, most_attempts, replica_histories

TIME_LIMIT = "stopped at its time limit"
"""Cause of the failure of a job that an update has stopped."""

HOST_LOST = "its host went down or was drained"
"""Cause of the failure of a job whose task has no error."""

KNOWN_TO_FAIL = "this version has failed before"
"""Cause of the failure of a service that an update has refused to deploy again."""


class Phase(Enum):
    RUNS = "all tasks run"
    STARTS = "tasks start"
    WAITS = "no node takes a task"
    FAILS = "no other attempt helps"


@dataclass(frozen=True)
class ServiceState:
    """State of a service after a change.

    :ivar problem: reason why the service does not run completely; empty if all tasks run.
    :ivar cause: that reason in Swarm's words; empty if Swarm gives none.
    :ivar running: number of tasks that run or have done their work.
    :ivar wanted: number of tasks that the service should have.
    :ivar awaited: host that has the service's data and takes no tasks; empty if that is not the cause.
    :ivar next_step: only if it does not follow from the cause, as for a start that stands still.
    :ivar has_stated_cure: that step comes from its health check.
    """

    phase: Phase
    problem: str = ""
    cause: str = ""
    running: int = 0
    wanted: int = 0
    awaited: str = ""
    next_step: str = ""
    has_stated_cure: bool = False

    def __str__(self) -> str:
        if self.awaited:
            return f"{self.problem}: waits for {self.awaited}, which has its data"
        return f"{self.problem}: {self.cause}" if self.cause else self.problem


def state_of(
    service: Service, tasks: Sequence[Task], nodes: Sequence[Node], *, since: str = "", missing: int = 0
) -> ServiceState:
    """Return the state of a service that is no job.

    :param nodes: of the swarm. A global service has a task on each that fits.
    :param since: time of the last change. Errors of older tasks do not count.
    :param missing: number of hosts without a node that takes the task of a global service. They count as wanted.
    """
    recent = [task for task in tasks if task.created >= since or task.state in UNPLACED]
    running, count = _count(service, tasks, nodes)
    count += missing
    cause = cause_of(recent, overcome=service.has_failed_update)
    if service.has_failed_update:
        problem = f"the update has failed ({service.update_state.replace('_', ' ')})"
        return ServiceState(Phase.FAILS, problem, cause or service.update_message, running, count)
    if running == count and not service.is_updating:
        return ServiceState(Phase.RUNS, running=running, wanted=count)
    problem = f"{running} of {count} tasks run"
    if running > count and service.is_updating:
        problem = f"{running} tasks run during the update, {count} will stay"
    phase = _unfinished_phase(recent, is_short=running < count, is_given_up=not any(map(_is_current, tasks)))
    return ServiceState(phase, problem, cause, running, count)


def _unfinished_phase(recent: Sequence[Task], *, is_short: bool, is_given_up: bool) -> Phase:
    failed = [task for task in recent if task.has_failed and task.message]
    unable = [task for task in failed if not task.has_exited]
    if most_attempts(unable) >= ATTEMPTS or (failed and is_given_up):
        return Phase.FAILS
    is_unplaced = any(task.state in UNPLACED and task.message for task in recent)
    return Phase.WAITS if is_short and is_unplaced and not unable else Phase.STARTS


def _is_current(task: Task) -> bool:
    """Return True for a task that was not replaced."""
    return task.wanted in ("running", "ready", "accepted", "complete")


def _count(service: Service, tasks: Sequence[Task], nodes: Sequence[Node]) -> tuple[int, int]:
    """Return how many tasks run and how many should. A task that has done its work counts as running."""
    running = [task for task in tasks if task.state == "running" and _is_current(task)]
    latest = [] if service.is_endless else _latest_tasks(service, tasks)
    done = [task for task in latest if task.state == "complete"]
    if service.replicas is not None:
        vacant = max(service.replicas - len(running), 0)
        return len(running) + min(len(done), vacant), service.replicas
    fitting = {node.id for node in nodes if node.open and service.fits(node)}
    return sum(task.node in fitting for task in (*running, *done)), len(fitting)


def _latest_tasks(service: Service, tasks: Sequence[Task]) -> list[Task]:
    """Return the latest task of each replica that the service still has.

    Swarm keeps the earlier tasks of a removed replica. The last one has failed with restarts left, or is from before
    an update, and so older than the tasks of the other replicas.
    """
    latest = []
    for history in replica_histories(tasks):
        task = history[-1]
        is_given_up = sum(attempt.state != "complete" for attempt in history) > service.max_restarts
        if _is_current(task) or task.state == "complete" or is_given_up:
            latest.append(task)
    kept = (task for task in latest if task.wanted != "remove")
    return sorted(kept, key=lambda task: (_is_current(task), task.created), reverse=True)[: service.replicas]


def examine_service(service: Service, tasks: Sequence[Task], nodes: Sequence[Node], missing: int = 0) -> ServiceState:
    """Return the state of a service since its last change.

    :param missing: see :func:`state_of`. An update leaves them out, because it does not wait for dead hosts.
    """
    if service.schedule:  # the timer judges its runs
        return ServiceState(Phase.RUNS)
    if service.is_job:
        state = _job_state(service, latest_run(service, tasks), nodes)
    elif service.is_periodic:
        state = _periodic_state(service, without_next_runs(tasks), nodes, missing)
    else:
        state = state_of(service, tasks, nodes, since=service.changed_at, missing=missing)
    return replace(state, awaited=_closed_home(service, nodes)) if "no suitable node" in state.cause else state


def spared_tasks(service: Service, tasks: Sequence[Task], nodes: Sequence[Node]) -> list[Task]:
    """Return the tasks of the old version that still run because Swarm has paused a failed update."""
    if service.update_state != "paused":
        return []
    if examine_service(service, tasks, nodes).phase is not Phase.FAILS:
        return []
    return [task for task in tasks if task.is_serving and task.created < service.changed_at]


def _periodic_state(service: Service, tasks: Sequence[Task], nodes: Sequence[Node], missing: int) -> ServiceState:
    """Return the state of a service whose restart delay is its schedule."""
    since = service.changed_at
    if service.update_state == "paused":
        # Swarm pauses an update when a new task ends, also with success. So the new tasks decide.
        new_tasks = [task for task in tasks if task.created >= since]
        state = state_of(replace(service, update_state=""), new_tasks, nodes, since=since, missing=missing)
        if state.phase is Phase.RUNS:
            return state
    return state_of(service, tasks, nodes, since=since, missing=missing)


def _closed_home(service: Service, nodes: Sequence[Node]) -> str:
    """Return the host to which a volume binds the service, if its node takes no tasks; else an empty string."""
    labels = {f"{VOLUME_LABEL}{volume}" for volume in service.bound_volumes}
    homes = [node for node in nodes if labels & node.labels.keys()]
    return homes[0].host if homes and not any(node.open for node in homes) else ""


def latest_run(service: Service, tasks: Iterable[Task]) -> list[Task]:
    """Return the tasks of a job's latest run. In Swarm's job modes, each update starts another run."""
    if run := service.run:
        return [task for task in tasks if task.run == run and task.wanted != "remove"]
    since = service.changed_at
    # A replicated job counts its slots from 0, which in other services means that a task has none.
    shift = int(service.swarm_mode == "replicated-job")
    return [replace(task, slot=task.slot + shift) for task in tasks if task.created >= since]


def _job_state(service: Service, run: Sequence[Task], nodes: Sequence[Node]) -> ServiceState:
    """Return the state of a job. It is done when its tasks have completed, not when they run."""
    complete = {task.place for task in run if task.state == "complete"}
    left = [task for task in run if task.place not in complete]
    if not service.is_per_node:
        wanted = service.completions
    else:
        fitting = {node.id for node in nodes if node.open and service.fits(node)}
        # Swarm creates the tasks of all nodes together. A node that went away will not complete its task.
        left = [task for task in left if task.node in fitting or task.state == "failed"]
        wanted = len(complete | {task.place for task in left}) if run else len(fitting)
    if not wanted and FAILED_JOB_LABEL in service.labels:
        return ServiceState(Phase.FAILS, "the job has failed")
    done = len(complete)
    if done >= wanted:
        return ServiceState(Phase.RUNS, running=wanted, wanted=wanted)
    return _unfinished_job(service, left, done, wanted)


def _unfinished_job(service: Service, left: Sequence[Task], done: int, wanted: int) -> ServiceState:
    """Return the state of a job that lacks completions.

    :param left: the tasks of its replicas that have not completed.
    """
    problem, cause = f"{done} of {wanted} tasks completed", cause_of(left, overcome=True)
    # Swarm ends the task of a drained node, and gives up that of a silent one.
    failed = [task for task in left if task.has_failed or task.wanted == "shutdown"]
    cause = cause or (HOST_LOST if failed else "")
    restarts = service.max_restarts
    if most_attempts(failed) > restarts or most_attempts(task for task in failed if not task.has_exited) >= ATTEMPTS:
        return ServiceState(Phase.FAILS, f"the job has failed ({problem})", cause, done, wanted)
    waits = cause and all(task.state in UNPLACED for task in left)
    return ServiceState(Phase.WAITS if waits else Phase.STARTS, problem, cause, done, wanted)
