"""The trial of a service's next version, before Swarm replaces a task that the proxy reaches.

Swarm stops an old task as soon as its successor is healthy, and Traefik applies new labels at once to the old tasks.
Neither can be held back. So one task of the new version runs first, in a service that gets no requests.
"""

from collections.abc import Callable, Mapping
from dataclasses import dataclass

from metalswarm.compose.services.trials import plan_trial
from metalswarm.context import Context
from metalswarm.deployment.gate import UNPROVED
from metalswarm.deployment.manager import update_service
from metalswarm.errors import ClusterError
from metalswarm.features.https.containers import LONG_PATIENCE, SHORT_PATIENCE, Container, general_cure
from metalswarm.features.https.managers import ask_proxies
from metalswarm.features.https.probes import Probes
from metalswarm.features.https.program.routes import RouteReport, declared_ports
from metalswarm.features.https.status import route_finding
from metalswarm.features.https.trial_service import is_same_version, with_one_task, with_routes
from metalswarm.masking import masked_output
from metalswarm.model.finding import Cure, Finding
from metalswarm.model.service import Service
from metalswarm.model.task import ALIVE, Task
from metalswarm.swarm.tasks.task_errors import TaskErrors
from metalswarm.wait import Pending, wait_until

_INTERVAL = 0.5
_OUTPUT_LINES = 5
# States of a task that Swarm has ended, for example because its node was drained or is down.
_TAKEN_AWAY = ("shutdown", "orphaned", "remove")


@dataclass(frozen=True)
class Candidate:
    """A service that the proxy reaches, and its next settings.

    :ivar task: one of its running tasks.
    :ivar labels: of the next version.
    :ivar open_ports: the current and next ports on which the proxy reaches the running tasks.
    :ivar wanted: as its file declares it.
    """

    current: Service
    task: Task
    labels: Mapping[str, str]
    open_ports: set[int]
    wanted: Service

    @property
    def name(self) -> str:
        return self.current.name

    @property
    def former_ports(self) -> set[int]:
        return {*declared_ports(self.current.labels).values()}

    @property
    def needed_ports(self) -> set[int]:
        """The next version need not open a port that is in the labels and closed already."""
        return {*declared_ports(self.labels).values()} - (self.former_ports - self.open_ports)

    @property
    def new_ports(self) -> set[int]:
        """The needed ports that the running tasks do not serve."""
        return self.needed_ports - self.open_ports


class Trial:
    """One candidate, and its trial service."""

    def __init__(self, ctx: Context, cluster: str, probes: Probes, candidate: Candidate, service: Service) -> None:
        self._ctx, self._cluster, self._probes = ctx, cluster, probes
        self._candidate, self._service = candidate, service
        self._running_since: float | None = None
        self.serves = False
        """The task gets the visitors, and must stay until the release has ended."""

    def judge(self) -> Finding | None:
        """Return the reason to refuse the next version."""
        candidate = self._candidate
        is_same, closed = is_same_version(candidate.current, self._service), candidate.new_ports
        if is_same and closed:
            return self._unreachable(min(closed), self._probes.container(candidate.task))
        step = plan_trial(candidate.wanted, is_reached=True, has_new_container=not is_same, has_new_ports=bool(closed))
        if step is None:
            return None
        self._ctx.run.progress(step)
        self._change(lambda trial: with_one_task(trial, candidate.current))
        return self._await_task() or (self._take_visitors() if candidate.new_ports else None)

    def _await_task(self) -> Finding | None:
        start = self._ctx.fleet.deadlines.swarm + self._service.start_period
        starting = self._ctx.run.deadline(start)

        def probe() -> Finding | Pending | None:
            result = self._look()
            if isinstance(result, Pending) and self._running_since is None and starting.passed:
                return self._not_started(f"was not healthy after {start:.0f} s: {result.seen}")
            return result

        return wait_until(
            f"the trial of {self._candidate.name} has a result",
            probe,
            deadline=self._ctx.run.deadline(start + LONG_PATIENCE + SHORT_PATIENCE),
            next_step="run `metalswarm status`, which shows the state of the proxies",
            interval=_INTERVAL,
        )

    def _look(self) -> Finding | Pending | None:
        candidate = self._candidate
        with self._probes.managers() as api:
            task = next(iter(api.service_tasks([self._service.id])), None)
        state = task.state if task else "new"
        if task and task.has_ended:
            return self._ended(task)
        if task is None or state not in ALIVE:
            return Pending((task and masked_output(task.message)) or f"its task is {state}")
        if state == "running" and self._running_since is None:
            self._running_since = self._ctx.run.clock()
        if (open_ports := self._probes.open_ports([task], candidate.needed_ports)) is None:
            return Pending("no proxy answers")
        if closed := candidate.needed_ports - open_ports:
            return self._closed(task, min(closed))
        # An open port is proof enough, unless the task has to serve visitors.
        return Pending("its health check has not passed") if candidate.new_ports and state == "starting" else None

    def _closed(self, task: Task, port: int) -> Finding | Pending:
        waited = 0.0 if self._running_since is None else self._ctx.run.clock() - self._running_since
        if waited >= SHORT_PATIENCE:
            container = self._probes.container(task)
            expected = {port} | self._candidate.former_ports - self._candidate.needed_ports
            if waited >= (container.patience(expected) if container else LONG_PATIENCE):
                return self._unreachable(port, container, "its new version")
        return Pending(f"port {port} is closed")

    def _ended(self, task: Task) -> Finding:
        what = f"has ended: {masked_output(task.message) or task.state}"
        if task.state in _TAKEN_AWAY:
            raise ClusterError(
                f"service {self._candidate.name} was not updated, because Swarm has stopped its trial task",
                seen=f"the task {what}",
                next_step="run `pulumi up` again, which repeats the trial",
            )
        with self._probes.managers() as api:
            nodes = api.nodes()
        lines = TaskErrors(self._ctx).last_output([task], nodes)[-_OUTPUT_LINES:]
        output = "".join(f"\n      | {line}" for line in lines)
        container = self._probes.container(task)
        has_run = self._running_since is not None or bool(container and not container.has_health_check)
        return self._not_started(what + output, has_run=has_run)

    def _not_started(self, what: str, *, has_run: bool = False) -> Finding:
        name = self._candidate.name
        cure = f"correct {name}, so that it starts. If it needs a change of another service, release that change first"
        return self._refusal("trial-ended" if has_run else UNPROVED, f"its new version {what}", cure)

    def _take_visitors(self) -> Finding | None:
        """Serve from the trial task, because the new labels will send requests to a port that the old tasks lack."""
        name, cluster = self._service.name, self._ctx.fleet.clusters[self._cluster]
        self._change(lambda trial: with_routes(trial, self._candidate.labels))

        def probe() -> Finding | Pending | None:
            answers = ask_proxies(self._ctx, cluster, [name]).values()
            reports = [answer for answer in answers if isinstance(answer, RouteReport)]
            if faults := [fault for report in reports for fault in report.faults]:
                problem = route_finding(faults[0], self._candidate.name)
                return Pending(faults[0].text, last=self._refusal(problem.code, problem.text, problem.next_step()))
            return None if reports else Pending("no proxy answers")

        problem = wait_until(
            f"the proxies have judged the new routes of {self._candidate.name}",
            probe,
            deadline=self._ctx.run.deadline(2 * SHORT_PATIENCE),
            next_step="run `metalswarm status`, which shows the state of the proxies",
        )
        self.serves = problem is None
        return problem

    def _change(self, edit: Callable[[Service], Service]) -> None:
        update_service(self._ctx, self._probes.managers, self._service.id, edit)

    def _unreachable(self, port: int, container: Container | None, version: str = "its tasks") -> Finding:
        name, what = self._candidate.name, f"the proxy cannot connect to port {port} of {version}"
        if container is None:
            return self._refusal("route-closed", what, general_cure(name, port))
        return self._refusal("route-closed", f"{what}; {container.cause()}", container.cure(name, port))

    def _refusal(self, code: str, what: str, cure: str) -> Finding:
        subject = f"service {self._candidate.name}"
        return Finding.fault(code, subject, f"{subject} was not updated, because {what}", Cure.from_text(cure))
