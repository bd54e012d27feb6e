"""The replicas of services with a minimum, as the swarm and their hosts report them."""

from collections.abc import Collection, Iterable, Mapping

from metalswarm.context import Context
from metalswarm.docker.api import DockerApi
from metalswarm.model.replicas import live_tasks, replicas_by_host
from metalswarm.model.service import Service
from metalswarm.model.snapshot import Snapshot
from metalswarm.model.task import ALIVE
from metalswarm.swarm.health.containers import read_checkups
from metalswarm.swarm.health.state import restart_obstacle
from metalswarm.swarm.redundancy.count import Redundancy

# States in which a task's host has its container, or is fetching the image for it.
_WITH_CONTAINER = ("preparing", *ALIVE)


def read_minimums(ctx: Context, cluster: str, services: Iterable[Service]) -> dict[str, int]:
    """Return the services that have a minimum in the swarm or in their files, each with the higher one.

    An update may change a host before it has deployed the files.
    """
    deployed = {service.name: service.minimum for service in services}
    declared = ctx.declared_minimums(ctx, cluster) if deployed else {}
    return {name: higher for name, minimum in deployed.items() if (higher := max(minimum, declared.get(name, 0)))}


def read_redundancy(
    ctx: Context, cluster: str, manager: DockerApi, ids: Collection[str] | None = None
) -> list[Redundancy]:
    """Count the replicas of the services that have a minimum.

    :param ids: of the services; default: all.
    """
    services = [service for service in manager.services() if ids is None or service.id in ids]
    if not (minimums := read_minimums(ctx, cluster, services)):
        return []
    swarm = manager.snapshot([service for service in services if service.name in minimums])
    return count_replicas(ctx, minimums, swarm)


def count_replicas(ctx: Context, minimums: Mapping[str, int], swarm: Snapshot) -> list[Redundancy]:
    """Do the same with what a manager has answered already. Ask only the hosts of services with a minimum.

    :param minimums: by the name of the service.
    """
    services = [swarm.by_name[name] for name in sorted(swarm.by_name) if minimums.get(name)]
    live = {service.id: live_tasks(service, swarm) for service in services}
    asked = {task.id: host for own in live.values() for task, host in own.items() if task.state in _WITH_CONTAINER}
    checkups = {checkup.task: checkup for checkup in read_checkups(ctx, asked)}
    health = {task: checkup.health for task, checkup in checkups.items()}
    return [
        Redundancy(
            service,
            minimums[service.name],
            replicas_by_host(service, swarm, health),
            is_updating=service.is_updating,
            can_restart=not restart_obstacle(service),
            checkups=[checkups[task.id] for task in live[service.id] if task.id in checkups],
        )
        for service in services
    ]
