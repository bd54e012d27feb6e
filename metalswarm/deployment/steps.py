"""State that the releases of one update share, and the services that it does not deploy."""

from collections.abc import Callable, Collection, Mapping, Sequence
from contextlib import AbstractContextManager
from dataclasses import dataclass, field
from functools import partial

from metalswarm.context import Context
from metalswarm.deployment.changed import Bound, rebound
from metalswarm.deployment.cleanup import finish_removals, remove_services
from metalswarm.deployment.dependencies import Clearing, neighbours_of
from metalswarm.deployment.documents import Documents
from metalswarm.deployment.drift import describe_left_alone, digest_service, is_as_recorded
from metalswarm.deployment.gate import Gate
from metalswarm.deployment.manager import services_named, update_service
from metalswarm.deployment.record import Scope
from metalswarm.deployment.release import Progress, Release
from metalswarm.deployment.solo import Floor
from metalswarm.deployment.turn import Turn
from metalswarm.deployment.verify import REMOVED, failed_updates
from metalswarm.errors import MetalError
from metalswarm.model.service import Service
from metalswarm.model.service_state import Phase, ServiceState
from metalswarm.swarm.health.tasks import TaskHealth
from metalswarm.swarm.managers import Managers
from metalswarm.swarm.supervision.scheduled import await_runs_of
from metalswarm.swarm.supervision.services import Company, await_services

# The holder of the turn for all stacks that this update does not deploy. No stack can have this name.
_UNTOUCHED = ""


@dataclass(frozen=True)
class Extensions:
    """Parts of a release that higher layers supply.

    :ivar binding: brings the volumes to their hosts, and keeps them there during its block.
    :ivar gate: makes the gate of one stack, which reports its progress to that context.
    :ivar before, after: by stack, work before its first change and when all its tasks run. It gets the cluster's id.
    """

    binding: Callable[[], AbstractContextManager[Bound]]
    gate: Callable[[Context], Gate]
    before: Mapping[str, Callable[[Context, str], None]]
    after: Mapping[str, Callable[[Context, str], None]]
    warn: Callable[[str], None]


@dataclass
class Steps:
    """The releases of one update, and what they share.

    :ivar before: the services before the update.
    :ivar supply: builds the missing images of the stack with that name.
    :ivar digests: of each service after its last release. The steps renew those of the services that they change.
    :ivar errors: that belong to no single stack.
    """

    ctx: Context
    cluster: str
    managers: Managers
    releases: Sequence[Release]
    documents: Documents
    before: Sequence[Service]
    scope: Scope
    turn: Turn
    supply: Callable[[Context, str], None]
    extensions: Extensions
    digests: dict[str, str] = field(default_factory=dict)
    errors: list[MetalError] = field(default_factory=list)
    floor: Floor = field(default_factory=Floor)
    _intact: set[str] = field(default_factory=set)

    def succeeded(self) -> dict[str, dict[str, str]]:
        """Return the digests of the services of each stack that has succeeded."""
        # After an error of their own, the services that are not deployed may lack their bindings.
        sound = [
            release for release in self.releases if release.has_succeeded and not (self.errors and release.untouched)
        ]
        return {release.name: {name: self.digests.get(name, "") for name in release.services} for release in sound}

    def note_digests(self, services: Sequence[Service]) -> None:
        seed = self.ctx.credentials.seed()
        self.digests.update({service.name: digest_service(service, seed) for service in services})

    def health(self, ctx: Context, unchanged: Collection[str]) -> TaskHealth:
        """Return the judge of tasks for one wait. An unchanged service restarts only if the preview has named that."""
        name = ctx.fleet.clusters[self.cluster].name
        return TaskHealth(ctx, {*unchanged} - self.scope.repairs, lambda line: self.extensions.warn(f"{name}: {line}"))

    def check_untouched(self, active: Sequence[Release], clearings: Sequence[Clearing], untouched: set[str]) -> None:
        """Remove the stacks that are gone. Bind the services that are not deployed, and wait until they run."""
        idle = [release for release in self.releases if release not in active and not release.is_stopped]
        try:
            self._prepare_idle(idle)
            # This goes along with the first deployment, so that no volume moves before the images are there.
            self.turn.await_first_deployment(self.ctx, lambda: all(release.is_over for release in active))
            if active and not self.turn.is_requested and all(release.error for release in active):
                return
            self.turn.deploy(self.ctx, _UNTOUCHED, partial(self._settle, clearings, untouched))
            for clearing in clearings:
                finish_removals(self.ctx, self.cluster, self.managers, clearing.plan)
            old_jobs = {service.name for service in self.before if service.is_job}
            neighbours = {other for release in idle for other in neighbours_of(release, active)}
            starting = [*neighbours, *(release for release in active if release.services.keys() & untouched)]
            company = Company(partial(self.turn.give_way, _UNTOUCHED), partial(any_starts, starting))
            failures = await_running(
                self.ctx,
                self.cluster,
                self.managers,
                self._intact - old_jobs,
                company,
                self.health(self.ctx, untouched),
            )
            for release in self.releases:
                release.note_failures(failures)
            for release in idle:
                release.progress = Progress.COMPLETE
        except MetalError as error:
            self.errors.append(error)
        finally:
            self.turn.leave(_UNTOUCHED)

    def _prepare_idle(self, idle: Sequence[Release]) -> None:
        for release in idle:
            self.supply(self.ctx, release.name)
            if release.name in self.extensions.before:
                self.extensions.before[release.name](self.ctx, self.cluster)

    def _settle(self, clearings: Sequence[Clearing], untouched: Collection[str], bound: Bound) -> None:
        ctx, seed = self.ctx, self.ctx.credentials.seed()
        for clearing in clearings:
            remove_services(ctx, self.cluster, self.managers, clearing.plan)
        with self.managers() as api:
            services = [service for service in api.services() if service.name in untouched]
            failed = failed_updates(api, services)
        for service in services:
            name = service.name
            if name in failed or not is_as_recorded(service, self.digests.get(name, ""), seed):
                continue
            self._intact.add(name)
            if rebound(service, bound):  # this restarts no task
                await_runs_of(ctx, self.cluster, [service])
                update_service(ctx, self.managers, name, lambda current: rebound(current, bound))
        self.note_digests(read_services(self.managers, self._intact))
        if differing := sorted({*untouched} - self._intact):
            self.extensions.warn(f"{ctx.fleet.clusters[self.cluster].name}: {describe_left_alone(differing)}")


def await_running(
    ctx: Context,
    cluster: str,
    managers: Managers,
    services: Collection[str],
    company: Company,
    health: TaskHealth,
    unchanged: Collection[str] = (),
) -> dict[str, ServiceState]:
    """Wait until the services run, and return the problems of the others."""
    if not services:
        return {}
    ids = [service.id for service in read_services(managers, services)]
    failures = await_services(ctx, cluster, managers, ids, company, unchanged, health)
    removed = {*services} - {service.name for service in read_services(managers, services)}
    return failures | dict.fromkeys(removed, ServiceState(Phase.FAILS, REMOVED))


def any_starts(releases: Collection[Release]) -> bool:
    return any(release.is_starting for release in releases)


def read_services(managers: Managers, services: Collection[str]) -> list[Service]:
    with managers() as api:
        return services_named(api, services)
