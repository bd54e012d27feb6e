"""The wait until the tasks of removed services have ended."""

from collections.abc import Collection, Iterator
from contextlib import contextmanager

from metalswarm.advice import restart_docker
from metalswarm.context import Context
from metalswarm.docker.api import PASSING_ERRORS, DockerApi
from metalswarm.errors import ClusterError
from metalswarm.model.task import ALIVE
from metalswarm.swarm.managers import Managers, ReachableManagers
from metalswarm.wait import Pending, wait_until


def await_ended(ctx: Context, managers: Managers, services: Collection[str]) -> None:
    """Wait until the tasks of removed services have stopped, so that networks and volumes are free.

    A node that is down cannot report that. It stops its tasks when it returns.

    :param services: IDs.
    :raises ClusterError: not within the deadline `drain`.
    """
    hosts: list[str] = []

    def probe() -> bool | Pending:
        nonlocal hosts
        with managers() as api:
            left = [task for task in api.all_tasks() if task.service in services and task.state in ALIVE]
            nodes = api.nodes() if left else []
        names, down = {node.id: node.host for node in nodes}, {node.id for node in nodes if node.down}
        left = [task for task in left if task.node not in down]
        hosts = sorted({names.get(task.node, task.node) for task in left})
        return Pending(f"{len(left)} still run on {', '.join(hosts)}") if left else True

    wait_until(
        "the tasks of removed services have stopped",
        probe,
        deadline=ctx.run.deadline(ctx.fleet.deadlines.drain),
        fail=lambda late, seen: ClusterError(late, seen=seen, next_step=restart_docker(*hosts)),
        passing=PASSING_ERRORS,
    )


def end_all(ctx: Context, cluster: str, managers: ReachableManagers) -> None:
    """Remove every service of a swarm, and wait until their tasks have stopped.

    :raises ClusterError: no manager answers, or not within the deadline `drain`.
    """

    @contextmanager
    def manager() -> Iterator[DockerApi]:
        with managers.open(None) as found:
            if found is None:
                raise ClusterError(f"no manager of {cluster} answers", seen=managers.seen, next_step=managers.next_step)
            yield found[0]

    with manager() as api:
        services = api.services()
        for service in services:
            ctx.run.progress(f"{cluster}: removing service {service.name}")
            api.service_remove(service.id)
    if services:
        await_ended(ctx, manager, [service.id for service in services])
