"""Docker stacks of a cluster, compared with the settings and with what the last update has deployed."""

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from typing import Any

from metalswarm.advice import UP, Problem, on_host
from metalswarm.cluster.preview import names_in_short
from metalswarm.cluster.verdict import Check
from metalswarm.commands.status.last_update import DeployedService
from metalswarm.compose.syntax.names import WORKLOADS
from metalswarm.deployment.record import stack_of
from metalswarm.deployment.stopped import retry_command
from metalswarm.model.replicas import Health
from metalswarm.model.restarts import count_restarts, find_crash_loop, without_past_errors
from metalswarm.model.service import Service
from metalswarm.model.service_state import Phase, ServiceState, examine_service
from metalswarm.model.snapshot import Snapshot
from metalswarm.model.task import Task, cause_of
from metalswarm.swarm.health.checkup import Checkup, look_into, stated_cure, with_conditions
from metalswarm.swarm.supervision.advice import SwarmServices, advise, await_swarm, missing_hosts
from metalswarm.swarm.supervision.shortage import Shortage, find_shortage

_CONTINUE = "run `pulumi up`, which continues or names the cause"


@dataclass(frozen=True)
class ServiceStatus:
    """Service of a Docker stack.

    :ivar running: number of tasks that run.
    :ivar wanted: number of tasks that the service should have; 0 for a removed service if unknown.
    :ivar error: why the service does not run completely; empty if all tasks run, or start without an error.
    :ivar by_hand: `changed` or `removed` if somebody did so since the last update.
    :ivar image: without its digest.
    :ivar shortage: None if its tasks have nodes.
    :ivar restarts: failed tasks that Swarm has replaced in the last hour.
    :ivar conditions: the tasks whose health checks state one, the worst first.
    """

    name: str
    running: int = 0
    wanted: int = 0
    error: str = ""
    next_step: str = ""
    by_hand: str = ""
    image: str = ""
    shortage: Shortage | None = None
    restarts: int = 0
    schedule: str = ""
    warning: str = ""
    conditions: tuple[Checkup, ...] = ()

    def problems(self) -> Iterator[Problem]:
        if self.error:
            yield Problem(self.error, self.next_step)
        if self.by_hand:
            yield Problem(f"{self.by_hand} by hand", f"{UP}: it restores the service {self.name}")

    def to_dict(self) -> dict[str, Any]:
        known = {"name": self.name, "running": self.running, "wanted": self.wanted}
        optional = ("error", "next_step", "by_hand", "restarts", "warning")
        conditions = [
            {"host": one.host, "condition": said.condition, "decision": said.is_decision, "next_step": said.cure}
            for one in self.conditions
            for said in [one.stated]
        ]
        values = {key: getattr(self, key) for key in optional} | {"conditions": conditions}
        return known | {key: value for key, value in values.items() if value}


@dataclass(frozen=True)
class StackStatus:
    """Docker stack of a cluster.

    :ivar in_settings: False for a stack that somebody else has deployed. Its problems are no errors.
    :ivar updating: an update runs, which may create or change its services at any moment.
    :ivar unfinished: the state has no update that has deployed its present files, or has finished its removal.
    :ivar stopped: its last release has failed, and no update repeats it unasked.
    """

    name: str
    cluster: str
    services: tuple[ServiceStatus, ...] = ()
    in_settings: bool = True
    updating: bool = False
    unfinished: bool = False
    stopped: bool = False

    @property
    def tasks(self) -> Check:
        running, wanted = (sum(getattr(one, key) for one in self.services) for key in ("running", "wanted"))
        good: bool | None = None
        if self.in_settings and (self.services or not self.updating):
            fails = not self.services or any(one.error or one.by_hand == "removed" for one in self.services)
            good = False if fails else running >= wanted or None
        uncounted = [one.name for one in self.services if one.by_hand == "removed" and not one.wanted]
        missing = f", without {', '.join(uncounted)}" if uncounted else ""
        return Check(f"{running} of {wanted}{missing}", good)

    @property
    def _awaits_removal(self) -> bool:
        return self.unfinished and not (self.in_settings or self.updating)

    @property
    def settings(self) -> Check:
        if self._awaits_removal:
            return Check("not removed", False)
        if not self.in_settings:
            return Check("none", None)
        if self.updating:
            return Check("update runs", None)
        if not self.services:
            return Check("not applied", False)
        if self.unfinished:
            return Check("not finished", False)
        changed = any(one.by_hand for one in self.services)
        return Check("changed by hand" if changed else "applied", not changed)

    def problems(self) -> Iterator[Problem]:
        if self._awaits_removal:
            yield Problem(f"stack {self.name} in {self.cluster}: no update has finished removing it", _CONTINUE)
        if not self.in_settings:
            return
        if not self.services:
            yet = " yet" if self.updating else ""
            what = f"stack {self.name} in {self.cluster}: does not exist{yet}"
            yield Problem(what, f"{UP}: it deploys the stack {self.name}")
        for service in self.services:
            for problem in service.problems():
                yield Problem(f"service {service.name} in {self.cluster}: {problem.what}", problem.next_step)
        if self.services and self.unfinished and self.stopped:
            yield Problem(
                f"stack {self.name} in {self.cluster}: its last release has failed, and stays stopped",
                "correct or revert its files, and run `pulumi up`. To try the same files again, run "
                + retry_command([self.name]),
            )
        elif self.services and self.unfinished:
            what = f"stack {self.name} in {self.cluster}: no update has finished deploying it"
            yield Problem(what, _CONTINUE)

    def warnings(self) -> list[str]:
        return [
            f"service {service.name} in {self.cluster}: {service.warning}"
            for service in self.services
            if service.warning
        ]

    def to_dict(self) -> dict[str, Any]:
        return {
            "name": self.name,
            "cluster": self.cluster,
            "tasks": self.tasks.to_dict(),
            "settings": self.settings.to_dict(),
            "services": [service.to_dict() for service in self.services],
        }


def compare_stacks(
    cluster: str,
    wanted: Collection[str],
    seen: SwarmServices,
    deployed: Mapping[str, DeployedService] | None,
    now: datetime | None = None,
) -> tuple[StackStatus, ...]:
    """Return the Docker stacks of a cluster: those of the settings, then others.

    :param cluster: its name.
    :param wanted: names of the stacks in the settings.
    :param deployed: services after the last update, by name; empty if unknown, None while an update runs.
    :param now: on the managers' clock; default: on this machine's.
    """
    updating, deployed = deployed is None, deployed or {}
    found: dict[str, list[ServiceStatus]] = {name: [] for name in sorted(wanted)}
    for _, service in sorted(seen.by_name.items()):
        if stack := _stack_of(service):
            status = _with_restarts(_service(service, seen, deployed), service, seen, now or datetime.now(UTC))
            status = _with_closed_ports(_with_missing_image(_with_unlisted(status, seen), seen), seen)
            found.setdefault(stack, []).append(_with_redundancy(_with_checkups(status, service, seen), seen))
    for name in sorted(deployed.keys() - seen.by_name.keys()):
        if stack := stack_of(name, wanted):
            found[stack].append(ServiceStatus(name, wanted=deployed[name].replicas or 0, by_hand="removed"))
    return tuple(
        StackStatus(name, cluster, tuple(services), name in wanted, updating) for name, services in found.items()
    )


def _service(service: Service, seen: SwarmServices, deployed: Mapping[str, DeployedService]) -> ServiceStatus:
    name, missing, tasks = service.name, missing_hosts(service, seen), _present_tasks(service, seen)
    state = _examine(service, tasks, seen, missing)
    # After an update, the tasks of global services start on new hosts.
    starts = state.phase is Phase.STARTS and not state.cause and not missing
    restarts = starts and tasks != [*seen.tasks_of(service.name)]
    is_changed = name in deployed and seen.digests.get(name) != deployed[name].digest
    if missing and not state.cause:
        next_step = f"{UP}: it starts the service {name} on {names_in_short(missing)}"
    elif _has_recovered(service, state, tasks):
        next_step = f"{UP}: it finishes the paused update of {name}. If that fails, {advise(seen, name, state.cause)}"
    elif starts or not state.problem:
        next_step = _await_start(name) if restarts else ""
    elif is_changed:  # the change may be the cause, and then the file needs no correction
        next_step = f"{UP}: it restores the service {name}"
    else:
        next_step = advise(seen, name, state.cause)
    return ServiceStatus(
        name,
        running=state.running,
        wanted=state.wanted,
        error="" if starts and not restarts else str(state),
        next_step=next_step,
        by_hand="changed" if is_changed else "",
        image=service.image.partition("@")[0],
        shortage=find_shortage(service, tasks, seen),
        schedule=service.schedule,
    )


def _examine(service: Service, tasks: Sequence[Task], swarm: Snapshot, missing: Sequence[str]) -> ServiceState:
    state = examine_service(service, tasks, swarm.nodes, len(missing))
    if not missing or service.has_failed_update:
        return state
    return replace(state, problem=f"{state.problem}, missing on {names_in_short(missing)}")


def _await_start(name: str) -> str:
    return await_swarm(f"starting a task of {name} again")


def _present_tasks(service: Service, seen: SwarmServices) -> list[Task]:
    """Return a service's tasks without the errors that are over. The error that has stopped an update still counts."""
    tasks = seen.tasks_of(service.name)
    if service.is_job or service.has_failed_update:
        return [*tasks]
    started = [one for one in _checkups(service, seen) if one.health is Health.STARTING]
    judged = {one.task for one in started if one.is_stuck or one.condition or one.is_advancing}
    return without_past_errors(tasks, {one.task for one in started}, judged)


def _checkups(service: Service, seen: SwarmServices) -> list[Checkup]:
    return [seen.checkups[task.id] for task in seen.tasks_of(service.name) if task.id in seen.checkups]


def _with_checkups(status: ServiceStatus, service: Service, seen: SwarmServices) -> ServiceStatus:
    """Add the conditions that its health checks state, and the tasks that are stuck in their start."""
    checkups = _checkups(service, seen)
    conditions = with_conditions(checkups)
    if not (troubled := [*conditions, *(one for one in checkups if one.is_stuck)]):
        return status
    other = "" if status.next_step == _await_start(status.name) else status.next_step
    count = seen.redundancy.get(status.name)
    cure = count.cure if count and not count.has_spare else look_into(status.name, {one.host for one in troubled})
    return replace(
        status,
        error="; ".join(filter(None, (status.error, *(one.standstill for one in troubled)))),
        next_step=stated_cure(conditions) or other or cure,
        conditions=tuple(conditions),
    )


def _has_recovered(service: Service, state: ServiceState, tasks: Collection[Task]) -> bool:
    """Return True if the tasks whose failure paused an update have started since. Swarm does not resume by itself."""
    is_paused = state.phase is Phase.FAILS and service.update_state == "paused"
    return is_paused and state.running == state.wanted and not cause_of(tasks)


def _with_missing_image(status: ServiceStatus, seen: SwarmServices) -> ServiceStatus:
    hosts = seen.unsupplied.get(status.name)
    if status.error or not hosts:
        return status
    error = f"cannot start on {names_in_short(hosts)}, where its image {status.image} is missing"
    return replace(status, error=error, next_step=f"{UP}: it delivers the image of {status.name}")


def _with_unlisted(status: ServiceStatus, seen: SwarmServices) -> ServiceStatus:
    """Replace any other error, which would be that of the task's predecessor."""
    problem = seen.unlisted.get(status.name)
    return replace(status, error=problem.what, next_step=problem.next_step) if problem else status


def _with_closed_ports(status: ServiceStatus, seen: SwarmServices) -> ServiceStatus:
    problem = seen.closed_ports.get(status.name)
    if status.error or not problem:
        return status
    if problem.is_warning:
        return replace(status, warning=f"{problem.what}; {problem.next_step}")
    return replace(status, error=problem.what, next_step=problem.next_step)


def _with_redundancy(status: ServiceStatus, seen: SwarmServices) -> ServiceStatus:
    count = seen.redundancy.get(status.name)
    if count is None or count.has_spare:
        return status
    lost = f"no replica to spare: {count.describe()}"
    return replace(
        status, error="; ".join(filter(None, (status.error, lost))), next_step=status.next_step or count.cure
    )


def _with_restarts(status: ServiceStatus, service: Service, seen: SwarmServices, now: datetime) -> ServiceStatus:
    """Add the number of restarts, and an error if a service runs only between its crashes."""
    status = replace(status, restarts=count_restarts(seen.tasks_of(service.name), now.timestamp()))
    if status.error or not (loop := find_crash_loop(service, seen, now.timestamp())):
        return status
    logs = on_host(seen.manager, f"docker service logs --tail 50 {status.name}")
    return replace(status, error=str(loop), next_step=f"correct the cause of the crashes. {logs} shows the output")


def _stack_of(service: Service) -> str:
    """Return the service's Docker stack. Versions before Docker stacks gave the services of `workloads` none."""
    return service.stack or (WORKLOADS if service.owner else "")
