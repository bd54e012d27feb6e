"""Changes of services through a manager, repeated while the managers elect a leader."""

from collections.abc import Callable, Collection
from dataclasses import dataclass, replace
from itertools import count

from metalswarm.compose.deployment import Deployment
from metalswarm.context import Context
from metalswarm.deployment.command import deploy_on
from metalswarm.deployment.images import has_hand_image, needed_registries
from metalswarm.deployment.plan import newest_managers
from metalswarm.deployment.verify import await_rollbacks
from metalswarm.docker.api import PASSING_ERRORS, DockerApi, EngineRefused, EngineSilent
from metalswarm.errors import HostError
from metalswarm.host.connection import connect
from metalswarm.model.labels import IMAGE_LABEL
from metalswarm.model.service import Service
from metalswarm.ssh.session import Ssh
from metalswarm.swarm.managers import Managers
from metalswarm.swarm.tasks.jobs import successor_of
from metalswarm.wait import Pending, wait_until

_CONNECT_SECONDS = 8.0
_CONTINUE = "run `pulumi up` again, which continues"
# Answers of managers that elect a leader, or that change the same service at the same time.
_PASSING_SIGNS = (
    "out of sequence",
    "does not have a leader",
    "Unavailable",
    "DeadlineExceeded",
    "connection refused",
    # The swarm lists a node as a reachable manager shortly before its promotion ends, and after its demotion began.
    "not a swarm manager",
)


@dataclass(frozen=True)
class _Manager:
    host: str
    version: str
    ssh: Ssh

    @property
    def major(self) -> int:
        return int(self.version.partition(".")[0])


def await_swarm(
    ctx: Context, what: str, probe: Callable[[], bool | Pending], seconds: float, next_step: str = _CONTINUE
) -> None:
    """Repeat a probe that calls a manager, also through an election."""
    wait_until(what, probe, deadline=ctx.run.deadline(seconds), next_step=next_step, passing=PASSING_ERRORS)


def newest_manager(ctx: Context, cluster: str, managers: Managers) -> _Manager:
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
            return _Manager(host, version, connect(ctx, host, _CONNECT_SECONDS, is_quiet=True))
        except HostError as error:
            failures.append(f"{host}: {error.seen or error.what}")
    raise EngineSilent(f"no manager of {cluster} answers by SSH", seen="; ".join(failures))


def deploy_stack(ctx: Context, cluster: str, managers: Managers, stack: Deployment, resolve: str) -> str:
    """Run `docker stack deploy`. Return its errors, or an empty string."""
    registries = ctx.fleet.registries
    logins = {name: ctx.credentials.registry(registries[name]) for name in needed_registries(stack, registries)}
    attempts = count()

    def probe() -> str | Pending:
        if next(attempts):  # the last one may have begun some updates, which must keep their version to go back to
            await_rollbacks(ctx, managers, [f"{stack.name}_{name}" for name in stack.document["services"]])
        manager = newest_manager(ctx, cluster, managers)
        answer = deploy_on(manager.ssh, stack, engine=manager.version, resolve=resolve, logins=logins)
        if answer.status and any(sign in answer.errors for sign in _PASSING_SIGNS):
            return Pending(answer.errors)
        return (answer.errors or f"exit status {answer.status}") if answer.status else ""

    return wait_until(
        f"a manager of {cluster} accepts stack {stack.name}",
        probe,
        deadline=ctx.run.deadline(ctx.fleet.deadlines.swarm),
        next_step="run `metalswarm status`, which names the cause",
        passing=(*PASSING_ERRORS, HostError),
    )


def update_service(
    ctx: Context, managers: Managers, service: str, edit: Callable[[Service], Service | None], *, rollback: bool = False
) -> None:
    """Change a service, if it still exists.

    :param service: its name or ID.
    :param edit: returns the changed service, or None for no change.
    :param rollback: return to the previous spec instead of the new one.
    """

    def probe() -> bool | Pending:
        with managers() as api:
            if (current := api.service(service)) is None or (edited := edit(current)) is None:
                return True
            try:
                api.service_update(edited, rollback=rollback)
            except EngineRefused as error:
                if error.is_outdated:
                    return Pending("another change of the service is under way")
                raise
        return True

    next_step = "revert the edit, and run `pulumi up`" if rollback else _CONTINUE
    await_swarm(ctx, f"a manager accepts the change of service {service}", probe, ctx.fleet.deadlines.swarm, next_step)


def write_spec(ctx: Context, managers: Managers, service: Service) -> None:
    """Give the service of this name this spec, whatever has changed since it was read."""
    update_service(ctx, managers, service.name, lambda current: replace(current, spec=service.spec))


def roll_back(ctx: Context, managers: Managers, service: str) -> None:
    """Let Swarm return a service to its version before the last deployment, and wait for that."""

    def unless_begun(current: Service) -> Service | None:
        """Swarm forgets the previous spec when a rollback begins."""
        return current if current.previous else None

    update_service(ctx, managers, service, unless_begun, rollback=True)
    await_rollbacks(ctx, managers, [service])


def renew_job(ctx: Context, managers: Managers, job: Service) -> None:
    """Replace a job with one that has no tasks, so that its next deployment runs it, and only once."""

    def probe() -> bool:
        with managers() as api:
            api.service_remove(job.id)
            if api.service(job.name) is None:
                api.service_create(successor_of(job).spec, None)
        return True

    await_swarm(ctx, f"a manager accepts the next run of job {job.name}", probe, ctx.fleet.deadlines.swarm)


def forget_hand_image(ctx: Context, managers: Managers, service: Service, wanted: str) -> None:
    """Make the next deployment replace an image that was set by hand.

    `docker stack deploy` keeps a service's image as long as a label of the service names that of the file.
    """
    if not has_hand_image(service) or service.labels[IMAGE_LABEL] != wanted:
        return

    update_service(ctx, managers, service.name, lambda current: current.with_labels({IMAGE_LABEL: current.image}))


def services_named(api: DockerApi, names: Collection[str]) -> list[Service]:
    return [service for service in api.services() if service.name in names]
