"""Bindings, nodes and services of a swarm at one moment."""

import json
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cached_property
from typing import Any

from metalswarm.cluster.job import completions_of
from metalswarm.compose.services.volumes import (
    BY_HAND,
    SEVERAL_REPLICAS,
    STAYS_WITH,
    VOLUME_LABEL,
    Consumer,
    Mount,
    bound_volumes,
    with_volumes,
)
from metalswarm.compose.stacks import stack_names
from metalswarm.deployment.objects import mounts_of
from metalswarm.docker.api import DockerApi
from metalswarm.settings.codec import decode
from metalswarm.settings.spec import Fleet
from metalswarm.swarm.spec import NAMESPACE, OWNER_LABEL
from metalswarm.swarm.tasks.jobs import as_deployed
from metalswarm.swarm.tasks.listing import read_candidates, service_of, task_of
from metalswarm.swarm.tasks.placement import NodeCandidate, Task
from metalswarm.volumes.spec import Binding, Group

UNASKED_LABEL = "metalswarm.unasked"

# States of a task whose container has run.
_STARTED = ("starting", "running", "complete", "failed", "shutdown", "orphaned")


@dataclass(frozen=True)
class Seen:
    """Answers of a manager.

    :ivar bindings: by volume.
    :ivar entries: services as the API lists them, by name.
    :ivar consumers: the same services.
    :ivar by_hand: names of those that are in no Docker stack of the settings.
    :ivar unasked: hosts whose volumes are unknown since the swarm was restored.
    """

    bindings: Mapping[str, Binding]
    nodes: Sequence[NodeCandidate]
    entries: Mapping[str, Mapping[str, Any]]
    consumers: Sequence[Consumer]
    tasks: Sequence[Task]
    by_hand: Collection[str] = ()
    unasked: frozenset[str] = frozenset()

    def managed(self, wanted: Collection[Consumer] | None = None, hosts: Collection[str] = ()) -> list[Consumer]:
        """Return the services to bind: those of the settings, and those deployed by hand that use a bound volume.

        :param wanted: services of the settings; default: those that run.
        :param hosts: add the services that were deployed by hand and run on these.
        """
        own = [one for one in self.consumers if one.name not in self.by_hand] if wanted is None else [*wanted]
        return own + [
            replace(one, obstacle="")
            for one in self.foreign(beside=own)
            if one.obstacle == BY_HAND and (self.used_on([one.name]) & {*hosts} or self._has_bound_data(one))
        ]

    def foreign(self, *, beside: Collection[Consumer]) -> list[Consumer]:
        """Return the services that were deployed by hand, except those with the name of another one."""
        names = {one.name for one in beside}
        return [one for one in self.consumers if one.name in self.by_hand and one.name not in names]

    def _has_bound_data(self, consumer: Consumer) -> bool:
        """Return False if a service has no bound volume, or another volume of that name on another host."""
        stack, hosts = self.stack_of(consumer.name), self.ever_on([consumer.name])
        bound = [name for name in consumer.volumes if name in self.bindings]
        is_own = any(self.bindings[name].host in hosts or (stack and name.startswith(f"{stack}_")) for name in bound)
        return is_own or consumer.name in self.bound_to(consumer.volumes)

    def stack_of(self, service: str) -> str:
        """Return the Docker stack of a service; empty without one."""
        return str((self.entries[service]["Spec"].get("Labels") or {}).get(NAMESPACE, ""))

    def labels_of(self, service: str) -> Mapping[str, str]:
        """Return the labels of a service and of its containers."""
        spec = self.entries[service]["Spec"]
        return {**((spec["TaskTemplate"].get("ContainerSpec") or {}).get("Labels") or {}), **(spec.get("Labels") or {})}

    def mounts_of(self, service: str) -> list[Mount]:
        return mounts_of(self.entries[service])

    def writers_of(self, volume: str) -> set[str]:
        return {one.name for one in self.consumers if volume in one.written}

    def unconstrained(self, group: Group, volume: str) -> list[str]:
        """Return the services of a group that mount a volume, and are free to start on any host. Jobs are left out."""
        mounting = {one.name for one in self.consumers if volume in one.volumes} - {*self.bound_to([volume])}
        names = (one.name for one in group.consumers if one.name in mounting)
        return [name for name in names if service_of(self.entries[name]).replicas is not None]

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

    def ever_on(self, services: Collection[str]) -> set[str]:
        """Return the hosts on which the managers remember a container of these services."""
        tasks = (task for name in services for task in self.tasks_of(name) if task.state in _STARTED)
        return {self._hosts[task.node] for task in tasks if task.node in self._hosts}

    def bound_to(self, volumes: Collection[str]) -> list[str]:
        """Return the services that have the constraint of one of the volumes."""
        services = map(service_of, self.entries.values())
        return sorted(one.name for one in services if not bound_volumes(one.constraints).isdisjoint(volumes))

    def astray(self, volume: str) -> list[str]:
        """Return the services that are bound to a volume, and still have a task on another host than its own."""
        home = self.bindings[volume].host
        services = (name for name in self.bound_to([volume]) if service_of(self.entries[name]).replicas)
        return [name for name in services if {*self.running_on(name)} - {home}]

    @cached_property
    def _hosts(self) -> dict[str, str]:
        return {node.id: node.host for node in self.nodes}

    @cached_property
    def _tasks(self) -> dict[str, list[Task]]:
        found: dict[str, list[Task]] = {}
        for task in sorted(self.tasks, key=lambda task: task.created):
            found.setdefault(task.service, []).append(task)
        return found


def observe(api: DockerApi, fleet: Fleet, cluster: str) -> Seen:
    """Ask a manager.

    :param cluster: its id.
    """
    entries = {str(entry["Spec"]["Name"]): entry for entry in api.services()}
    stacks = stack_names(fleet.clusters[cluster]) if cluster in fleet.clusters else frozenset()
    by_hand = {name for name, entry in entries.items() if not _is_own(entry, fleet.owner, stacks)}
    consumers = [consumer_of(entries[name], by_hand=name in by_hand) for name in sorted(entries)]
    tasks = [*map(task_of, api.all_tasks())]
    labels = api.swarm()["Spec"].get("Labels") or {}
    unasked = frozenset(labels.get(UNASKED_LABEL, "").split())
    return Seen(_bindings_in(labels), read_candidates(api), entries, consumers, tasks, by_hand, unasked)


def _is_own(entry: Mapping[str, Any], owner: str, stacks: Collection[str]) -> bool:
    """`docker stack deploy` by hand removes the owner from the services of a stack that the settings have."""
    labels = entry["Spec"].get("Labels") or {}
    return bool(labels[OWNER_LABEL] == owner if OWNER_LABEL in labels else labels.get(NAMESPACE) in stacks)


def read_bindings(api: DockerApi) -> dict[str, Binding]:
    """Read the bindings, which are labels of the swarm. Unlike those of a node, they outlast its removal."""
    return _bindings_in(api.swarm()["Spec"].get("Labels") or {})


def _bindings_in(labels: Mapping[str, str]) -> dict[str, Binding]:
    return {
        key.removeprefix(VOLUME_LABEL): decode(Binding, json.loads(value))
        for key, value in labels.items()
        if key.startswith(VOLUME_LABEL)
    }


def consumer_of(entry: Mapping[str, Any], *, by_hand: bool = False) -> Consumer:
    """Read a service as the API lists it."""
    spec, service = entry["Spec"], service_of(entry)
    template = spec["TaskTemplate"]
    container = template.get("ContainerSpec") or {}
    labels = {**(container.get("Labels") or {}), **service.labels}
    reserved = (template.get("Resources") or {}).get("Reservations") or {}
    return Consumer(
        service.name,
        _obstacle_to_binding(entry, labels, by_hand=by_hand),
        constraints=with_volumes(service.constraints),
        cpus=int(reserved.get("NanoCPUs") or 0),
        memory=int(reserved.get("MemoryBytes") or 0),
        ports=_host_ports(spec),
    ).mounting(mounts_of(entry), labels)


def _obstacle_to_binding(entry: Mapping[str, Any], labels: Mapping[str, str], *, by_hand: bool) -> str:
    spec, service = entry["Spec"], service_of(entry)
    if any(mode.startswith("Global") for mode in spec.get("Mode") or {}):
        return "global service"
    replicas = service.replicas or completions_of(as_deployed(spec))
    # A service that was scaled by hand is still bound.
    stays_together = labels.get(STAYS_WITH) or bound_volumes(service.constraints)
    if replicas > 1 and not stays_together:
        return SEVERAL_REPLICAS
    return BY_HAND if by_hand else ""


def _host_ports(spec: Mapping[str, Any]) -> tuple[str, ...]:
    return tuple(
        f"{port['PublishedPort']}/{port.get('Protocol') or 'tcp'}"
        for port in (spec.get("EndpointSpec") or {}).get("Ports") or ()
        if port.get("PublishMode") == "host" and port.get("PublishedPort")
    )
