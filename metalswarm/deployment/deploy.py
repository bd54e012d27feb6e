"""Docker stacks of a cluster: deployed by Docker's own command on a manager, until all of their tasks run."""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping, Sequence
from contextlib import AbstractContextManager
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from metalswarm.actions import Action, Verb
from metalswarm.advice import on_host
from metalswarm.compose.deployment import Deployment, deployment_of
from metalswarm.compose.normal_form import has_docker, normalise_here
from metalswarm.compose.prepare import Prepared, prepare_stacks
from metalswarm.context import Context
from metalswarm.deployment.changed import Bound, LastDeployment, service_actions, stacks_to_deploy
from metalswarm.deployment.command import deploy_on, normalise_on
from metalswarm.deployment.drift import digest_services
from metalswarm.deployment.images import needed_registries, resolve_rule
from metalswarm.deployment.objects import Entry
from metalswarm.deployment.plan import (
    Contents,
    StackPlan,
    find_leftovers,
    newest_managers,
    plan_stacks,
)
from metalswarm.deployment.prefetch import images_before_deployment
from metalswarm.deployment.values import read_values
from metalswarm.docker.api import DockerApi, EngineRefused, EngineSilent, EngineUnready
from metalswarm.errors import ClusterError, HostError, PlanRefused
from metalswarm.ssh.session import Ssh
from metalswarm.swarm.advice import SwarmServices, advise, read_swarm
from metalswarm.swarm.listing import read_candidates
from metalswarm.swarm.managers import ReachableManagers, open_manager
from metalswarm.swarm.record import open_record
from metalswarm.swarm.service_state import Phase, ServiceState, examine_service
from metalswarm.swarm.services import Managers, any_manager, await_ended, await_services, group_tasks
from metalswarm.swarm.spec import NAMESPACE, OWNER_LABEL
from metalswarm.wait import Pending, wait_until

__all__ = ["Step", "check_stacks", "deploy_stacks", "observe_services", "own_services", "read_stacks", "remove_stacks"]

Step = Callable[[Context, str], None]
"""Called with the cluster's id."""

_PASSING = (EngineSilent, EngineUnready)
_CONNECT_SECONDS = 8.0
# Time in which the tasks of an update leave a network.
_FREE_SECONDS = 30.0
# Versions of the command from which it can print the normal form.
_CONFIG_VERSION = 23
# Answers of managers that elect a leader, or that change the same service at the same time.
_PASSING_SIGNS = ("out of sequence", "does not have a leader", "Unavailable", "DeadlineExceeded", "connection refused")
_IN_USE = ("in use", "active endpoints")


def check_stacks(ctx: Context, clusters: Collection[str], root: Path) -> None:
    """Check the Compose files with the `docker` command of a manager, if this machine has none.

    Called before any host is changed. A cluster without a manager that answers checks its files later.

    :param clusters: ids of clusters that exist.
    :raises SettingsError: with every problem found.
    """
    if has_docker():
        return
    for cluster in clusters:
        spec = ctx.fleet.clusters.get(cluster)
        if spec is None or not spec.has_stacks:
            continue
        with ReachableManagers(ctx, cluster).open(None) as found:
            is_there = found is not None
        if is_there:
            read_stacks(ctx, cluster, root)


def deploy_stacks(
    ctx: Context,
    cluster: str,
    digests: Mapping[str, str],
    *,
    root: Path,
    last: LastDeployment,
    binding: Callable[[], AbstractContextManager[Bound]],
    before: Mapping[str, Step] | None = None,
    after: Mapping[str, Step] | None = None,
) -> dict[str, str]:
    """Bring all Docker stacks of a cluster to what the settings say, and wait until their tasks run.

    :param digests: of the stacks, as the preview has seen them.
    :param root: the project's folder.
    :param binding: brings the volumes to their hosts, and keeps them there while the stacks are deployed.
    :param before, after: steps before the first change, and when all tasks of a stack run, by the stack's name.
    :returns: digests of the services for :func:`observe_services`.
    :raises PlanRefused: nothing was changed, with the reasons.
    :raises ClusterError: some services do not run, with the error of each.
    """
    managers, seed = any_manager(ctx, cluster), ctx.credentials.seed()
    prepared = read_stacks(ctx, cluster, root)
    if prepared.digests(seed) != dict(digests):
        raise PlanRefused(
            f"the files of the Docker stacks of {cluster} have changed during this run",
            next_step="run `pulumi up` again, and read its preview",
        )
    wanted = [deployment_of(source, prepared.normal[source.name], seed) for source in prepared.sources]
    with managers() as api:
        found = _contents(api)
        plan = plan_stacks(wanted, found, ctx.fleet.owner, manager=api.host, deployed=last.services)
    if plan.refused:
        raise PlanRefused(
            f"the Docker stacks of {cluster} cannot be deployed:\n  " + "\n  ".join(one.what for one in plan.refused),
            next_step="\n    ".join(one.next_step for one in plan.refused),
        )
    images_before_deployment(ctx, cluster, managers, wanted, found.services)
    names = [stack.name for stack in wanted]
    for stack, prepare in (before or {}).items():
        if stack in names:
            prepare(ctx, cluster)
    with binding() as bound:
        _make_way(ctx, cluster, managers, plan)
        with managers() as api:
            changed = list(stacks_to_deploy(plan.stacks, bound, last, _without_failed(api), seed))
        refused = _deploy(ctx, cluster, managers, changed)
        if changed:
            with managers() as api:
                for action in service_actions(cluster, changed, found.services, api.services(), seed, last.services):
                    ctx.run.record(action)
    failed = await_services(ctx, cluster, managers, _services_of(managers, names))
    for stack, follow in (after or {}).items():
        if stack in names and stack not in refused and not any(name.startswith(f"{stack}_") for name in failed):
            follow(ctx, cluster)
    if refused or failed:
        with managers() as api:
            raise _failure(_name(ctx, cluster), refused, failed, read_swarm(api, ctx.fleet, cluster))
    # A service whose update has failed may go back to its old secret.
    _clean(ctx, cluster, managers, wanted)
    with managers() as api:
        return digest_services(api.services(), names, seed)


def remove_stacks(ctx: Context, cluster: str, deployed: Collection[str] = ()) -> None:
    """Remove all Docker stacks that these settings have deployed. Volumes stay on the hosts.

    :param deployed: services of the last deployment.
    """
    managers = any_manager(ctx, cluster)
    with managers() as api:
        plan = plan_stacks((), _contents(api), ctx.fleet.owner, manager=api.host, deployed=deployed)
    _make_way(ctx, cluster, managers, plan)
    _clean(ctx, cluster, managers, ())


def observe_services(ctx: Context, cluster: str, stacks: Collection[str]) -> dict[str, str]:
    """Return a digest of the settings of each service, by its name.

    :raises ClusterError: no manager answers.
    """
    with open_manager(ctx, cluster) as (api, _):
        return digest_services(api.services(), stacks, ctx.credentials.seed())


def own_services(ctx: Context, cluster: str) -> set[str]:
    """Return the services that this Pulumi stack has created, in any Docker stack."""
    with open_manager(ctx, cluster) as (api, _):
        specs = [service["Spec"] for service in api.services()]
    return {str(spec["Name"]) for spec in specs if (spec.get("Labels") or {}).get(OWNER_LABEL) == ctx.fleet.owner}


def _name(ctx: Context, cluster: str) -> str:
    """Return the name of a cluster, which is also that of its Docker context."""
    spec = ctx.fleet.clusters.get(cluster)
    return spec.name if spec else cluster


def read_stacks(ctx: Context, cluster: str, root: Path) -> Prepared:
    """Read and check the files, as the program has done before this run."""
    values = read_values(ctx.fleet.clusters[cluster], ctx.credentials)
    last_plans = partial(ctx.last_plans, cluster)
    if has_docker():
        return prepare_stacks(ctx.fleet, cluster, root, values, normalise=normalise_here, last_plans=last_plans)
    manager = _newest(ctx, cluster, any_manager(ctx, cluster))
    if manager.major < _CONFIG_VERSION:
        raise ClusterError(
            f"neither this machine nor a manager of {cluster} has a `docker` command that checks Compose files",
            seen=f"Docker {manager.version} on {manager.host}",
            next_step=f"install Docker's command line on this machine, version {_CONFIG_VERSION} or newer. It needs no "
            "engine",
        )
    return prepare_stacks(ctx.fleet, cluster, root, values, normalise=normalise_on(manager.ssh), last_plans=last_plans)


@dataclass(frozen=True)
class _Manager:
    host: str
    version: str
    ssh: Ssh

    @property
    def major(self) -> int:
        return int(self.version.partition(".")[0])


def _newest(ctx: Context, cluster: str, managers: Managers) -> _Manager:
    """Connect to the manager with the newest engine, because its command knows most keys.

    :raises ClusterError: no manager answers by SSH.
    """
    with managers() as api:
        ranked = newest_managers(api.nodes())
    failures = []
    for host, version in ranked:
        facts = ctx.fleet.facts(host)
        if facts is None or facts.hold:
            continue
        try:
            deadline = ctx.run.deadline(_CONNECT_SECONDS).look(_CONNECT_SECONDS)
            return _Manager(host, version, ctx.ssh.connect(ctx.access(host), deadline=deadline))
        except HostError as error:
            failures.append(f"{host}: {error.seen or error.what}")
    raise EngineSilent(f"no manager of {cluster} answers by SSH", seen="; ".join(failures))


def _contents(api: DockerApi) -> Contents:
    return Contents(api.services(), api.networks(), api.secrets(), api.configs())


def _without_failed(api: DockerApi) -> list[Entry]:
    """Return the services, except failed jobs and updates, which only another deployment repeats."""
    entries, nodes = api.services(), read_candidates(api)
    tasks = group_tasks(api, [entry["ID"] for entry in entries])
    return [one for one in entries if examine_service(one, tasks.get(one["ID"], ()), nodes).phase is not Phase.FAILS]


def _services_of(managers: Managers, stacks: Collection[str]) -> list[str]:
    with managers() as api:
        return [
            str(entry["ID"]) for entry in api.services() if (entry["Spec"].get("Labels") or {}).get(NAMESPACE) in stacks
        ]


def _make_way(ctx: Context, cluster: str, managers: Managers, plan: StackPlan) -> None:
    """Remove what goes, before anything new needs its ports, names or subnets."""
    for name in plan.kept:
        ctx.run.progress(f"{cluster}: warning: service {name} is kept, because this Pulumi stack did not create it")
    for id_, name in plan.services.items():
        ctx.run.progress(f"{cluster}: removing service {name}")
        ctx.run.record(Action(Verb.REMOVE_SERVICE, cluster, name))
        with managers() as api:
            api.service_remove(id_)
    if plan.services:
        await_ended(ctx, managers, plan.services)
    for id_, name in plan.networks.items():
        ctx.run.progress(f"{cluster}: removing network {name}")
        _remove(ctx, cluster, managers, "networks", id_, name, seconds=ctx.fleet.deadlines.drain)
    for id_, ports in plan.ports.items():
        _release(ctx, managers, id_, ports)


def _remove(ctx: Context, cluster: str, managers: Managers, kind: str, id_: str, name: str, *, seconds: float) -> None:
    """Remove an object as soon as the last task has left it."""

    asked = ""

    def probe() -> bool | Pending:
        nonlocal asked
        try:
            with managers() as api:
                asked = api.host
                api.remove(kind, id_)
        except EngineRefused as error:
            if any(sign in (error.seen or "") for sign in _IN_USE):
                return Pending(error.seen or "")
            raise
        return True

    one = kind.removesuffix("s")
    show = f"docker network inspect --verbose {name}" if kind == "networks" else "docker service ls"
    wait_until(
        f"{one} {name} is free",
        probe,
        deadline=ctx.run.deadline(seconds),
        fail=lambda late, seen: ClusterError(
            late, seen=seen, next_step=f"remove what uses the {one}. {on_host(asked, show)} shows it"
        ),
        passing=_PASSING,
    )


def _release(ctx: Context, managers: Managers, service: str, ports: Collection[tuple[int, str]]) -> None:
    """Take published ports from a service, because another one gets them."""

    def probe() -> bool | Pending:
        with managers() as api:
            if (entry := api.service(service)) is None:
                return True
            spec = entry["Spec"]
            kept = [
                port
                for port in spec["EndpointSpec"]["Ports"]
                if (port.get("PublishedPort"), port.get("Protocol", "tcp")) not in ports
            ]
            endpoint = {**spec["EndpointSpec"], "Ports": kept}
            try:
                api.service_update(service, int(entry["Version"]["Index"]), {**spec, "EndpointSpec": endpoint})
            except EngineRefused as error:
                if error.is_outdated:
                    return Pending("another change of the service is under way")
                raise
        return True

    wait_until(
        "a service gives up a port that another one gets",
        probe,
        deadline=ctx.run.deadline(ctx.fleet.deadlines.swarm),
        next_step="run `pulumi up` again, which continues",
        passing=_PASSING,
    )


def _deploy(ctx: Context, cluster: str, managers: Managers, stacks: Sequence[Deployment]) -> dict[str, str]:
    """Run `docker stack deploy` for each stack. Return the errors by stack; the others go on."""
    if not stacks:
        return {}
    with open_record(ctx, cluster) as record:
        pushed = record.images()
    failed: dict[str, str] = {}
    for stack in stacks:
        ctx.run.progress(f"{cluster}: deploying stack {stack.name}")
        if errors := _deploy_one(ctx, cluster, managers, stack, resolve_rule(stack, pushed)):
            failed[stack.name] = errors
    return failed


def _deploy_one(ctx: Context, cluster: str, managers: Managers, stack: Deployment, resolve: str) -> str:
    """Run `docker stack deploy`. Return its errors, or an empty string."""
    registries = ctx.fleet.registries
    logins = {name: ctx.credentials.registry(registries[name]) for name in needed_registries(stack, registries)}

    def probe() -> str | Pending:
        manager = _newest(ctx, cluster, managers)
        answer = deploy_on(manager.ssh, stack, engine=manager.version, resolve=resolve, logins=logins)
        if answer.status and any(sign in answer.errors for sign in _PASSING_SIGNS):
            return Pending(answer.errors)
        return (answer.errors or f"exit status {answer.status}") if answer.status else ""

    return wait_until(
        f"a manager of {cluster} accepts stack {stack.name}",
        probe,
        deadline=ctx.run.deadline(ctx.fleet.deadlines.swarm),
        next_step="run `metalswarm status`, which names the cause",
        passing=(*_PASSING, HostError),
    )


def _clean(ctx: Context, cluster: str, managers: Managers, wanted: Sequence[Deployment]) -> None:
    """Remove networks, secrets and configs that no service uses any more."""
    with managers() as api:
        left = find_leftovers(wanted, _contents(api), ctx.fleet.owner)
    for kind, objects in (("networks", left.networks), ("secrets", left.secrets), ("configs", left.configs)):
        for id_, name in objects.items():
            one = f"{kind.removesuffix('s')} {name}"
            ctx.run.progress(f"{cluster}: removing {one}")
            try:
                _remove(ctx, cluster, managers, kind, id_, name, seconds=_FREE_SECONDS)
            except ClusterError as error:
                ctx.run.progress(f"{cluster}: warning: {one} stays, because something still uses it ({error.seen})")


def _failure(
    cluster: str, refused: Mapping[str, str], failed: Mapping[str, ServiceState], seen: SwarmServices
) -> ClusterError:
    """Return one error with the cause for each stack and service."""
    lines = [f"stack {name}: {errors}" for name, errors in refused.items()]
    lines += [f"service {name}: {problem}" for name, problem in failed.items()]
    steps = [f"correct {seen.files.get(name, f'the files of {name}')}" for name in refused]
    steps += dict.fromkeys(advise(seen, name, state.cause) for name, state in failed.items())
    what = (
        f"{len(lines)} of the stacks and services of {cluster} failed" if len(lines) > 1 else f"{cluster}: {lines[0]}"
    )
    return ClusterError(what, seen="\n    ".join(lines) if len(lines) > 1 else None, next_step="\n    ".join(steps))
