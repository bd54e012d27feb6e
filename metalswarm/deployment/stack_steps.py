"""The steps of :func:`metalswarm.deployment.deploy.deploy_stacks`. Each Docker stack takes them in its own thread."""

from collections.abc import Callable, Collection, Sequence
from contextlib import closing
from dataclasses import replace
from functools import cache, partial

from metalswarm.compose.services.stages import Stage
from metalswarm.compose.syntax.names import HTTPS
from metalswarm.deployment.changed import Bound, service_actions, with_bindings
from metalswarm.deployment.cleanup import finish_removals, read_contents, remove_services
from metalswarm.deployment.dependencies import Clearing, awaited_stack, neighbours_of, plan_clearings
from metalswarm.deployment.drift import digest_service
from metalswarm.deployment.gate import UNPROVED
from metalswarm.deployment.image_volumes import ask_images
from metalswarm.deployment.images import resolve_rule
from metalswarm.deployment.ingress import open_ports
from metalswarm.deployment.jobs import with_jobs_as_services
from metalswarm.deployment.manager import deploy_stack, forget_hand_image, renew_job
from metalswarm.deployment.minimum import ReleaseGuard
from metalswarm.deployment.paused import await_recovery, find_paused, has_version, version_of
from metalswarm.deployment.plan import StackPlan, external_objects
from metalswarm.deployment.prefetch import images_before_deployment
from metalswarm.deployment.relabelling import await_labels
from metalswarm.deployment.release import Progress, Release
from metalswarm.deployment.solo import soloists
from metalswarm.deployment.steps import Steps, any_starts, await_running, read_services
from metalswarm.deployment.threads import side_by_side
from metalswarm.deployment.verify import await_rollbacks, await_running_job, wrong_versions
from metalswarm.errors import ClusterError, MetalError
from metalswarm.locks import timeout
from metalswarm.model.service import Service
from metalswarm.model.service_state import KNOWN_TO_FAIL, Phase, ServiceState
from metalswarm.swarm.managers import any_manager
from metalswarm.swarm.record import open_record
from metalswarm.swarm.supervision.scheduled import await_runs_of, holding_runs
from metalswarm.swarm.supervision.services import Company
from metalswarm.wait import Pending, wait_until


def release_stacks(steps: Steps, plan: StackPlan) -> None:
    """Take all stacks to the end of their releases. The errors are in the releases and in `steps.errors`."""
    steps.digests.update(steps.scope.recorded)
    remove_services(steps.ctx, steps.cluster, steps.managers, StackPlan(kept=plan.kept))
    clearings = plan_clearings(plan, steps.releases, steps.before)
    by_stack = {release.name: clearing for clearing in clearings for release in clearing.releases}
    active = [release for release in steps.releases if release.stages]
    rest = [part for part in clearings if not any(user.stages or user.is_stopped for user in part.releases)]
    jobs = [_StackSteps(steps, release, by_stack.get(release.name)).run for release in active]
    untouched = {name for release in steps.releases for name in release.untouched}
    side_by_side([*jobs, partial(steps.check_untouched, active, rest, untouched)])


class _StackSteps:
    """The release of one Docker stack. Its progress lines begin with its name."""

    def __init__(self, steps: Steps, release: Release, clearing: Clearing | None) -> None:
        self._steps, self._release, self._clearing, self._cluster = steps, release, clearing, steps.cluster
        self._ctx = steps.ctx.with_run(replace(steps.ctx.run, progress=self._tell))
        self._managers = any_manager(self._ctx, steps.cluster)
        self._gate = steps.extensions.gate(self._ctx)
        self._resolve_rule = cache(self._read_resolve_rule)
        self._bound: Bound | None = None
        self._unchanged: set[str] = set()
        self._last_stage = release.stages[-1].services
        self._late_removals = StackPlan(services=release.removals, ports=release.ports)
        self._removed = StackPlan()
        neighbours = neighbours_of(release, steps.releases)
        self._company = Company(partial(steps.turn.give_way, release.name), partial(any_starts, neighbours))
        release.company = self._company

    def run(self) -> None:
        release = self._release
        try:
            self._prepare()
            self._make_way()
            with closing(self._gate):
                while release.continues:
                    self._run_stage()
                self._verify()
                self._confirm()
            release.progress = Progress.COMPLETE
        except MetalError as error:
            release.error = error
            release.note_failures(self._company.given_up)
        finally:
            release.is_over = True
            self._steps.floor.leave(release.name)
            self._steps.turn.leave(release.name)
        self._tell("released" if release.has_succeeded else f"failed: {release.reason}")

    def _prepare(self) -> None:
        """Do the slow things that change no service, while the old version serves."""
        steps, release, ctx = self._steps, self._release, self._ctx
        steps.supply(ctx, release.name)
        names = ask_images(ctx, self._cluster, self._managers, release.stack, release.waiting, steps.before)
        if any(names.values()):
            release.stack = steps.documents.complete(release.name, names)
            steps.turn.note_new_volumes()
        after_jobs = release.waiting if len(release.stages) > 1 else ()
        stack = release.part(release.waiting)
        images_before_deployment(ctx, self._cluster, self._managers, stack, steps.before, after_jobs)
        # Swarm remembers one earlier version. A deployment during an update would make the unproved one that.
        await_rollbacks(ctx, self._managers, release.waiting)
        # A deployment would cut off a migration that an interrupted update has left running.
        awaited = {name for stage in release.stages for name in stage.awaited}
        for service in steps.before:
            if service.is_job and service.name in awaited:
                await_running_job(ctx, self._managers, service)
        if release.name in steps.extensions.before:
            steps.extensions.before[release.name](ctx, self._cluster)
        await_labels(ctx, self._cluster, self._managers, release, steps.before)
        release.progress = Progress.PREPARED

    def _make_way(self) -> None:
        """Remove the services, networks and ports that go, when all stacks that this concerns are ready."""
        if (clearing := self._clearing) is None:
            return

        def unready() -> str:
            for other in clearing.releases:
                if other.is_stopped or (other.is_unprepared and other.is_over):
                    raise ClusterError(
                        f"stack {self._release.name} was not deployed, because stack {other.name} is not released, "
                        "and a port, network or service passes between them"
                    )
            others = [other.name for other in clearing.releases if other.is_unprepared]
            return f"stack {others[0]} (a port, network or service changes hands)" if others else ""

        def clear(bound: Bound) -> None:
            if not clearing.remover:
                clearing.remover = self._release.name
                remove_services(self._ctx, self._cluster, self._managers, clearing.plan)

        def unfinished() -> str:
            (remover,) = (other for other in clearing.releases if other.name == clearing.remover)
            if remover.is_over and not clearing.is_done:
                raise remover.error or ClusterError(f"stack {remover.name} has not made way")
            return "" if clearing.is_done else f"stack {remover.name} (a port, network or service changes hands)"

        self._await_stacks(unready)
        self._steps.turn.deploy(self._ctx, self._release.name, clear)
        if clearing.remover == self._release.name:  # other stacks can be deployed while the tasks stop
            finish_removals(self._ctx, self._cluster, self._managers, clearing.plan)
            clearing.is_done = True
        self._await_stacks(unfinished)

    def _run_stage(self) -> None:
        """Deploy the next stage, and wait for the jobs or services that the stage after it needs."""
        release = self._release
        self._await_stacks(self._awaited_stack)
        self._take_floor(alone=False)
        if not self._passes_guards():
            return
        stage, solo = release.stages[0], soloists(release, self._steps.before, self._steps.scope.restarts)
        self._take_floor(alone=bool(solo))
        scheduled = [service for service in self._steps.before if service.name in stage.services]
        # The stage takes another turn if a run has begun meanwhile, or if it had to remove services first.
        while release.stages and release.stages[0] is stage:
            cuts_runs = not await_runs_of(self._ctx, self._cluster, scheduled)
            self._steps.turn.deploy(self._ctx, release.name, partial(self._deploy, stage, scheduled, cuts_runs))
            removed, self._removed = self._removed, StackPlan()
            finish_removals(self._ctx, self._cluster, self._managers, removed)
        if release.continues:
            self._await(stage.awaited | solo, self._unchanged)

    def _take_floor(self, *, alone: bool) -> None:
        """Take the floor until the next stage, or until this stack ends or waits for another."""
        steps, name = self._steps, self._release.name

        def obstacle() -> str:
            if (other := steps.floor.take(name, alone=alone)) and self._release.deployed:
                steps.turn.give_way(name)  # the other stack may wait for a host that needs the turn
            return other

        self._await_stacks(obstacle)

    def _passes_guards(self) -> bool:
        """Return True when the next stage may be deployed. A guard may put some of its services off to a later one."""
        release = self._release
        self._guard_paused_updates()
        self._guard_failed_versions()
        if not release.has_failed:
            self._admit(release.stages[0])
        if release.has_failed:
            return False
        self._guard_of(release.stages[0]).await_catch_up()
        return True

    def _guard_of(self, stage: Stage) -> ReleaseGuard:
        return ReleaseGuard(
            self._ctx, self._cluster, self._managers, self._release.part(stage.services), self._steps.scope
        )

    def _guard_paused_updates(self) -> None:
        """Resume an update to the same version only if its new task works. The other services may be the cure."""
        release, scope = self._release, self._steps.scope
        if release.name in scope.retried or release.name not in scope.stacks:
            return
        services = release.stages[0].services
        if not services & {service.name for service in self._steps.before}:
            return
        paused = frozenset(find_paused(self._managers, {name: release.services[name] for name in services}))
        if paused and paused == services:
            release.note_failures(await_recovery(self._ctx, self._cluster, self._managers, paused))
        elif paused:
            release.put_off(paused)

    def _guard_failed_versions(self) -> None:
        """Stop no working task for a version that Swarm has rolled back, whatever else has changed in the stack."""
        release, failed = self._release, self._steps.scope.failed
        services = release.stages[0].services
        known = frozenset(
            name
            for service in self._steps.before
            if (name := service.name) in services and failed.get(name) == version_of(release.services[name])
            if not (
                service.is_job or release.declared(name).starts_first or has_version(service, release.services[name])
            )
        )
        if known and known == services:
            release.note_failures(dict.fromkeys(known, ServiceState(Phase.FAILS, "not deployed", KNOWN_TO_FAIL)))
        elif known:
            release.put_off(known)

    def _admit(self, stage: Stage) -> None:
        """Let the gate try the new versions. That may take minutes, so other stacks can change services meanwhile."""
        release = self._release
        stack = release.part(stage.services)
        if not self._gate.watches(stack):
            return
        running = stage.services & {service.name for service in self._steps.before}
        # A trial needs the bindings of its volumes, and the turn, so that no drain ends its task.
        if self._bound is None and self._gate.watches(release.part(running)):
            self._steps.turn.deploy(self._ctx, release.name, self._note_bindings)
        problems = self._gate.admit(with_bindings(stack, self._bound or {}), self._resolve_rule())
        unproved = frozenset(name for name, problem in problems.items() if problem.code == UNPROVED)
        # The old version may need a service that would be removed along with the others.
        may_wait = unproved < stage.services and not (self._late_removals.services or self._late_removals.ports)
        if unproved and unproved == problems.keys() and may_wait:
            self._tell(f"trying {', '.join(sorted(unproved))} again when the other services run")
            release.put_off(unproved)
        else:
            release.unreachable = problems

    def _note_bindings(self, bound: Bound) -> None:
        self._bound = bound

    def _read_resolve_rule(self) -> str:
        with open_record(self._ctx, self._cluster) as record:
            return resolve_rule(self._release.stack, record.images())

    def _awaited_stack(self) -> str:
        releases = self._steps.releases
        earlier = releases[: [release.name for release in releases].index(self._release.name)]
        going_on = [release for release in earlier if release.continues]
        if not going_on or (self._release.deployed and not any(external_objects(self._release.stack))):
            return ""
        with self._managers() as api:
            return awaited_stack(self._release, going_on, read_contents(api))

    def _deploy(self, stage: Stage, scheduled: Sequence[Service], cuts_runs: bool, bound: Bound) -> None:
        release = self._release
        self._note_bindings(bound)
        with holding_runs(self._ctx, self._cluster, scheduled) as is_idle:
            if not (is_idle or cuts_runs):
                return
            self._guard_of(stage).check()
            if release.waiting <= self._last_stage and (self._late_removals.services or self._late_removals.ports):
                remove_services(self._ctx, self._cluster, self._managers, self._late_removals)
                self._removed, self._late_removals = self._late_removals, StackPlan()
                return
            if stage.services or not release.deployed:  # else only jobs were restored
                self._deploy_services(stage.services, bound)
            release.begin_stage()

    def _deploy_services(self, services: Collection[str], bound: Bound) -> None:
        steps, release, ctx, cluster = self._steps, self._release, self._ctx, self._cluster
        self._tell(f"deploying {', '.join(sorted(services))}")
        for service in read_services(self._managers, services):
            if service.is_job:
                renew_job(ctx, self._managers, service)
            forget_hand_image(ctx, self._managers, service, str(release.services[service.name]["image"]))
        stack = with_bindings(release.part(services), bound)
        stack = replace(stack, document=with_jobs_as_services(stack.document))
        release.refusal = deploy_stack(ctx, cluster, self._managers, stack, self._resolve_rule())
        after, seed = read_services(self._managers, services), ctx.credentials.seed()
        for action in service_actions(cluster, stack.name, steps.before, after, seed, steps.digests):
            ctx.run.record(action)
        # Taken now, so that a change by hand during the wait does not become part of the record.
        steps.note_digests(after)
        for service in steps.before:
            name = service.name
            is_proved = name in services and steps.scope.recorded.get(name) == steps.digests.get(name)
            if is_proved and digest_service(service, seed) == steps.digests.get(name):
                self._unchanged.add(name)

    def _verify(self) -> None:
        """Wait for the deployed services, and compare what runs with the files."""
        release = self._release
        if not release.has_failed:
            self._await(release.deployed)
        await_rollbacks(self._ctx, self._managers, {*release.failures})
        if not release.has_failed:
            images = {name: str(release.services[name]["image"]) for name in release.deployed}
            release.note_failures(wrong_versions(self._ctx, self._managers, images))
        self._open_ports()  # also after a failure, because a rollback changes the ports too

    def _open_ports(self) -> None:
        steps, release = self._steps, self._release
        named = release.deployed if release.name in steps.scope.unfinished else steps.scope.repairs
        closed = open_ports(
            self._ctx, self._cluster, self._managers, release.deployed, steps.before, named, steps.extensions.warn
        )
        release.note_failures({name: state for name, state in closed.items() if name not in release.failures})

    def _confirm(self) -> None:
        """Ask the proxies, after this update has started or restarted them. Also undo bad routes after a failure."""
        steps, release = self._steps, self._release
        sound = self._accepted() - release.failures.keys()
        watched = {name for name in sound if self._gate.watches(release.part([name]))}
        if not watched:
            return
        if release.has_failed:  # the wait for these services was skipped or cut short
            self._await(watched)
        proxies = [other for other in steps.releases if other.name == HTTPS and (other.stages or other.deployed)]
        if any(not other.is_over for other in proxies):
            steps.turn.leave(release.name)  # the proxies may wait for a host that needs the turn
            self._await_stacks(lambda: "" if all(other.is_over for other in proxies) else f"stack {HTTPS}")
        problems = self._gate.confirm(release.stack, sound - release.failures.keys(), steps.before)
        release.unreachable |= problems
        if problems:  # a rollback may have changed the ports again
            self._open_ports()

    def _accepted(self) -> frozenset[str]:
        """Return the deployed services. Docker stops at the service that it refuses, and keeps its earlier changes."""
        release = self._release
        if not release.refusal:
            return release.deployed
        before = {service.name: service.spec for service in self._steps.before}
        services = read_services(self._managers, release.deployed)
        return frozenset(service.name for service in services if service.spec != before.get(service.name))

    def _await(self, services: Collection[str], unchanged: Collection[str] = ()) -> None:
        health = self._steps.health(self._ctx, self._unchanged)
        self._release.note_failures(
            await_running(self._ctx, self._cluster, self._managers, services, self._company, health, unchanged)
        )

    def _await_stacks(self, obstacle: Callable[[], str]) -> None:
        """Wait while `obstacle` names a stack. Each step of that stack has a deadline of its own."""
        ctx = self._ctx

        def is_free() -> bool | Pending:
            if not (stack := obstacle()):
                return True
            self._steps.floor.leave(self._release.name)
            return Pending.awaiting(stack)

        wait_until(
            "it needs no other stack",
            is_free,
            deadline=ctx.run.deadline(timeout(ctx, self._cluster) + 2 * ctx.fleet.deadlines.job),
            next_step="run `pulumi up` again, which continues",
        )

    def _tell(self, line: str) -> None:
        self._steps.ctx.run.progress(f"stack {self._release.name}: {line.removeprefix(f'{self._cluster}: ')}")
