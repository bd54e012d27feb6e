"""The release of a cluster's Docker stacks: fetch the images, run the jobs, update the services, compare, record."""

import math
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path

from metalswarm.compose.deployment import Deployment, deployment_of
from metalswarm.compose.normal_form import has_docker, normalise_here, with_mtu
from metalswarm.compose.output_cache import OutputCache
from metalswarm.compose.prepare import Prepared, prepare_stacks
from metalswarm.compose.previews.changes import Plans
from metalswarm.consul.stack_tokens import revoke_unused
from metalswarm.context import Context
from metalswarm.deployment.builds.stock import find_missing, remove_old_images
from metalswarm.deployment.builds.supply import supply_images
from metalswarm.deployment.cleanup import finish_removals, read_contents, remove_services, remove_unused
from metalswarm.deployment.command import normalise_on
from metalswarm.deployment.consul import prepare_consul
from metalswarm.deployment.documents import Documents
from metalswarm.deployment.drift import CLOSED_PORT, FAILED_UPDATE, UNLISTED_TASK, digest_services
from metalswarm.deployment.failure import explain_failures
from metalswarm.deployment.ingress import closed_services
from metalswarm.deployment.manager import newest_manager, services_named
from metalswarm.deployment.minimum import recreated_with_minimum
from metalswarm.deployment.paused import diagnosed, version_of
from metalswarm.deployment.plan import StackPlan, plan_stacks
from metalswarm.deployment.record import Scope
from metalswarm.deployment.release import Release, plan_releases
from metalswarm.deployment.results import Results
from metalswarm.deployment.stack_steps import release_stacks
from metalswarm.deployment.steps import Extensions, Steps
from metalswarm.deployment.stopped import blames_version, retry_command
from metalswarm.deployment.turn import Turn
from metalswarm.deployment.verify import failed_updates
from metalswarm.errors import Cancelled, ClusterError, MetalError, PlanRefused
from metalswarm.model.node import Node
from metalswarm.model.service import Service
from metalswarm.model.service_state import Phase
from metalswarm.swarm.health.tasks import find_ailing
from metalswarm.swarm.managers import Managers, ReachableManagers, any_manager, open_manager
from metalswarm.swarm.network.mtu import detected_mtu
from metalswarm.swarm.stacks_values import read_values
from metalswarm.swarm.supervision.arrivals import await_cards
from metalswarm.swarm.tasks.jobs import stop_job

# Versions of the command from which it can print the normal form.
_CONFIG_VERSION = 23

_NEXT_LINE = "\n    "


def deploy_stacks(ctx: Context, cluster: str, root: Path, results: Results, extensions: Extensions) -> dict[str, str]:
    """Release the Docker stacks that the preview has named. One that waits or fails does not hold up the others.

    :param root: the project's folder.
    :returns: the digests of all services, for :func:`observe_services`.
    :raises PlanRefused: nothing was changed, with the reasons.
    :raises ClusterError: some releases have failed.
    """
    # 1. Plan.
    managers, prepared = any_manager(ctx, cluster), _read_previewed(ctx, cluster, root, results.digests)
    seed, scope = ctx.credentials.seed(), results.scope
    wanted = [deployment_of(source, prepared.written[source.name], seed) for source in prepared.sources]
    await_cards(ctx, cluster, managers)
    plan, services, nodes = _plan(ctx, cluster, wanted, scope)
    documents = Documents(prepared.sources, plan.stacks, services, nodes, scope.restarts, seed)
    plan = replace(plan, stacks=tuple(documents.complete(stack.name, {}) for stack in plan.stacks))
    releases = plan_releases(prepared, plan, scope, services, extensions.gate(ctx).watches)

    # 2. Release the stacks side by side. Each one gets its images, runs its jobs, then updates its services.
    supply = partial(supply_images, cluster=cluster, prepared=prepared, services=services, warn=extensions.warn)
    turn, with_consul = Turn(ctx, cluster, extensions.binding), ctx.fleet.clusters[cluster].stacks_with_consul
    tokens = {stack: partial(prepare_consul, stack=stack) for stack in with_consul}
    extensions = replace(extensions, before={**extensions.before, **tokens})
    steps = Steps(ctx, cluster, managers, releases, documents, services, scope, turn, supply, extensions)
    release_stacks(steps, plan)

    # 3. Record which stacks have succeeded, and which versions have failed.
    stopped = [release for release in releases if _stays_stopped(release, scope)]
    for release in stopped:
        results.note_failure(release.name, release.failed_services)
    for release in releases:
        results.note_failed_versions(dict(_failed_versions(release, scope)))
    released = _record_successes(steps, results)
    if error := _explain(steps, prepared, {release.name for release in stopped}):
        _stop_failed_jobs(managers, releases)  # only now, because the error quotes their output
        raise turn.as_reported(error)

    # 4. A change of one stack can break the routes of another.
    if problems := extensions.gate(ctx).review(services, {name for release in releases for name in release.deployed}):
        raise ClusterError(
            "; ".join(problem.text for problem in problems.values()),
            next_step="\n    ".join(problem.next_step() for problem in problems.values()),
        )

    # 5. Clean up only now: a service whose update has failed may go back to its old secret.
    remove_unused(ctx, cluster, managers, wanted)
    remove_old_images(ctx, cluster, services)
    if with_consul or scope.has_tokens:
        revoke_unused(ctx, cluster, with_consul)
    return released


def _stop_failed_jobs(managers: Managers, releases: Sequence[Release]) -> None:
    """Stop the failed jobs that Swarm would restart without end."""
    failed = {name for release in releases for name, state in release.failures.items() if state.phase is Phase.FAILS}
    if not failed:
        return
    with suppress(MetalError), managers() as api:  # no error, and no Ctrl-C, may hide why the release has failed
        for service in services_named(api, failed):
            if service.is_job and service.max_restarts == math.inf:
                stop_job(api, service)


def _stays_stopped(release: Release, scope: Scope) -> bool:
    """Files that have been released before stay the way back, also if they fail now."""
    is_at_fault = bool(release.unreachable) or blames_version(release.failures.values())
    return release.name in scope.stacks - scope.proved and is_at_fault


def _failed_versions(release: Release, scope: Scope) -> Iterator[tuple[str, str]]:
    if release.name in scope.stacks - scope.proved:
        own = (name for name, state in release.failures.items() if blames_version([state]))
        yield from ((name, version_of(release.services[name])) for name in own)


def _record_successes(steps: Steps, results: Results) -> dict[str, str]:
    """Return the digests of their services. A stack with a step of its own has succeeded only after that step."""
    released: dict[str, str] = {}
    after = steps.extensions.after
    for stack, own in sorted(steps.succeeded().items(), key=lambda result: result[0] in after):
        try:
            if stack in after:
                after[stack](steps.ctx, steps.cluster)
        except MetalError as error:
            steps.errors.append(error)
        else:
            results.note_success(stack, own)
            released |= own
    return released


def _explain(steps: Steps, prepared: Prepared, stopped: Collection[str]) -> MetalError | None:
    """Return the error of the update, or None.

    :param stopped: stacks whose versions have failed in this update.
    """
    releases, earlier = steps.releases, steps.scope.stopped
    errors = [*(release.error for release in releases if release.error), *steps.errors]
    if any(isinstance(error, Cancelled) for error in errors):
        return cancelled(releases, errors)
    for release in (release for release in releases if release.is_stopped):
        states = diagnosed(steps.ctx, steps.cluster, steps.managers, earlier[release.name])
        release.note_failures({name: state for name, state in states.items() if state.problem})
    if any(release.has_failed for release in releases):
        errors.insert(0, explain_failures(steps, prepared.sources))
    if not (errors or earlier):
        return None
    error = still_stopped(earlier, combined(errors) if errors else None) if earlier else combined(errors)
    if stacks := {*stopped, *earlier}:
        error.next_step += f".\n    If the cause is outside the files, remove it and run {retry_command(stacks)}"
    return error


def _read_previewed(ctx: Context, cluster: str, root: Path, digests: Mapping[str, str]) -> Prepared:
    prepared = read_stacks(ctx, cluster, root)
    prepared.refuse_harms()
    if prepared.digests(ctx.credentials.seed()) != dict(digests):
        raise PlanRefused(
            f"the files of the Docker stacks of {cluster} have changed during this run",
            next_step="run `pulumi up` again, and read its preview",
        )
    return prepared


def _plan(
    ctx: Context, cluster: str, wanted: Sequence[Deployment], scope: Scope
) -> tuple[StackPlan, Sequence[Service], Sequence[Node]]:
    """Return the plan, and the services and nodes that the swarm has."""
    with any_manager(ctx, cluster)() as api:
        contents = read_contents(api)
        if mtu := detected_mtu(api):
            # A network that has an MTU from the settings or from its file keeps it.
            wanted = [replace(stack, document=with_mtu(stack.document, mtu)) for stack in wanted]
        nodes = api.nodes()
        plan = plan_stacks(wanted, contents, ctx.fleet.owner, manager=api.host, deployed=scope.recorded)
    if refused := [*plan.refused, *recreated_with_minimum(plan)]:
        raise PlanRefused(
            f"the Docker stacks of {cluster} cannot be deployed:\n  "
            + "\n  ".join(finding.text for finding in refused),
            next_step="\n    ".join(finding.next_step() for finding in refused),
        )
    return plan, contents.services, nodes


def remove_stacks(ctx: Context, cluster: str, deployed: Collection[str] = ()) -> None:
    """Remove all Docker stacks that these settings have deployed. Volumes stay on the hosts.

    :param deployed: services of the last deployment.
    """
    managers = any_manager(ctx, cluster)
    with managers() as api:
        plan = plan_stacks((), read_contents(api), ctx.fleet.owner, manager=api.host, deployed=deployed)
    remove_services(ctx, cluster, managers, plan)
    finish_removals(ctx, cluster, managers, plan)
    remove_unused(ctx, cluster, managers, ())


@dataclass(frozen=True)
class ObservedServices:
    """The services of a swarm at a refresh.

    :ivar digests: of the settings of each service in the given Docker stacks, by its name.
    :ivar own: the services that this Pulumi stack has created, in any Docker stack.
    """

    digests: dict[str, str]
    own: set[str]


def observe_services(ctx: Context, cluster: str, stacks: Collection[str]) -> ObservedServices:
    """Read the services from a manager.

    :raises ClusterError: no manager answers.
    """
    with open_manager(ctx, cluster) as (api, _):
        services = api.services()
        in_stacks = [service for service in services if service.stack in stacks]
        ailing = find_ailing(ctx, api, api.service_tasks([service.id for service in in_stacks]))
        faults = {one.name: UNLISTED_TASK for one in ailing if one.needs_restart and not one.obstacle}
        faults |= dict.fromkeys(closed_services(ctx, cluster, api, in_stacks), CLOSED_PORT)
        faults |= dict.fromkeys(failed_updates(api, services), FAILED_UPDATE)
    digests = digest_services(services, stacks, ctx.credentials.seed())
    return ObservedServices(
        digests={name: digest + faults.get(name, "") for name, digest in digests.items()},
        own={service.name for service in services if service.owner == ctx.fleet.owner},
    )


def hosts_without_images(ctx: Context, cluster: str) -> list[str]:
    """Return the hosts that lack the built image of a service."""
    with open_manager(ctx, cluster) as (api, _):
        return sorted({host for hosts in find_missing(ctx, cluster, api).values() for host in hosts})


def check_stacks(ctx: Context, clusters: Collection[str], root: Path) -> dict[str, Plans]:
    """Check the Compose files with the `docker` command of a manager, if this machine has none.

    Called before any host is changed. A cluster without a manager that answers checks its files later.

    :param clusters: ids of clusters that exist.
    :returns: the plans of the clusters that it has checked.
    :raises SettingsError: with every problem found.
    """
    plans = {}
    for cluster in () if has_docker() else clusters:
        spec = ctx.fleet.clusters.get(cluster)
        if spec is None or not spec.has_stacks:
            continue
        with ReachableManagers(ctx, cluster).open(None) as found:
            is_there = found is not None
        if is_there:
            read_stacks(ctx, cluster, root).refuse_harms()
            plans[cluster] = read_plans(ctx, cluster, root)
    return plans


def read_plans(ctx: Context, cluster: str, root: Path) -> Plans:
    """Return the plans with their services, also on a machine without the `docker` command."""
    return read_stacks(ctx, cluster, root).plan(ctx.credentials.seed())


class _ReadStacks(dict[tuple[str, Path], Prepared]):
    """The Docker stacks of this run, by cluster and project directory."""


def read_stacks(ctx: Context, cluster: str, root: Path) -> Prepared:
    """Read and check the files once in a run, so that volumes are moved for the same files that are deployed."""
    known = ctx.shared(_ReadStacks)
    return known.get((cluster, root)) or known.setdefault((cluster, root), _prepare(ctx, cluster, root))


def _prepare(ctx: Context, cluster: str, root: Path) -> Prepared:
    values = read_values(ctx.fleet.clusters[cluster], ctx.credentials)
    outputs = OutputCache(ctx.credentials.seed())
    prepare = partial(prepare_stacks, ctx.fleet, cluster, root, values, outputs=outputs)
    if has_docker():
        return prepare(normalise=partial(normalise_here, outputs=outputs))
    manager = newest_manager(ctx, cluster, any_manager(ctx, cluster))
    if manager.major < _CONFIG_VERSION:
        raise ClusterError(
            f"neither this machine nor a manager of {cluster} has a `docker` command that checks Compose files",
            seen=f"Docker {manager.version} on {manager.host}",
            next_step=f"install Docker's command line on this machine, version {_CONFIG_VERSION} or newer. It needs no "
            "engine",
        )
    return prepare(normalise=normalise_on(manager.ssh))


def combined(errors: Sequence[MetalError]) -> MetalError:
    """Return the only error, or one error with the texts of all of them."""
    distinct = [*{str(error): error for error in errors}.values()]
    if len(distinct) == 1:
        return distinct[0]
    details = [line for error in distinct for line in (_headline(error), *error.tried, error.seen) if line]
    cures = dict.fromkeys(error.next_step for error in distinct if error.next_step)
    return ClusterError(
        f"the deployment has failed in {len(distinct)} ways",
        seen=_NEXT_LINE.join(details),
        next_step=f".{_NEXT_LINE}".join(cures),
    )


def still_stopped(stacks: Mapping[str, Sequence[str]], error: MetalError | None) -> MetalError:
    """Return the error of an update that has left stacks alone.

    :param stacks: with the services that have failed in their last release.
    :param error: all other failures, and what Swarm still knows about those services.
    """
    names = sorted(stacks)
    what = "; ".join(
        f"stack {name} was not deployed, because {', '.join(stacks[name])} has failed with these files"
        for name in names
    )
    revert = f"revert the edit of stack {', '.join(names)} and run `pulumi up`"
    if error is None:
        return ClusterError(what, next_step=f"correct {', '.join(stacks[names[0]])}; or {revert}")
    seen = _NEXT_LINE.join(filter(None, (_headline(error), *error.tried, error.seen)))
    return ClusterError(
        what, seen=seen, next_step=f".{_NEXT_LINE}".join(filter(None, (error.next_step, f"To go back, {revert}")))
    )


def cancelled(releases: Sequence[Release], errors: Sequence[MetalError]) -> Cancelled:
    """Return the error of a cancelled update, with what had failed before. No host can be asked any more."""
    failures = [f"stack {release.name}: {release.reason}" for release in releases if release.has_failed]
    failures += dict.fromkeys(error.brief for error in errors if not isinstance(error, Cancelled))
    interrupted = [release.name for release in releases if isinstance(release.error, Cancelled)]
    what = f"cancelled during the release of {', '.join(interrupted)}" if interrupted else "cancelled while waiting"
    if not failures:
        return Cancelled(what, next_step="run the same command again; it resumes")
    return Cancelled(
        f"{what}, after a failure",
        seen=_NEXT_LINE.join(failures),
        next_step="correct what has failed, then run the same command again; it resumes",
    )


def _headline(error: MetalError) -> str:
    return f"{error.host}: {error.what}" if error.host else error.what
