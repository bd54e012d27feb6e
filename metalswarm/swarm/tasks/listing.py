"""Nodes, services and tasks of a swarm, as its managers list them."""

from collections.abc import Collection, Mapping, Sequence
from typing import TYPE_CHECKING, Any

from metalswarm.cluster.job import is_job, run_of
from metalswarm.cluster.scheduled_job import schedule_of
from metalswarm.settings.spec import HOST_LABEL
from metalswarm.swarm.tasks.placement import NodeCandidate, Service, Task
from metalswarm.swarm.tasks.restarts import is_endless, max_restarts

if TYPE_CHECKING:  # a preview imports this module, and must not load the client
    from metalswarm.docker.api import DockerApi

# Source: API reference, Service.UpdateStatus.
_UPDATING = frozenset({"updating", "paused", "rollback_started", "rollback_paused"})


def read_candidates(api: DockerApi, *, leaving: Collection[str] = ()) -> tuple[NodeCandidate, ...]:
    """Return every node of the swarm.

    :param leaving: hosts that count as closed for new tasks, whatever their availability.
    """
    return tuple(_candidate(entry, leaving) for entry in api.nodes())


def read_services(api: DockerApi) -> tuple[Service, ...]:
    return tuple(service_of(entry) for entry in api.services())


def group_tasks(api: DockerApi, services: Sequence[str]) -> dict[str, list[Task]]:
    """Read the tasks of services, by the service's ID."""
    found: dict[str, list[Task]] = {}
    for entry in api.service_tasks(services):
        task = task_of(entry)
        found.setdefault(task.service, []).append(task)
    return found


def read_tasks(api: DockerApi, services: Collection[str]) -> tuple[Task, ...]:
    """Return all tasks of the given services that the managers still list.

    :param services: IDs.
    """
    return tuple(task_of(entry) for entry in api.service_tasks(sorted(services)))


def service_of(entry: Mapping[str, Any]) -> Service:
    spec = entry["Spec"]
    placement = (spec.get("TaskTemplate") or {}).get("Placement") or {}
    replicated = None if is_job(entry) else (spec.get("Mode") or {}).get("Replicated")
    if schedule_of(spec):  # its run is no replica, which an update would restart or place again
        replicated = {"Replicas": 0}
    return Service(
        id=str(entry["ID"]),
        name=str(spec["Name"]),
        replicas=int(replicated.get("Replicas") or 0) if replicated is not None else None,
        constraints=tuple(str(one) for one in placement.get("Constraints") or ()),
        platforms=tuple(
            (str(one.get("OS") or ""), str(one.get("Architecture") or "")) for one in placement.get("Platforms") or ()
        ),
        labels=dict(spec.get("Labels") or {}),
        updating=(entry.get("UpdateStatus") or {}).get("State") in _UPDATING,
        is_endless=is_endless(entry),
        max_restarts=max_restarts(entry),
    )


def task_of(entry: Mapping[str, Any]) -> Task:
    status = entry["Status"]
    return Task(
        id=str(entry["ID"]),
        service=str(entry.get("ServiceID", "")),
        slot=int(entry.get("Slot") or 0),
        node=str(entry.get("NodeID", "")),
        state=str(status["State"]),
        wanted=str(entry.get("DesiredState", "")),
        created=sortable(str(entry["CreatedAt"])),
        message=str(status.get("Err") or ""),
        changed=sortable(str(status.get("Timestamp") or entry["CreatedAt"])),
        run=run_of(entry.get("Spec") or {}),
    )


def _candidate(entry: Mapping[str, Any], leaving: Collection[str]) -> NodeCandidate:
    spec, status = entry["Spec"], entry.get("Status") or {}
    description = entry.get("Description") or {}
    platform, resources = description.get("Platform") or {}, description.get("Resources") or {}
    name, labels = str(description.get("Hostname", "")), dict(spec.get("Labels") or {})
    host = labels.get(HOST_LABEL, name.partition(".")[0])
    takes = status.get("State") == "ready" and spec.get("Availability") == "active" and host not in leaving
    return NodeCandidate(
        id=str(entry["ID"]),
        host=host,
        name=name,
        role=str(spec.get("Role", "")),
        open=takes,
        address=str(status.get("Addr", "")),
        os=str(platform.get("OS", "")),
        arch=str(platform.get("Architecture", "")),
        labels=labels,
        engine_labels=dict((description.get("Engine") or {}).get("Labels") or {}),
        cpus=int(resources.get("NanoCPUs") or 0),
        memory=int(resources.get("MemoryBytes") or 0),
        keeps_tasks=status.get("State") == "ready" and spec.get("Availability") != "drain",
    )


def sortable(time: str) -> str:
    """Return a timestamp of the API with nine decimals, because the API cuts trailing zeros."""
    whole, _, fraction = time.removesuffix("Z").partition(".")
    return f"{whole}.{fraction:0<9}"
