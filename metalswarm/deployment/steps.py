"""The steps of :func:`metalswarm.deployment.deploy.deploy_stacks`, each for all Docker stacks of a cluster."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace

from metalswarm.context import Context
from metalswarm.deployment.changed import Bound, rebound, service_actions, with_bindings
from metalswarm.deployment.cleanup import make_way
from metalswarm.deployment.drift import digest_service, is_as_recorded
from metalswarm.deployment.images import resolve_rule
from metalswarm.deployment.manager import deploy_stack, forget_hand_image, update_service
from metalswarm.deployment.objects import Entry, id_of, name_of
from metalswarm.deployment.plan import StackPlan
from metalswarm.deployment.prefetch import images_before_deployment
from metalswarm.deployment.release import Release
from metalswarm.deployment.verify import REMOVED, await_rollbacks, await_running_job, failed_updates, wrong_versions
from metalswarm.swarm.record import open_record
from metalswarm.swarm.scheduled import await_runs_of
from metalswarm.swarm.service_state import Phase, ServiceState, is_job
from metalswarm.swarm.services import Managers, await_services

__all__ = ["Steps"]


@dataclass
class Steps:
    """The releases of one update. One that fails is left out of the later steps, and the others go on.

    :ivar before: the services before the update, as the API lists them.
    :ivar digests: of each service after its last release. The steps renew those of the services that they change.
    :ivar give_way, masks: see :func:`metalswarm.swarm.services.await_services`.
    """

    ctx: Context
    cluster: str
    managers: Managers
    releases: Sequence[Release]
    before: Sequence[Entry]
    digests: dict[str, str]
    give_way: Callable[[], bool]
    masks: Sequence[Callable[[str], str]]
    _intact: set[str] = field(default_factory=set)

    def fetch_images(self) -> None:
        """Supply the services that stop at once, and those whose jobs must not run for an image that is missing."""
        stacks = [release.part(release.waiting) for release in self.releases]
        after_jobs = {name for release in self.releases if len(release.stages) > 1 for name in release.waiting}
        images_before_deployment(self.ctx, self.cluster, self.managers, stacks, self.before, after_jobs)

    def await_earlier_updates(self) -> None:
        """Swarm remembers one earlier version. A deployment during an update would make the unproved one that."""
        await_rollbacks(self.ctx, self.managers, {name for release in self.releases for name in release.waiting})

    def await_earlier_jobs(self) -> None:
        """Wait for a migration that an interrupted update has left running. A deployment would cut it off."""
        awaited = {name for release in self.releases for stage in release.stages for name in stage.awaited}
        for entry in self.before:
            if is_job(entry) and name_of(entry) in awaited:
                await_running_job(self.ctx, self.managers, entry)

    def make_way(self, plan: StackPlan) -> None:
        late = {id_ for release in self.releases for id_ in release.removals}
        early = {id_: name for id_, name in plan.services.items() if id_ not in late}
        late_ports = {id_ for release in self.releases for id_ in release.ports}
        ports = {id_: given for id_, given in plan.ports.items() if id_ not in late_ports}
        make_way(self.ctx, self.cluster, self.managers, replace(plan, services=early, ports=ports))

    def bind_untouched(self, bound: Bound) -> list[str]:
        """Bind the services that are not deployed, which restarts none. Return those that differ from their record."""
        untouched = {name for release in self.releases for name in release.untouched}
        seed = self.ctx.credentials.seed()
        with self.managers() as api:
            entries = [entry for entry in api.services() if name_of(entry) in untouched]
            failed = failed_updates(api, entries)
        for entry in entries:
            name = name_of(entry)
            if name in failed or not is_as_recorded(entry, self.digests.get(name, ""), seed):
                continue
            self._intact.add(name)
            if rebound(entry, bound):
                await_runs_of(self.ctx, self.cluster, [entry])
                update_service(self.ctx, self.managers, name, lambda current: rebound(current, bound))
        self._note_digests(self._entries(self._intact))
        return sorted(untouched - self._intact)

    @property
    def has_stages(self) -> bool:
        return any(release.continues for release in self.releases)

    def begin_stages(self, bound: Bound) -> None:
        """Deploy the next stage of each release."""
        for position, release in enumerate(self.releases):
            may_get_networks = any(earlier.continues for earlier in self.releases[:position])
            if release.continues and not (may_get_networks and self._lacks_networks(release)):
                self._begin_stage(release, bound)

    def await_stages(self) -> None:
        """Wait for the jobs, or for the services that they need."""
        awaited = {name for release in self.releases if release.continues for name in release.awaited}
        self._await(awaited, "a stage of the deployment")

    def await_services(self) -> None:
        """Wait for what was deployed, and for the intact services of other stacks. Their jobs ended long ago."""
        old_jobs = {name_of(entry) for entry in self.before if is_job(entry)}
        self._await({*self._candidates(), *(self._intact - old_jobs)}, "the deployment")
        await_rollbacks(self.ctx, self.managers, {name for release in self.releases for name in release.failures})

    def compare_with_files(self) -> None:
        images = {name: str(service["image"]) for name, service in self._candidates().items()}
        failures = wrong_versions(self.ctx, self.managers, images)
        for release in self.releases:
            release.note_failures(failures)

    def succeeded(self) -> Iterator[tuple[str, dict[str, str]]]:
        """Yield each stack that has not failed, with the digests of its services."""
        for release in self.releases:
            if not release.has_failed:
                yield release.name, {name: self.digests.get(name, "") for name in release.services}

    def _candidates(self) -> Mapping[str, Entry]:
        """Return the settings of the deployed services whose release has not failed."""
        sound = (release for release in self.releases if not release.has_failed)
        return {name: release.services[name] for release in sound for name in release.deployed}

    def _lacks_networks(self, release: Release) -> bool:
        """Docker creates a network together with its first service, which may be in a later stage."""
        with self.managers() as api:
            return bool(release.external_networks - {name_of(network) for network in api.networks()})

    def _begin_stage(self, release: Release, bound: Bound) -> None:
        ctx, cluster = self.ctx, self.cluster
        stage = release.begin_stage()
        if not release.stages:
            make_way(ctx, cluster, self.managers, StackPlan(services=release.removals, ports=release.ports))
        if release.deployed and not stage.services:  # only jobs were restored
            return
        part = "" if stage.services == {*release.services} else f" ({', '.join(sorted(stage.services))})"
        ctx.run.progress(f"{cluster}: deploying stack {release.name}{part}")
        await_runs_of(ctx, cluster, [entry for entry in self.before if name_of(entry) in stage.services])
        for entry in self._entries(stage.services):
            forget_hand_image(ctx, self.managers, entry, str(release.services[name_of(entry)]["image"]))
        with open_record(ctx, cluster) as record:
            resolve = resolve_rule(release.stack, record.images())
        stack = with_bindings(release.part(stage.services), bound)
        release.refusal = deploy_stack(ctx, cluster, self.managers, stack, resolve)
        after, seed = self._entries(stage.services), ctx.credentials.seed()
        for action in service_actions(cluster, [stack], self.before, after, seed, self.digests):
            ctx.run.record(action)
        # Taken now, so that a change by hand during the wait does not become part of the record.
        self._note_digests(after)

    def _await(self, services: Collection[str], step: str) -> None:
        if not services:
            return
        ids = [id_of(entry) for entry in self._entries(services)]
        failures = await_services(self.ctx, self.cluster, self.managers, ids, self.give_way, step, self.masks)
        removed = {*services} - {name_of(entry) for entry in self._entries(services)}
        failures |= dict.fromkeys(removed, ServiceState(Phase.FAILS, REMOVED))
        for release in self.releases:
            release.note_failures(failures)

    def _note_digests(self, entries: Sequence[Entry]) -> None:
        seed = self.ctx.credentials.seed()
        self.digests |= {name_of(entry): digest_service(entry, seed) for entry in entries}

    def _entries(self, services: Collection[str]) -> list[Entry]:
        with self.managers() as api:
            return [entry for entry in api.services() if name_of(entry) in services]
