"""The health of replicas, as their hosts report it. After an election, Swarm may call a starting task running."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import Any

from metalswarm.compose.min_replicas import minimum_in
from metalswarm.consul.connect import reachable_hosts
from metalswarm.context import Context
from metalswarm.docker.api import DockerApi
from metalswarm.errors import Cancelled, MetalError
from metalswarm.parallel import in_parallel
from metalswarm.swarm.listing import read_candidates, read_tasks, service_of
from metalswarm.swarm.placement import NodeCandidate, Task
from metalswarm.swarm.redundancy.count import Health, Redundancy, live_tasks, replicas_by_host

_Entry = Mapping[str, Any]

_TIMEOUT_SECONDS = 10.0
_HEALTH = {"healthy": Health.HEALTHY, "starting": Health.STARTING, "unhealthy": Health.MISSING}


def minimum_of(entry: _Entry) -> int:
    """Return the minimum of a service as the API lists it; 0 if it has none."""
    return minimum_in(entry["Spec"].get("Labels") or {})


def read_redundancy(ctx: Context, manager: DockerApi, services: Iterable[_Entry] | None = None) -> list[Redundancy]:
    """Count the replicas of the services that have a minimum.

    :param services: as the API lists them; default: all.
    """
    entries = [*filter(minimum_of, manager.services() if services is None else services)]
    if not entries:
        return []
    return count_replicas(
        ctx, entries, read_tasks(manager, [entry["ID"] for entry in entries]), read_candidates(manager)
    )


def count_replicas(
    ctx: Context, entries: Iterable[_Entry], tasks: Sequence[Task], nodes: Sequence[NodeCandidate]
) -> list[Redundancy]:
    """Do the same with what a manager has answered already. Ask only the hosts of these services."""
    services = [(service_of(entry), entry) for entry in entries if minimum_of(entry)]
    running: dict[str, set[str]] = {}
    for service, _ in services:
        for task, host in live_tasks(service, tasks, nodes).items():
            if task.state == "running":
                running.setdefault(host, set()).add(task.id)
    answers = in_parallel(lambda host: _ask(ctx, host, running[host]), reachable_hosts(ctx, sorted(running)))
    containers = {task: health for answer in answers.values() for task, health in answer.items()}
    return [
        Redundancy(
            service,
            minimum_of(entry),
            replicas_by_host(service, tasks, nodes, containers),
            is_updating=(entry.get("UpdateStatus") or {}).get("State") in ("updating", "rollback_started"),
        )
        for service, entry in sorted(services, key=lambda pair: pair[0].name)
    ]


def _ask(ctx: Context, host: str, tasks: Collection[str]) -> dict[str, Health]:
    """Return the health of the containers of these tasks; nothing if the host does not answer."""
    found = dict.fromkeys(tasks, Health.MISSING)
    try:
        ssh = ctx.ssh.connect(ctx.access(host), deadline=ctx.run.deadline(_TIMEOUT_SECONDS).look(_TIMEOUT_SECONDS))
        with DockerApi(ssh, timeout=_TIMEOUT_SECONDS) as api:
            for container in api.containers():
                if (task := (container.get("Labels") or {}).get("com.docker.swarm.task.id")) in tasks:
                    answer = api.request("GET", f"/containers/{container['Id']}/json")
                    found[str(task)] = Health.UNKNOWN if answer.is_error else health_of(answer.json()["State"])
    except Cancelled:
        raise
    except MetalError:
        return {}
    return found


def health_of(state: _Entry) -> Health:
    """Judge the `State` of a container. One without a health check is healthy while it runs."""
    if state.get("Status") != "running":
        return Health.MISSING
    return _HEALTH.get((state.get("Health") or {}).get("Status", ""), Health.HEALTHY)
