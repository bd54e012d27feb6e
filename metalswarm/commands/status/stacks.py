"""Docker stacks of a cluster, compared with the settings and with what the last update has deployed."""

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from functools import partial
from typing import Any

from metalswarm.cluster.preview import names_in_short
from metalswarm.cluster.verdict import Check
from metalswarm.commands.status.last_update import DeployedService
from metalswarm.compose.syntax.names import WORKLOADS
from metalswarm.deployment.record import stack_of
from metalswarm.deployment.stopped import retry_command
from metalswarm.model.checks import SwarmFinding, check_service, restore_service
from metalswarm.model.facts import ReplicaCount, ServiceFacts, Symptom
from metalswarm.model.finding import REFRESH, UPDATE, Cure, Finding, Look, Severity
from metalswarm.model.replicas import Health
from metalswarm.model.restarts import count_restarts
from metalswarm.model.service import Service
from metalswarm.swarm.health.checkup import Checkup, look_into, stated_cure, with_conditions
from metalswarm.swarm.supervision.advice import SwarmServices, find_cure, missing_hosts
from metalswarm.swarm.supervision.shortage import Shortage, find_shortage

_CONTINUE = Cure(t"run {UPDATE}, which continues or names the cause")
# Only the first finding of each group is shown, because it explains the others or says the same.
_ALTERNATIVES = (
    {"unlisted-task", "service-down", "tasks-missing", "update-failed", "job-failed", "job-unfinished"}
    | {"crash-loop", "missing-image", "closed-ports", "doubtful-ports"},
    {"no-spare", "below-minimum"},
)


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
    :ivar code: of the first rule in `error`.
    :ivar conditions: the tasks whose health checks state one, the worst first.
    """

    name: str
    running: int = 0
    wanted: int = 0
    error: str = ""
    cure: Cure = field(default_factory=Cure)
    by_hand: str = ""
    image: str = ""
    shortage: Shortage | None = None
    restarts: int = 0
    schedule: str = ""
    warnings: tuple[str, ...] = ()
    conditions: tuple[Checkup, ...] = ()
    code: str = ""

    @property
    def next_step(self) -> str:
        return str(self.cure)

    def faults(self, cluster: str) -> Iterator[Finding]:
        subject = f"service {self.name}"
        if self.error:
            yield Finding.fault(self.code, subject, f"{subject} in {cluster}: {self.error}", self.cure)
        if self.by_hand:
            text = f"{subject} in {cluster}: {self.by_hand} by hand"
            yield Finding.fault(f"{self.by_hand}-by-hand", subject, text, restore_service(self.name))

    def to_dict(self) -> dict[str, Any]:
        known = {"name": self.name, "running": self.running, "wanted": self.wanted}
        optional = {key: getattr(self, key) for key in ("error", "next_step", "by_hand", "restarts")}
        conditions = [
            {"host": one.host, "condition": said.condition, "decision": said.is_decision, "next_step": said.cure}
            for one in self.conditions
            for said in [one.stated]
        ]
        values = optional | {"warning": "; ".join(self.warnings), "conditions": conditions}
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

    def faults(self) -> Iterator[Finding]:
        if self._awaits_removal:
            yield self._fault("stack-not-removed", "no update has finished removing it", _CONTINUE)
        if not self.in_settings:
            return
        if not self.services:
            deploy = Cure(t"run {REFRESH}: it deploys the stack {self.name}")
            yield self._fault("stack-missing", f"does not exist{' yet' if self.updating else ''}", deploy)
        for service in self.services:
            yield from service.faults(self.cluster)
        if self.services and self.unfinished and self.stopped:
            retry = f". To try the same files again, run {retry_command([self.name])}"
            cure = Cure(t"{Look('correct or revert its files')}, and run {UPDATE}", remark=retry)
            yield self._fault("release-stopped", "its last release has failed, and stays stopped", cure)
        elif self.services and self.unfinished:
            yield self._fault("release-unfinished", "no update has finished deploying it", _CONTINUE)

    def _fault(self, code: str, words: str, cure: Cure) -> Finding:
        return Finding.fault(code, f"stack {self.name}", f"stack {self.name} in {self.cluster}: {words}", cure)

    def warnings(self) -> list[str]:
        return [
            f"service {service.name} in {self.cluster}: {warning}"
            for service in self.services
            for warning in service.warnings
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
            facts = _gather_facts(service, seen, deployed.get(service.name), now or datetime.now(UTC))
            found.setdefault(stack, []).append(_status_of(facts, seen))
    for name in sorted(deployed.keys() - seen.by_name.keys()):
        if stack := stack_of(name, wanted):
            found[stack].append(ServiceStatus(name, wanted=deployed[name].replicas or 0, by_hand="removed"))
    return tuple(
        StackStatus(name, cluster, tuple(services), name in wanted, updating) for name, services in found.items()
    )


def _gather_facts(
    service: Service, swarm: SwarmServices, deployed: DeployedService | None, now: datetime
) -> ServiceFacts:
    name = service.name
    count, ports = swarm.redundancy.get(name), swarm.closed_ports.get(name)
    port_symptom = Symptom(cause=ports.text, cure=ports.cure or Cure()) if ports else None
    facts = ServiceFacts(
        service,
        swarm,
        now.timestamp(),
        manager=swarm.manager,
        advise=partial(find_cure, swarm, name),
        join_hosts=names_in_short,
        missing_hosts=missing_hosts(service, swarm),
        replicas=ReplicaCount(len(count.hosts(Health.HEALTHY)), count.describe(), Cure(count.cure)) if count else None,
        hosts_without_image=swarm.unsupplied.get(name, ()),
        unlisted=swarm.unlisted.get(name),
        closed_ports=None if ports and ports.severity is Severity.WARNING else port_symptom,
        doubtful_ports=port_symptom if ports and ports.severity is Severity.WARNING else None,
        is_changed_by_hand=deployed is not None and swarm.digests.get(name) != deployed.digest,
    )
    return _add_health_checks(facts, _checkups(service, swarm), count.cure if count and not count.has_spare else "")


def _add_health_checks(facts: ServiceFacts, checkups: Sequence[Checkup], cure_of_replicas: str) -> ServiceFacts:
    starting = [checkup for checkup in checkups if checkup.health is Health.STARTING]
    conditions, stuck = with_conditions(checkups), [checkup for checkup in checkups if checkup.is_stuck]
    cure = cure_of_replicas or look_into(facts.service.name, {checkup.host for checkup in (*conditions, *stuck)})
    return replace(
        facts,
        starting_tasks={checkup.task for checkup in starting},
        judged_tasks={checkup.task for checkup in starting if checkup.is_explained},
        decision=_standstill([checkup for checkup in conditions if checkup.stated.is_decision], cure),
        condition=_standstill([checkup for checkup in conditions if not checkup.stated.is_decision], cure),
        stuck_start=_standstill(stuck, cure),
    )


def _checkups(service: Service, swarm: SwarmServices) -> list[Checkup]:
    return [swarm.checkups[task.id] for task in swarm.tasks_of(service.name) if task.id in swarm.checkups]


def _standstill(checkups: Sequence[Checkup], cure: str) -> Symptom | None:
    return (
        Symptom(cause="; ".join(checkup.standstill for checkup in checkups), cure=Cure.from_text(cure))
        if checkups
        else None
    )


def _status_of(facts: ServiceFacts, swarm: SwarmServices) -> ServiceStatus:
    service, findings = facts.service, _select(check_service(facts))
    faults = [finding for finding in findings if finding.severity is Severity.FAULT]
    conditions = with_conditions(_checkups(service, swarm))
    # A service knows its own cure best.
    cures = (Cure.from_text(stated_cure(conditions)), *(fault.cure for fault in faults))
    return ServiceStatus(
        service.name,
        running=facts.state.running,
        wanted=facts.state.wanted,
        error="; ".join(str(fault.symptom) for fault in faults),
        cure=next(filter(None, cures), Cure()),
        code=faults[0].code if faults else "",
        by_hand="changed" if facts.is_changed_by_hand else "",
        image=service.image_name,
        shortage=find_shortage(service, facts.present_tasks, swarm),
        restarts=count_restarts(facts.tasks, facts.now),
        schedule=service.schedule,
        warnings=tuple(_with_cure(finding) for finding in findings if finding.severity is Severity.WARNING),
        conditions=tuple(conditions),
    )


def _select(findings: Sequence[SwarmFinding]) -> list[SwarmFinding]:
    """Leave out what another finding explains, and a change by hand, which has a line of its own."""
    hidden = {"changed-by-hand"}
    for group in _ALTERNATIVES:
        hidden.update([finding.code for finding in findings if finding.code in group][1:])
    return [finding for finding in findings if finding.code not in hidden]


def _with_cure(finding: SwarmFinding) -> str:
    return "; ".join(filter(None, (str(finding.symptom), finding.next_step())))


def _stack_of(service: Service) -> str:
    """Return the service's Docker stack. Versions before Docker stacks gave the services of `workloads` none."""
    return service.stack or (WORKLOADS if service.owner else "")
