"""State of a service after a change: its tasks run, start, wait for a node, or fail for good."""

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from enum import Enum
from typing import Any

from metalswarm.cluster.job import completions_of, is_job, mode_of, run_of
from metalswarm.cluster.preview import names_in_short
from metalswarm.cluster.scheduled_job import schedule_of
from metalswarm.compose.services.volumes import VOLUME_LABEL, bound_volumes
from metalswarm.swarm.tasks.listing import service_of, sortable
from metalswarm.swarm.tasks.placement import (
    UNPLACED,
    NodeCandidate,
    Service,
    Task,
    cause_of,
    fits,
    has_exited,
    place_of,
)
from metalswarm.swarm.tasks.restarts import is_periodic, max_restarts, replica_histories, without_next_runs

ATTEMPTS = 3
"""Equal failures after which another attempt is useless."""

FAILED_JOB_LABEL = "metalswarm.retired.failed"
"""Label of a retired job whose last run had failed. See :mod:`metalswarm.swarm.tasks.jobs`."""

STOPPED = ("paused", "rollback_started", "rollback_paused", "rollback_completed")
"""States in which an update has failed. Source: API reference, Service.UpdateStatus."""

TIME_LIMIT = "stopped at its time limit"
"""Cause of the failure of a job that an update has stopped."""

KNOWN_TO_FAIL = "this version has failed before"
"""Cause of the failure of a service that an update has refused to deploy again."""

# Desired states of a task that was not replaced.
_WANTED = ("running", "ready", "accepted", "complete")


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
    service: Service,
    update: Mapping[str, Any],
    tasks: Sequence[Task],
    nodes: Sequence[NodeCandidate],
    *,
    since: str = "",
    missing: Sequence[str] = (),
) -> ServiceState:
    """Return the state of a service.

    :param update: its `UpdateStatus`.
    :param nodes: of the swarm. A global service has a task on each that fits.
    :param since: time of the last change. Errors of older tasks do not count.
    :param missing: hosts without a node that takes the task of a global service. They count as wanted.
    """
    history = sorted(tasks, key=lambda task: task.created, reverse=True)
    recent = [task for task in history if task.created >= since or task.state in UNPLACED]
    failed = [task for task in recent if task.state in ("rejected", "failed") and task.message]
    unable = [task for task in failed if not has_exited(task)]
    unplaced = [task for task in recent if task.state in UNPLACED and task.message]
    wanted = [task for task in history if task.wanted in _WANTED]
    running, count = _count(service, history, wanted, nodes)
    count += len(missing)
    state = str(update.get("State") or "")
    cause = cause_of(recent, overcome=state in STOPPED)
    if state in STOPPED:
        problem = f"the update has failed ({state.replace('_', ' ')})"
        return ServiceState(Phase.FAILS, problem, cause or str(update.get("Message") or ""), running, count)
    if running == count and state != "updating":
        return ServiceState(Phase.RUNS, running=running, wanted=count)
    problem = f"{running} of {count} tasks run" + (f", missing on {names_in_short(missing)}" if missing else "")
    if running > count and state == "updating" and not missing:
        problem = f"{running} tasks run during the update, {count} will stay"
    if most_attempts(unable) >= ATTEMPTS or (failed and not wanted):
        return ServiceState(Phase.FAILS, problem, cause, running, count)
    waits = running < count and unplaced and not unable
    return ServiceState(Phase.WAITS if waits else Phase.STARTS, problem, cause, running, count)


def _count(
    service: Service, history: Sequence[Task], wanted: Sequence[Task], nodes: Sequence[NodeCandidate]
) -> tuple[int, int]:
    """Return how many tasks run and how many should. A task that has done its work counts as running.

    :param history: all tasks, the newest first.
    """
    running = [task for task in wanted if task.state == "running"]
    latest = [] if service.is_endless else _latest_tasks(service, history)
    done = [task for task in latest if task.state == "complete"]
    if service.replicas is not None:
        vacant = max(service.replicas - len(running), 0)
        return len(running) + min(len(done), vacant), service.replicas
    fitting = {node.id for node in nodes if node.open and fits(service, node)}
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
        if task.wanted in _WANTED or task.state == "complete" or is_given_up:
            latest.append(task)
    kept = (task for task in latest if task.wanted != "remove")
    return sorted(kept, key=lambda task: (task.wanted in _WANTED, task.created), reverse=True)[: service.replicas]


def most_attempts(tasks: Iterable[Task]) -> int:
    """Return how often one replica has failed. All replicas may fail once while a network is being made."""
    return max(Counter(map(place_of, tasks)).values(), default=0)


def changed_at(entry: Mapping[str, Any]) -> str:
    """Return when the tasks of a service began to change. Later writes, like the end of an update, do not count."""
    job, update = entry.get("JobStatus") or {}, entry.get("UpdateStatus") or {}
    started = job.get("LastExecution") or update.get("StartedAt")
    return sortable(str(started or entry["UpdatedAt" if "PreviousSpec" in entry else "CreatedAt"]))


def examine_service(
    entry: Mapping[str, Any], tasks: Sequence[Task], nodes: Sequence[NodeCandidate], missing: Sequence[str] = ()
) -> ServiceState:
    """Return the state of a service, as the API lists it, since its last change.

    :param missing: see :func:`state_of`. An update leaves them out, because it does not wait for dead hosts.
    """
    if schedule_of(entry["Spec"]):  # the timer judges its runs
        return ServiceState(Phase.RUNS)
    service = service_of(entry)
    if is_job(entry):
        state = _job_state(entry, latest_run(entry, tasks), nodes)
    elif is_periodic(entry):
        state = _periodic_state(entry, without_next_runs(tasks), nodes, missing)
    else:
        update = entry.get("UpdateStatus") or {}
        state = state_of(service, update, tasks, nodes, since=changed_at(entry), missing=missing)
    return replace(state, awaited=_closed_home(service, nodes)) if "no suitable node" in state.cause else state


def spared_tasks(entry: Mapping[str, Any], tasks: Sequence[Task], nodes: Sequence[NodeCandidate]) -> list[Task]:
    """Return the tasks of the old version that still run because Swarm has paused a failed update."""
    if (entry.get("UpdateStatus") or {}).get("State") != "paused":
        return []
    if examine_service(entry, tasks, nodes).phase is not Phase.FAILS:
        return []
    return [task for task in tasks if task.state == task.wanted == "running" and task.created < changed_at(entry)]


def _periodic_state(
    entry: Mapping[str, Any], tasks: Sequence[Task], nodes: Sequence[NodeCandidate], missing: Sequence[str]
) -> ServiceState:
    """Return the state of a service whose restart delay is its schedule."""
    service, since, update = service_of(entry), changed_at(entry), entry.get("UpdateStatus") or {}
    if update.get("State") == "paused":
        # Swarm pauses an update when a new task ends, also with success. So the new tasks decide.
        new_tasks = [task for task in tasks if task.created >= since]
        state = state_of(service, {}, new_tasks, nodes, since=since, missing=missing)
        if state.phase is Phase.RUNS:
            return state
    return state_of(service, update, tasks, nodes, since=since, missing=missing)


def _closed_home(service: Service, nodes: Sequence[NodeCandidate]) -> str:
    """Return the host to which a volume binds the service, if its node takes no tasks; else an empty string."""
    labels = {f"{VOLUME_LABEL}{volume}" for volume in bound_volumes(service.constraints)}
    homes = [node for node in nodes if labels & node.labels.keys()]
    return homes[0].host if homes and not any(node.open for node in homes) else ""


def latest_run(entry: Mapping[str, Any], tasks: Iterable[Task]) -> list[Task]:
    """Return the tasks of a job's latest run. In Swarm's job modes, each update starts another run."""
    if run := run_of(entry["Spec"].get("TaskTemplate") or {}):
        return [task for task in tasks if task.run == run and task.wanted != "remove"]
    since = changed_at(entry)
    # A replicated job counts its slots from 0, which in other services means that a task has none.
    shift = int("ReplicatedJob" in entry["Spec"]["Mode"])
    return [replace(task, slot=task.slot + shift) for task in tasks if task.created >= since]


def _job_state(entry: Mapping[str, Any], run: Sequence[Task], nodes: Sequence[NodeCandidate]) -> ServiceState:
    """Return the state of a job. It is done when its tasks have completed, not when they run."""
    complete = {place_of(task) for task in run if task.state == "complete"}
    left = [task for task in run if place_of(task) not in complete]
    if mode_of(entry["Spec"]) == "ReplicatedJob":
        wanted = completions_of(entry["Spec"])
    else:
        fitting = {node.id for node in nodes if node.open and fits(service_of(entry), node)}
        # Swarm creates the tasks of all nodes together. A node that went away will not complete its task.
        left = [task for task in left if task.node in fitting or task.state == "failed"]
        wanted = len(complete | set(map(place_of, left))) if run else len(fitting)
    if not wanted and FAILED_JOB_LABEL in (entry["Spec"].get("Labels") or {}):
        return ServiceState(Phase.FAILS, "the job has failed")
    done = len(complete)
    if done >= wanted:
        return ServiceState(Phase.RUNS, running=wanted, wanted=wanted)
    return _unfinished_job(entry, left, done, wanted)


def _unfinished_job(entry: Mapping[str, Any], left: Sequence[Task], done: int, wanted: int) -> ServiceState:
    """Return the state of a job that lacks completions.

    :param left: the tasks of its replicas that have not completed.
    """
    problem, cause = f"{done} of {wanted} tasks completed", cause_of(left, overcome=True)
    # Swarm ends the task of a drained node, and gives up that of a silent one.
    failed = [task for task in left if task.state in ("rejected", "failed") or task.wanted == "shutdown"]
    cause = cause or ("its host went down or was drained" if failed else "")
    restarts = max_restarts(entry)
    if most_attempts(failed) > restarts or most_attempts(task for task in failed if not has_exited(task)) >= ATTEMPTS:
        return ServiceState(Phase.FAILS, f"the job has failed ({problem})", cause, done, wanted)
    waits = cause and all(task.state in UNPLACED for task in left)
    return ServiceState(Phase.WAITS if waits else Phase.STARTS, problem, cause, done, wanted)
