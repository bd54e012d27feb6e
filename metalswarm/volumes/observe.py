"""Bindings, nodes and services of a swarm at one moment."""

from __future__ import annotations

import json
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property
from typing import Any

from metalswarm.compose.volumes import VOLUME_LABEL, Consumer, Mount, bound_volumes, with_volumes
from metalswarm.docker.api import DockerApi
from metalswarm.settings.codec import decode
from metalswarm.swarm.listing import read_candidates, service_of, task_of
from metalswarm.swarm.placement import NodeCandidate, Task
from metalswarm.swarm.spec import OWNER_LABEL
from metalswarm.volumes.spec import Binding

__all__ = ["Seen", "consumer_of", "observe", "read_bindings"]

_BY_HAND = "deployed by hand"
# States of a task whose container has run.
_STARTED = ("starting", "running", "complete", "failed", "shutdown", "orphaned")


@dataclass(frozen=True)
class Seen:
    """Answers of a manager.

    :ivar bindings: by volume.
    :ivar entries: services as the API lists them, by name.
    :ivar consumers: the same services.
    """

    bindings: Mapping[str, Binding]
    nodes: Sequence[NodeCandidate]
    entries: Mapping[str, Mapping[str, Any]]
    consumers: Sequence[Consumer]
    tasks: Sequence[Task]

    @property
    def own(self) -> list[Consumer]:
        """Services that the settings have deployed."""
        return [one for one in self.consumers if one.obstacle != _BY_HAND]

    def node_of(self, host: str) -> NodeCandidate | None:
        """Return the node of a host. One that has joined again may still have its old entry too."""
        return max((node for node in self.nodes if node.host == host), key=lambda node: node.open, default=None)

    def tasks_of(self, service: str) -> list[Task]:
        """Return the tasks of a service, the newest last."""
        return self._tasks.get(self.entries[service]["ID"], []) if service in self.entries else []

    def running_on(self, service: str) -> list[str]:
        """Return the host of each task of a service that runs or starts."""
        tasks = (task for task in self.tasks_of(service) if task.state in _STARTED[:2] and task.wanted != "shutdown")
        return [self._hosts[task.node] for task in tasks if task.node in self._hosts]

    def used_on(self, services: Collection[str]) -> set[str]:
        """Return the hosts on which services run. If none runs, return the host that ran one last."""
        tasks = [task for name in services for task in self.tasks_of(name) if task.state in _STARTED]
        last = sorted((task for task in tasks if task.node in self._hosts), key=lambda task: task.created)[-1:]
        return {host for name in services for host in self.running_on(name)} or {self._hosts[t.node] for t in last}

    def bound_to(self, volumes: Collection[str]) -> list[str]:
        """Return the services that have the constraint of one of the volumes."""
        services = map(service_of, self.entries.values())
        return sorted(one.name for one in services if not bound_volumes(one.constraints).isdisjoint(volumes))

    @cached_property
    def _hosts(self) -> dict[str, str]:
        return {node.id: node.host for node in self.nodes}

    @cached_property
    def _tasks(self) -> dict[str, list[Task]]:
        found: dict[str, list[Task]] = {}
        for task in sorted(self.tasks, key=lambda task: task.created):
            found.setdefault(task.service, []).append(task)
        return found


def observe(api: DockerApi, owner: str) -> Seen:
    """Ask a manager.

    :param owner: `project/stack`.
    """
    entries = {str(entry["Spec"]["Name"]): entry for entry in api.services()}
    consumers = [consumer_of(entries[name], owner) for name in sorted(entries)]
    return Seen(read_bindings(api), read_candidates(api), entries, consumers, [*map(task_of, api.all_tasks())])


def read_bindings(api: DockerApi) -> dict[str, Binding]:
    """Read the bindings, which are labels of the swarm. Unlike those of a node, they outlast its removal."""
    return {
        key.removeprefix(VOLUME_LABEL): decode(Binding, json.loads(value))
        for key, value in (api.swarm()["Spec"].get("Labels") or {}).items()
        if key.startswith(VOLUME_LABEL)
    }


def consumer_of(entry: Mapping[str, Any], owner: str) -> Consumer:
    """Read a service as the API lists it."""
    spec, service = entry["Spec"], service_of(entry)
    template, mode = spec["TaskTemplate"], spec.get("Mode") or {}
    replicas = service.replicas or (mode.get("ReplicatedJob") or {}).get("TotalCompletions", 1)
    if service.labels.get(OWNER_LABEL) != owner:
        obstacle = _BY_HAND
    elif any(key.startswith("Global") for key in mode):
        obstacle = "global service"
    else:  # a bound service that was scaled by hand is still bound
        obstacle = "several replicas" if replicas > 1 and not bound_volumes(service.constraints) else ""
    reserved = (template.get("Resources") or {}).get("Reservations") or {}
    return Consumer(
        service.name,
        obstacle,
        constraints=with_volumes(service.constraints),
        cpus=int(reserved.get("NanoCPUs") or 0),
        memory=int(reserved.get("MemoryBytes") or 0),
        ports=tuple(
            f"{port['PublishedPort']}/{port.get('Protocol') or 'tcp'}"
            for port in (spec.get("EndpointSpec") or {}).get("Ports") or ()
            if port.get("PublishMode") == "host" and port.get("PublishedPort")
        ),
    ).mounting(map(_mount, (template.get("ContainerSpec") or {}).get("Mounts") or ()))


def _mount(given: Mapping[str, Any]) -> Mount:
    volume = given.get("VolumeOptions") or {}
    driver = volume.get("DriverConfig") or {}
    return Mount(
        given.get("Type") or "bind",
        given.get("Source") or "",
        given.get("Target") or "",
        bool(given.get("ReadOnly")),
        driver.get("Name") or "local",
        driver.get("Options") or {},
        volume.get("Labels") or {},
    )
