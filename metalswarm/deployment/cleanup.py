"""Removal of the services, ports, networks, secrets and configs that the files no longer have."""

from collections.abc import Collection, Mapping, Sequence
from functools import partial

from metalswarm.actions import Action, Verb
from metalswarm.advice import on_host
from metalswarm.compose.deployment import Deployment
from metalswarm.context import Context
from metalswarm.deployment.manager import await_swarm, update_service
from metalswarm.deployment.plan import Contents, StackPlan, find_leftovers
from metalswarm.docker.api import PASSING_ERRORS, DockerApi, EngineRefused
from metalswarm.errors import ClusterError
from metalswarm.model.labels import ONE_OFF_LABEL
from metalswarm.model.service import Service
from metalswarm.model.snapshot import Snapshot
from metalswarm.model.task import ALIVE
from metalswarm.swarm.managers import Managers
from metalswarm.swarm.supervision.durations import own_update_seconds
from metalswarm.swarm.supervision.removal import await_ended
from metalswarm.swarm.supervision.scheduled import forget_removed_jobs
from metalswarm.swarm.tasks.one_offs import abandoned_runs
from metalswarm.wait import Pending, wait_until

# Time in which the tasks of an update leave a network.
_FREE_SECONDS = 30.0
_IN_USE = ("in use", "active endpoints")


def read_contents(api: DockerApi) -> Contents:
    return Contents(api.services(), api.networks(), api.secrets(), api.configs())


def remove_services(ctx: Context, cluster: str, managers: Managers, plan: StackPlan) -> None:
    """Remove the services that go, before anything new needs their ports or names. This waits for nothing."""
    for name in plan.kept:
        ctx.run.progress(f"{cluster}: warning: service {name} is kept, because this Pulumi stack did not create it")
    for id_, name in plan.services.items():
        ctx.run.progress(f"{cluster}: removing service {name}")
        ctx.run.record(Action(Verb.REMOVE_SERVICE, cluster, name))
        with managers() as api:
            api.service_remove(id_)


def finish_removals(ctx: Context, cluster: str, managers: Managers, plan: StackPlan) -> None:
    """Wait for the tasks of the removed services. Then remove the networks and ports."""
    if plan.services:
        await_ended(ctx, managers, plan.services)
    for id_, name in plan.networks.items():
        ctx.run.progress(f"{cluster}: removing network {name}")
        _remove(ctx, cluster, managers, "networks", id_, name, seconds=ctx.fleet.deadlines.drain)
    if plan.ports:
        _give_up_ports(ctx, managers, plan.ports)


def _give_up_ports(ctx: Context, managers: Managers, ports: Mapping[str, Collection[tuple[int, str]]]) -> None:
    """Take ports from services, by their IDs. Docker listens on a port until the last task that had it has ended."""
    with managers() as api:
        services, nodes = [service for service in api.services() if service.id in ports], len(api.nodes())
        old = {task.id for task in api.service_tasks(service.id for service in services)}
    for service in services:
        update_service(ctx, managers, service.id, partial(_without_ports, ports[service.id]))
    if not services:
        return
    names = {service.id: service.name for service in services}

    def probe() -> bool | Pending:
        with managers() as api:
            down = {node.id for node in api.nodes() if node.down}
            tasks = [task for task in api.all_tasks() if task.id in old and task.node not in down]
        if holders := [task.service for task in tasks if task.state in ALIVE]:
            port = min(ports[holders[0]])[0]
            return Pending.awaiting(f"port {port} (old tasks of {names[holders[0]]} still have it)")
        return True

    longest = max(own_update_seconds(service, nodes) for service in services)
    next_step = "run `metalswarm status`, which names the cause"
    await_swarm(ctx, "the ports that change hands are free", probe, ctx.fleet.deadlines.drain + longest, next_step)


def remove_unused(ctx: Context, cluster: str, managers: Managers, wanted: Sequence[Deployment]) -> None:
    """Remove networks, secrets and configs that no service uses any more."""
    with managers() as api:
        contents = _remove_ended_runs(api, read_contents(api))
        forget_removed_jobs(api, contents.configs, contents.services)
    for kind, objects in find_leftovers(wanted, contents, ctx.fleet.owner).items():
        for id_, name in objects.items():
            one = f"{kind.removesuffix('s')} {name}"
            ctx.run.progress(f"{cluster}: removing {one}")
            try:
                _remove(ctx, cluster, managers, kind, id_, name, seconds=_FREE_SECONDS)
            except ClusterError as error:
                ctx.run.progress(f"{cluster}: warning: {one} stays, because something still uses it ({error.seen})")


def _remove_ended_runs(api: DockerApi, contents: Contents) -> Contents:
    """Return the contents without the remains of `metalswarm run`, which would keep old secrets and networks."""
    has_runs = any(ONE_OFF_LABEL in service.labels for service in contents.services)
    ended = abandoned_runs(Snapshot(contents.services, api.all_tasks())) if has_runs else []
    for service in ended:
        api.service_remove(service.id)
    return read_contents(api) if ended else contents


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
        passing=PASSING_ERRORS,
    )


def _without_ports(ports: Collection[tuple[int, str]], service: Service) -> Service:
    """Return a service without the published ports that another one gets."""
    listed = service.port_specs
    kept = [port for port in listed if (port.get("PublishedPort"), port.get("Protocol", "tcp")) not in ports]
    # Swarm keeps a task with the old ports if it finds that only the placement has changed.
    return service.with_spec(EndpointSpec={**service.spec["EndpointSpec"], "Ports": kept}).restarted()
