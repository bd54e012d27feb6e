"""The release of one Docker stack: which of its services an update deploys, and how far it has come."""

from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from enum import Enum

from metalswarm.compose.deployment import Deployment
from metalswarm.compose.prepare import Prepared
from metalswarm.compose.services.stages import Dependencies, Stage
from metalswarm.compose.services.volumes import mounts_in
from metalswarm.compose.syntax.service import declared_service
from metalswarm.deployment.plan import StackPlan
from metalswarm.deployment.record import Scope
from metalswarm.errors import MetalError
from metalswarm.masking import masked_output
from metalswarm.model.entries import Entry
from metalswarm.model.finding import Finding
from metalswarm.model.service import Service
from metalswarm.model.service_state import ServiceState
from metalswarm.swarm.supervision.services import Company


class Progress(Enum):
    STOPPED = "its version has failed in an earlier update, so this update leaves it alone"
    PLANNED = "it has changed nothing"
    PREPARED = "it has taken the steps before its first change"
    COMPLETE = "it has taken all steps"


@dataclass(eq=False)
class Release:
    """One Docker stack during an update.

    :ivar stages: those that have not begun. A stack that the preview has not named has none.
    :ivar removals: services that are removed only before the last stage, name by ID.
    :ivar ports: those that a service hands over only then, by its ID.
    :ivar deployed: services of the stages that have begun.
    :ivar refusal: error of `docker stack deploy`.
    :ivar unreachable: services that the gate has refused.
    :ivar error: has ended its steps early.
    :ivar company: what its wait for services shares with the other stacks.
    :ivar is_over: it takes no further step, whatever its progress.
    """

    stack: Deployment
    stages: list[Stage]
    removals: Mapping[str, str] = field(default_factory=dict)
    ports: Mapping[str, frozenset[tuple[int, str]]] = field(default_factory=dict)
    deployed: frozenset[str] = frozenset()
    refusal: str = ""
    failures: dict[str, ServiceState] = field(default_factory=dict)
    unreachable: dict[str, Finding] = field(default_factory=dict)
    error: MetalError | None = None
    company: Company | None = None
    progress: Progress = Progress.PLANNED
    is_over: bool = False

    @property
    def name(self) -> str:
        return self.stack.name

    @property
    def services(self) -> dict[str, Entry]:
        """Settings of all services in its files, by their names in Docker."""
        return {f"{self.name}_{name}": service for name, service in self.stack.document["services"].items()}

    @property
    def waiting(self) -> frozenset[str]:
        """Services of the stages that have not begun."""
        return frozenset(name for stage in self.stages for name in stage.services)

    @property
    def is_stopped(self) -> bool:
        return self.progress is Progress.STOPPED

    @property
    def is_unprepared(self) -> bool:
        return bool(self.stages) and self.progress is Progress.PLANNED

    @property
    def untouched(self) -> set[str]:
        return set() if self.is_stopped else self.services.keys() - self.deployed - self.waiting

    @property
    def has_failed(self) -> bool:
        return bool(self.refusal or self.failures or self.unreachable)

    @property
    def failed_services(self) -> set[str]:
        return {*self.failures, *self.unreachable}

    @property
    def has_succeeded(self) -> bool:
        return self.progress is Progress.COMPLETE and not self.has_failed

    @property
    def reason(self) -> str:
        """The cause of its failure, in one line."""
        failures = [
            f"service {name}: {replace(state, cause=masked_output(state.cause))}"
            for name, state in self.failures.items()
        ]
        failures += (problem.text.partition("\n")[0] for problem in self.unreachable.values())
        return "; ".join(filter(None, (masked_output(self.refusal), *failures))) or (
            self.error.brief if self.error else ""
        )

    @property
    def continues(self) -> bool:
        return bool(self.stages) and not (self.has_failed or self.is_over)

    @property
    def is_starting(self) -> bool:
        """True if some of its services may still begin to answer."""
        return self.continues or bool(self.company and self.company.is_starting and not self.is_over)

    def declared(self, name: str) -> Service:
        """Return a service as its files describe it."""
        return declared_service(name, self.services[name], self.name)

    def part(self, services: Collection[str]) -> Deployment:
        """Return the stack with only these services."""
        document = self.stack.document
        kept = {name: service for name, service in document["services"].items() if f"{self.name}_{name}" in services}
        return replace(self.stack, document={**document, "services": kept})

    def begin_stage(self) -> None:
        self.deployed |= self.stages[0].services
        self.stages.pop(0)

    def put_off(self, services: frozenset[str]) -> None:
        """Give some services of the next stage a stage of their own, after the others run."""
        stage = self.stages[0]
        self.stages[:1] = _split(stage, stage.services - services)

    def note_failures(self, failures: Mapping[str, ServiceState]) -> None:
        self.failures.update({name: failures[name] for name in self.services if name in failures})


def plan_releases(
    prepared: Prepared,
    plan: StackPlan,
    scope: Scope,
    services: Sequence[Service],
    watches: Callable[[Deployment], bool],
) -> list[Release]:
    """Return a release for each Docker stack, in the order of the plan.

    :param services: of the swarm.
    :param watches: returns True if the gate judges some of these services, and so may refuse their stage.
    """
    sources = {source.name: source for source in prepared.sources}
    existing = {service.name for service in services}
    lost = scope.recorded.keys() - existing if scope.may_be_empty else ()
    releases = [Release(stack, []) for stack in plan.stacks]
    for release in releases:
        if release.name in scope.stopped:
            release.progress = Progress.STOPPED
            continue
        is_named = release.name in scope.stacks
        chosen = set(release.services)
        if not is_named:
            chosen &= {*scope.repairs, *lost, *plan.services.values()}
        if is_named or chosen:
            dependencies = Dependencies.of(sources[release.name], prepared.normal[release.name])
            for stage in dependencies.stages(chosen, existing):
                first = _needed_by_trials(release, stage, dependencies, existing, watches)
                release.stages += _split(stage, first)
    for release in releases:
        if len(release.stages) > 1 or watches(release.part(release.waiting & existing)):
            release.removals = dict(_late_removals(release, releases, plan, services))
            release.ports = _late_ports(release, plan, services)
    return releases


def _needed_by_trials(
    release: Release,
    stage: Stage,
    dependencies: Dependencies,
    existing: set[str],
    watches: Callable[[Deployment], bool],
) -> frozenset[str]:
    """Return the new services that must run before the gate tries a new version, which may need them."""
    watched = {name for name in stage.services if watches(release.part([name]))}
    if not any(release.declared(name).starts_first for name in watched & existing):
        return frozenset()
    new = stage.services - existing - watched
    return dependencies.self_sufficient(new, stage.services - new)


def _split(stage: Stage, first: frozenset[str]) -> list[Stage]:
    """Return stages in which the first services run before the others are deployed."""
    if not first:
        return [stage]
    return [Stage(first, awaited=first), Stage(stage.services - first, awaited=stage.awaited - first)]


def _late_removals(
    release: Release, releases: Sequence[Release], plan: StackPlan, services: Sequence[Service]
) -> Iterator[tuple[str, str]]:
    """Yield the services that can serve until jobs and trials have passed, because nothing needs their place."""
    last_stage = release.stages[-1].services
    earlier = {
        name: service for other in releases for name, service in other.services.items() if name not in last_stage
    }
    ports = {str(port.get("published")) for service in earlier.values() for port in service.get("ports") or ()}
    volumes = {
        mount.source
        for other in releases
        for name in other.waiting - last_stage
        for mount in mounts_in(other.name, other.stack.document, other.services[name])
    }
    for old in services:
        if old.id not in plan.services or old.stack != release.name:
            continue
        is_in_the_way = old.name in earlier or published_by(old) & ports or old.networks & {*plan.networks}
        writes_to_host = any(mount.kind == "bind" and not mount.read_only for mount in old.mounts)
        if not (is_in_the_way or old.written_volumes & volumes or writes_to_host):
            yield old.id, old.name


def _late_ports(
    release: Release, plan: StackPlan, services: Sequence[Service]
) -> dict[str, frozenset[tuple[int, str]]]:
    """Return the ports that move between services of the last stage."""
    last_stage = release.stages[-1].services
    takers = map(release.declared, last_stage)
    taken = {port for taker in takers for port in taker.ingress_ports | taker.host_ports}
    givers = {service.id for service in services if service.name in last_stage}
    return {id_: given for id_, given in plan.ports.items() if id_ in givers and given <= taken}


def published_by(service: Service) -> set[str]:
    return {str(number) for number, _ in service.ingress_ports | service.host_ports}
