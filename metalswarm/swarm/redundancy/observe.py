"""The replicas of services with a minimum, as the swarm and their hosts report them."""

from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import Any

from metalswarm.compose.services.min_replicas import minimum_in
from metalswarm.context import Context
from metalswarm.docker.api import DockerApi
from metalswarm.swarm.health.containers import read_checkups
from metalswarm.swarm.health.state import restart_obstacle
from metalswarm.swarm.redundancy.count import Redundancy, live_tasks, replicas_by_host
from metalswarm.swarm.tasks.listing import read_candidates, read_tasks, service_of
from metalswarm.swarm.tasks.placement import WITH_CONTAINER, NodeCandidate, Task

_Entry = Mapping[str, Any]


def minimum_of(entry: _Entry) -> int:
    """Return the minimum of a service as the API lists it; 0 if it has none."""
    return minimum_in(entry["Spec"].get("Labels") or {})


def read_minimums(ctx: Context, cluster: str, entries: Iterable[_Entry]) -> dict[str, int]:
    """Return the services that have a minimum in the swarm or in their files, each with the higher one.

    An update may change a host before it has deployed the files.
    """
    deployed = {str(entry["Spec"]["Name"]): minimum_of(entry) for entry in entries}
    declared = ctx.declared_minimums(ctx, cluster) if deployed else {}
    return {name: higher for name, minimum in deployed.items() if (higher := max(minimum, declared.get(name, 0)))}


def read_redundancy(
    ctx: Context, cluster: str, manager: DockerApi, services: Collection[str] | None = None
) -> list[Redundancy]:
    """Count the replicas of the services that have a minimum.

    :param services: IDs; default: all.
    """
    entries = [entry for entry in manager.services() if services is None or entry["ID"] in services]
    minimums = read_minimums(ctx, cluster, entries)
    if not minimums:
        return []
    tasks = read_tasks(manager, [entry["ID"] for entry in entries if entry["Spec"]["Name"] in minimums])
    return count_replicas(ctx, minimums, entries, tasks, read_candidates(manager))


def count_replicas(
    ctx: Context,
    minimums: Mapping[str, int],
    entries: Iterable[_Entry],
    tasks: Sequence[Task],
    nodes: Sequence[NodeCandidate],
) -> list[Redundancy]:
    """Do the same with what a manager has answered already. Ask only the hosts of services with a minimum.

    :param minimums: by the name of the service.
    """
    services = [(service_of(entry), entry) for entry in entries if minimums.get(entry["Spec"]["Name"])]
    live = {service.id: live_tasks(service, tasks, nodes) for service, _ in services}
    asked = {task.id: host for own in live.values() for task, host in own.items() if task.state in WITH_CONTAINER}
    checkups = {one.task: one for one in read_checkups(ctx, asked)}
    health = {task: one.health for task, one in checkups.items()}
    return [
        Redundancy(
            service,
            minimums[service.name],
            replicas_by_host(service, tasks, nodes, health),
            is_updating=(entry.get("UpdateStatus") or {}).get("State") in ("updating", "rollback_started"),
            can_restart=not restart_obstacle(entry),
            checkups=[checkups[task.id] for task in live[service.id] if task.id in checkups],
        )
        for service, entry in sorted(services, key=lambda pair: pair[0].name)
    ]
