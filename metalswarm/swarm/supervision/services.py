"""The wait until the tasks of services run after a change."""

import math
from collections.abc import Callable, Collection, Sequence
from dataclasses import dataclass, field, replace
from functools import partial

from metalswarm.context import Context
from metalswarm.docker.api import PASSING_ERRORS, DockerApi
from metalswarm.errors import Late
from metalswarm.locks import timeout
from metalswarm.model.labels import DRAINED_LABEL
from metalswarm.model.node import Node
from metalswarm.model.replicas import Health
from metalswarm.model.restarts import ATTEMPTS
from metalswarm.model.service import Service
from metalswarm.model.service_state import TIME_LIMIT, Phase, ServiceState, examine_service, latest_run
from metalswarm.model.task import ALIVE, ENDED, Task, most_attempts, tasks_by_service
from metalswarm.swarm.health.checkup import Checkup, look_into, stated_cure, with_conditions
from metalswarm.swarm.health.patience import Patience, needs_person, with_longer_wait
from metalswarm.swarm.health.tasks import TaskHealth
from metalswarm.swarm.managers import Managers
from metalswarm.swarm.redundancy.count import hosts_beyond_minimum
from metalswarm.swarm.supervision.activity import Activity, HealthCheck
from metalswarm.swarm.supervision.advice import advise, read_swarm
from metalswarm.swarm.supervision.arrivals import joining_hosts
from metalswarm.swarm.supervision.durations import (
    job_seconds,
    own_update_seconds,
    patient_services,
    seconds_until_rollback,
    watch_seconds,
)
from metalswarm.swarm.tasks.forced_update import replace_tasks
from metalswarm.swarm.tasks.jobs import retire_if_retried, stop_job
from metalswarm.swarm.tasks.task_errors import TaskErrors
from metalswarm.wait import Pending, wait_until

# Seconds after which a task without a node is placed again, and after which the wait for a node ends.
_REPLACE_SECONDS, _HOMELESS_SECONDS = 8.0, 25.0
# Time in which Swarm begins an update.
_NOTICE_SECONDS = 2.0
# Time in which Swarm creates the next task of a job, also if it elects a leader first.
_IDLE_SECONDS = 25.0


@dataclass
class Company:
    """Facts that a wait for services shares with the waits for other Docker stacks.

    :ivar give_way: called while all tasks wait for a node. Returns True if hosts may still be changed.
    :ivar others_start: returns True while services still start that these services may need.
    :ivar is_starting, given_up: the wait keeps these up to date, for the other waits and for a cancelled update.
    """

    give_way: Callable[[], bool] = lambda: False
    others_start: Callable[[], bool] = lambda: False
    is_starting: bool = True
    given_up: dict[str, ServiceState] = field(default_factory=dict)


@dataclass
class _Watch:
    """One service during the wait.

    :ivar monitor: seconds for which all new tasks must run.
    :ivar attempts: exits of one task after which the service is given up.
    :ivar since: time of the last change.
    :ivar shown: last problem that the user has seen.
    :ivar phase_since: when the phase began, in seconds of this run.
    :ivar excused: tasks that ended while other services were still starting.
    :ivar busy_at: when a job last had an unfinished task, in seconds of this run; None for other services.
    :ivar started_at: when a job with a time limit was first seen to run.
    :ivar awaits_node: it is global and fits no node yet, so no task has shown that it works.
    :ivar is_proved: this update has not changed it, so it is not monitored.
    :ivar is_patient: the wait for its tasks may take much longer than the deadline `stall`.
    :ivar doing: what its new task does, if that task has no error.
    :ivar serving, serving_since: the IDs of its running tasks if none is missing, and when they were first seen.
    """

    name: str
    monitor: float
    attempts: int
    is_proved: bool = False
    is_patient: bool = False
    doing: str = ""
    since: str = ""
    state: ServiceState = field(default_factory=lambda: ServiceState(Phase.STARTS))
    shown: str = ""
    phase_since: float = -1.0
    excused: frozenset[Task] | None = None
    busy_at: float | None = None
    started_at: float | None = None
    awaits_node: bool = False
    serving: frozenset[str] = frozenset()
    serving_since: float = 0.0
    is_placed_again: bool = False
    is_done: bool = False
    tasks: Sequence[Task] = field(default=(), repr=False)
    checkups: Sequence[Checkup] = field(default=(), repr=False)

    @property
    def exits(self) -> frozenset[Task]:
        return frozenset(task for task in self.tasks if task.created >= self.since and task.has_exited)

    @property
    def outcome(self) -> ServiceState:
        """The state at the end of the wait. Swarm has no error for a task that never becomes healthy."""
        if self.state.phase is Phase.STARTS and with_conditions(self.checkups):
            return self._standing_still(self.state.problem)
        if self.state.cause or not isinstance(self.doing, HealthCheck):
            return self.state
        return replace(self.state, cause=f"{self.doing}: unhealthy container")

    @property
    def reason(self) -> str:
        """The cause of the wait, in a few words."""
        if self.state.phase is Phase.RUNS:
            return "a node that fits" if self.awaits_node else "its tasks run, and are monitored"
        if self.state.awaited:
            return f"{self.state.awaited} has its data"
        if "port already in use" in self.state.cause and any(task.is_ending for task in self.tasks):
            return "its old task still has the port"
        return self.doing or self.state.cause or self.state.problem

    def note_phase(self, state: ServiceState, now: float) -> None:
        """Swarm ends an update only after it has monitored the new tasks. That time counts, if the same ones run."""
        running = frozenset(task.id for task in self.tasks if task.is_serving)
        serving = running if state.running == state.wanted else frozenset()
        if not serving or serving != self.serving:
            self.serving, self.serving_since = serving, now
        if self.phase_since < 0 or state.phase is not self.state.phase:
            self.phase_since = self.serving_since if state.phase is Phase.RUNS else now

    @property
    def may_be_stuck(self) -> bool:
        is_unhealthy = any(one.health is not Health.HEALTHY for one in self.checkups)
        return (self.is_patient and is_unhealthy) or needs_person(self.checkups)

    def give_up(self) -> None:
        self.state = replace(self.state, phase=Phase.FAILS)

    def stop_waiting(self, verdict: str) -> None:
        """End the wait for tasks that keep starting."""
        self.state = self._standing_still(f"{self.state.problem}, and it {verdict}")
        self.give_up()

    def _standing_still(self, problem: str) -> ServiceState:
        stuck = with_conditions(self.checkups) or [one for one in self.checkups if one.health is not Health.HEALTHY]
        cure = stated_cure(stuck) or look_into(self.name, {one.host for one in stuck})
        cause = "; ".join(one.standstill for one in stuck)
        step, is_stated = with_longer_wait(cure, stuck), bool(stated_cure(stuck))
        return replace(self.state, problem=problem, cause=cause, next_step=step, has_stated_cure=is_stated)


class _Watches:
    """The common wait for several services."""

    def __init__(
        self,
        ctx: Context,
        cluster: str,
        services: Sequence[Service],
        company: Company | None = None,
        unchanged: Collection[str] = (),
        health: TaskHealth | None = None,
    ) -> None:
        self._ctx = ctx
        self._health = health or TaskHealth(ctx)
        self._company = company or Company()
        self._activity, self._patience = Activity(ctx), Patience(ctx, cluster)
        self._progress_at = ctx.run.clock()
        self._cluster = cluster
        self._errors = TaskErrors(ctx)
        patient = patient_services(services, ctx.fleet.deadlines.stall)
        self._services = {
            service.id: _Watch(
                name := service.name,
                watch_seconds(service),
                _attempts(service),
                is_proved=name in unchanged,
                is_patient=service.id in patient,
            )
            for service in services
        }

    def look(self, api: DockerApi, *, joining: bool = False) -> list[_Watch]:
        """Read all services. Return those that may still run.

        :param joining: other nodes will come, so that no task is without a node for good.
        """
        services = {service.id: service for service in api.services()}
        nodes = api.nodes()
        listed = self._health.supervise(api, api.service_tasks(self._services.keys() & services.keys()))
        tasks = self._errors.explain(tasks_by_service(listed), nodes, overcome=True)
        now = self._ctx.run.clock()
        # A task that stops may hold the port for which another one waits.
        is_stopping = any(task.is_ending for own in tasks.values() for task in own)
        for id_, watch in self._services.items():
            if watch.state.phase is Phase.FAILS:
                continue
            if (service := services.get(id_)) is None:  # removed meanwhile
                watch.state, watch.is_done = ServiceState(Phase.RUNS), True
                continue
            watch.tasks, watch.since = tasks.get(id_, []), service.changed_at
            state = self._examine(watch, service, nodes)
            if service.is_job:
                state = _follow_job(api, watch, service, state, now)
            self._note(watch, state, now)
            self._enforce_time_limit(api, watch, service, now)
            self._note_activity(watch, service, nodes)
            watch.awaits_node = joining and service.is_global and not state.wanted
            if watch.awaits_node:
                watch.phase_since, watch.is_done = now, False
            if watch.state.phase is Phase.WAITS:
                if joining or is_stopping:
                    watch.phase_since = now
                self._place(api, watch, service, nodes, now)
        left = [one for one in self._services.values() if not one.is_done and one.state.phase is not Phase.FAILS]
        self._company.is_starting = any(not watch.exits and watch.state.phase is not Phase.RUNS for watch in left)
        _give_up_exits(left, is_excused=self._company.is_starting or self._company.others_start())
        self._await_hosts(left, now, is_stopping=is_stopping)
        self._end_standstill(left, joining=joining)
        failed = (watch for watch in self._services.values() if watch.state.phase is Phase.FAILS)
        self._company.given_up.update({watch.name: watch.state for watch in failed})
        return [watch for watch in left if watch.state.phase is not Phase.FAILS]

    def failures(self) -> dict[str, ServiceState]:
        """Return the services that do not run, by name."""
        return {watch.name: watch.outcome for watch in self._services.values() if watch.state.problem}

    def _examine(self, watch: _Watch, service: Service, nodes: Sequence[Node]) -> ServiceState:
        """Pass over a broken replica, which may be starting for a day, unless this update changes it or its node."""
        state = examine_service(service, watch.tasks, nodes)
        hosts = hosts_beyond_minimum(state, service.minimum, watch.tasks, nodes)
        if not (hosts and watch.name in self._health.spared and all(map(self._ctx.is_settled, hosts))):
            return state
        if watch.state.phase is not Phase.RUNS:
            where = ", ".join(hosts)
            self._health.warn(f"service {watch.name} has no healthy replica on {where}; run `metalswarm status`")
        return replace(state, phase=Phase.RUNS, problem="", cause="")

    def _note_activity(self, watch: _Watch, service: Service, nodes: Sequence[Node]) -> None:
        watch.checkups, watch.doing = (), ""
        if watch.state.phase is Phase.STARTS:
            watch.checkups = self._activity.checkups(service, watch.tasks, nodes)
            watch.doing = self._activity.describe(service, watch.tasks, nodes, watch.checkups)

    def _end_standstill(self, left: Sequence[_Watch], *, joining: bool) -> None:
        """Stop waiting for tasks that do not advance. Swarm goes on with them as before."""
        patience, limits = self._patience, self._ctx.fleet.deadlines
        checkups = [one for watch in left for one in watch.checkups]
        patience.note(tuple((watch.name, _running_places(watch.tasks)) for watch in left), checkups)
        # A job has a deadline of its own, and a service may wait for it.
        has_job = any(watch.busy_at is not None for watch in left) and not needs_person(checkups)
        if joining or has_job or not any(one.health is not Health.HEALTHY or one.condition for one in checkups):
            patience.begin_again()
        # Two stacks that stand still must not wait for each other.
        self._company.is_starting &= patience.seconds < 2 * limits.stall
        at_least = limits.job if self._company.others_start() else 0.0
        if patience.is_over(checkups, at_least):
            for watch in left:
                if watch.may_be_stuck:
                    watch.stop_waiting(patience.verdict(watch.checkups))

    def _enforce_time_limit(self, api: DockerApi, watch: _Watch, service: Service, now: float) -> None:
        """Stop a job whose time is over. The time begins with its first container, and includes all attempts."""
        limit = service.time_limit if service.is_job else 0
        if not limit or watch.state.phase in (Phase.RUNS, Phase.FAILS):
            return
        if watch.started_at is None:
            has_run = any(task.state in ("running", "failed") for task in latest_run(service, watch.tasks))
            watch.started_at = now if has_run else None
        elif now - watch.started_at >= limit:
            stop_job(api, service)
            watch.state = ServiceState(Phase.FAILS, "the job has failed", f"{TIME_LIMIT} of {limit} s")

    def _await_hosts(self, left: Sequence[_Watch], now: float, *, is_stopping: bool) -> None:
        """Let hosts be changed if all tasks wait for a node. They may need the new labels of such a host."""
        is_stalled = left and all(watch.state.phase is Phase.WAITS or watch.awaits_node for watch in left)
        if is_stopping or not is_stalled:
            self._progress_at = now
        elif now - self._progress_at >= _REPLACE_SECONDS and self._company.give_way():
            for watch in left:
                watch.phase_since = now

    def _note(self, watch: _Watch, state: ServiceState, now: float) -> None:
        watch.note_phase(state, now)
        # In a rolling update, a new task waits for the port of the old one.
        is_brief = state.phase is Phase.WAITS and now - watch.phase_since < _REPLACE_SECONDS
        if state.problem and not is_brief and str(state) != watch.shown:
            watch.shown = str(state)
            self._ctx.run.progress(f"{self._cluster}: service {watch.name}: {state}")
        watch.state = state
        monitor = watch.monitor if any(task.created >= watch.since for task in watch.tasks) else _NOTICE_SECONDS
        watch.is_done = state.phase is Phase.RUNS and (watch.is_proved or now - watch.phase_since >= monitor)

    def _place(self, api: DockerApi, watch: _Watch, service: Service, nodes: Sequence[Node], now: float) -> None:
        """Have Swarm place tasks again. Swarm does not always notice that a port or a node is free now."""
        waited = now - watch.phase_since
        if waited >= _REPLACE_SECONDS and not watch.is_placed_again:
            watch.is_placed_again = True
            # A forced update would also restart tasks that run, and repeat those of a job.
            has_worked = service.is_job and watch.state.running
            if not (has_worked or any(task.state in ALIVE for task in watch.tasks)):
                replace_tasks(api, service)
        # A node that this run has drained takes the tasks after its restart.
        if waited >= _HOMELESS_SECONDS and not any(
            service.fits(node) for node in nodes if DRAINED_LABEL in node.labels
        ):
            watch.give_up()


def _running_places(tasks: Sequence[Task]) -> frozenset[tuple[int, str]]:
    """Return the replicas that run. A rolling update changes them, although their number repeats itself."""
    return frozenset(task.place for task in tasks if task.is_serving)


def _follow_job(api: DockerApi, watch: _Watch, service: Service, state: ServiceState, now: float) -> ServiceState:
    """Keep a completed job from running again. Return its state, which is final if Swarm starts no further task."""
    if state.phase is Phase.RUNS:
        retire_if_retried(api, service, watch.tasks)
    states = {task.state for task in latest_run(service, watch.tasks)}
    if watch.busy_at is None or states.difference(ENDED):
        watch.busy_at = now
    if state.phase is not Phase.STARTS or now - watch.busy_at < _IDLE_SECONDS:
        return state
    # Swarm deletes the completed tasks of a node together with the node.
    if states <= {"complete"}:
        return ServiceState(Phase.RUNS)
    return ServiceState(Phase.FAILS, f"the job has stopped ({state.problem})", state.cause)


def _give_up_exits(left: Collection[_Watch], *, is_excused: bool) -> None:
    """Give up services whose containers end again and again.

    :param is_excused: another service is still starting.
    """
    if is_excused:
        for watch in left:
            watch.excused = None
        return
    for watch in left:
        watch.excused = watch.exits if watch.excused is None else watch.excused
        if watch.state.problem and most_attempts(watch.exits - watch.excused) >= watch.attempts:
            watch.give_up()


def await_services(
    ctx: Context,
    cluster: str,
    managers: Managers,
    ids: Collection[str],
    company: Company | None = None,
    unchanged: Collection[str] = (),
    health: TaskHealth | None = None,
) -> dict[str, ServiceState]:
    """Wait until all tasks of the services run, and go on running for the time that updates are monitored.

    Tasks may need a worker that still joins in this run. So the deadline begins when no worker is missing, and when
    all jobs have ended, because services may wait for a migration, or for a service of another stack.

    :param ids: of the services.
    :param unchanged: names of services that have run with these settings before. They are not monitored.
    :param health: by default, any of the services' tasks is restarted if it is missing from Swarm's DNS.
    :returns: the problem of each service that does not run, by name. The wait ends when no other attempt can help.
    """
    with managers() as api:
        services = [service for service in api.services() if service.id in ids]
        nodes = len(api.nodes())
    if not services:
        return {}
    company = company or Company()
    watched = _Watches(ctx, cluster, services, company, unchanged, health)
    whole = max(own_update_seconds(service, nodes, start=seconds_until_rollback(service)) for service in services)

    def has_workers() -> bool | Pending:
        with managers() as api:
            joining = joining_hosts(ctx, cluster, api)
            left = watched.look(api, joining=True) if joining else []
        return Pending.awaiting(f"{', '.join(joining)} to join, or {_awaited(left)}") if left else True

    jobs = {service.name for service in services if service.is_job}

    def has_run_jobs() -> bool | Pending:
        with managers() as api:
            left = [watch for watch in watched.look(api) if watch.name in jobs and watch.state.phase is not Phase.RUNS]
        return Pending.awaiting(_awaited(left)) if left else True

    def is_stable() -> bool | Pending:
        with managers() as api:
            left = watched.look(api)
        return Pending.awaiting(_awaited(left)) if left else True

    def has_company() -> bool | Pending:
        return is_stable() if company.others_start() else True

    def wait(what: str, probe: Callable[[], bool | Pending], seconds: float) -> None:
        deadline = ctx.run.deadline(seconds)
        wait_until(what, probe, deadline=deadline, fail=Late.of, passing=PASSING_ERRORS)

    limits = ctx.fleet.deadlines
    if any(service.minimum for service in services):
        whole += limits.move  # a new replica may have to copy all data
    await_result = partial(wait, "the result of the deployment is known", is_stable, limits.swarm + whole)
    try:
        wait("the services need no further node", has_workers, timeout(ctx, cluster))
        if jobs:
            wait("the jobs have ended", has_run_jobs, job_seconds(ctx, services))
        try:
            await_result()
        except Late:
            if company.is_starting or not company.others_start():
                raise
            wait("the stacks that share its networks run", has_company, timeout(ctx, cluster) + limits.job)
            await_result()
    except Late as late:
        if not watched.failures():  # no manager answered
            raise
        ctx.run.progress(f"{cluster}: {late.what}")
        return {
            name: replace(state, problem=f"{state.problem}; {late.what}") if name in jobs else state
            for name, state in watched.failures().items()
        }
    return watched.failures()


def _awaited(left: Sequence[_Watch]) -> str:
    """Name the service that is furthest from running, with the reason, and count the others."""

    def rank(watch: _Watch) -> tuple[bool, bool, bool, str]:
        runs = watch.state.phase is Phase.RUNS and not watch.awaits_node
        return not needs_person(watch.checkups), not with_conditions(watch.checkups), runs, watch.name

    first = min(left, key=rank)
    return f"{first.name} ({first.reason})" + (f" and {len(left) - 1} more" if len(left) > 1 else "")


def _attempts(service: Service) -> int:
    """Return how often a task may exit. A job gets all the restarts that it asks for."""
    is_limited_job = service.is_job and service.max_restarts < math.inf
    return max(ATTEMPTS, int(service.max_restarts) + 1) if is_limited_job else ATTEMPTS


def diagnose(ctx: Context, cluster: str, manager: DockerApi, service: Service) -> tuple[ServiceState, str]:
    """Return the state of a service, and what to do about its error."""
    swarm, listed = read_swarm(manager, ctx.fleet, cluster), {service.id: manager.service_tasks([service.id])}
    tasks = TaskErrors(ctx).explain(listed, swarm.nodes, overcome=True)[service.id]
    state = examine_service(service, tasks, swarm.nodes)
    return state, advise(swarm, service.name, state.cause)
