"""Bindings, nodes and services of a swarm at one moment."""

from collections.abc import Collection, Sequence
from dataclasses import dataclass, replace

from metalswarm.compose.services.volumes import BY_HAND, SEVERAL_REPLICAS, Consumer, as_consumer, obstacle_of
from metalswarm.compose.stacks import stack_names
from metalswarm.docker.api import DockerApi
from metalswarm.model.labels import OWNER_LABEL
from metalswarm.model.service import Service
from metalswarm.model.snapshot import Snapshot
from metalswarm.model.task import ALIVE
from metalswarm.model.volume import Binding, bindings_in
from metalswarm.settings.spec import Fleet
from metalswarm.swarm.tasks.jobs import as_deployed
from metalswarm.volumes.spec import Group

UNASKED_LABEL = "metalswarm.unasked"

# States of a task whose container has run.
_STARTED = ("starting", "running", "complete", "failed", "shutdown", "orphaned")


@dataclass(frozen=True)
class SwarmVolumes(Snapshot):
    """A snapshot with its bindings, and the data of its services.

    :ivar consumers: the services, in the order of their names.
    :ivar by_hand: names of those that are in no Docker stack of the settings.
    :ivar unasked: hosts whose volumes are unknown since the swarm was restored.
    """

    consumers: Sequence[Consumer] = ()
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
        stack, hosts = self.by_name[consumer.name].stack, self.ever_on([consumer.name])
        bound = [name for name in consumer.volumes if name in self.bindings]
        is_own = any(self.bindings[name].host in hosts or (stack and name.startswith(f"{stack}_")) for name in bound)
        return is_own or consumer.name in self.bound_to(consumer.volumes)

    def writers_of(self, volume: str) -> set[str]:
        return {one.name for one in self.consumers if volume in one.written}

    def unconstrained(self, group: Group, volume: str) -> list[str]:
        """Return the services of a group that mount a volume, and are free to start on any host. Jobs are left out."""
        mounting = {one.name for one in self.consumers if volume in one.volumes} - {*self.bound_to([volume])}
        names = (one.name for one in group.consumers if one.name in mounting)
        return [name for name in names if self.by_name[name].replicas is not None]

    def running_on(self, service: str) -> list[str]:
        """Return the host of each task of a service that runs or starts."""
        tasks = (task for task in self.tasks_of(service) if task.state in ALIVE and task.wanted != "shutdown")
        return [self.node_hosts[task.node] for task in tasks if task.node in self.node_hosts]

    def used_on(self, services: Collection[str]) -> set[str]:
        """Return the hosts on which services run. If none runs, return the host that ran one last."""
        tasks = [task for name in services for task in self.tasks_of(name) if task.state in _STARTED]
        last = sorted((task for task in tasks if task.node in self.node_hosts), key=lambda task: task.created)[-1:]
        return {host for name in services for host in self.running_on(name)} or {self.node_hosts[t.node] for t in last}

    def ever_on(self, services: Collection[str]) -> set[str]:
        """Return the hosts on which the managers remember a container of these services."""
        tasks = (task for name in services for task in self.tasks_of(name) if task.state in _STARTED)
        return {self.node_hosts[task.node] for task in tasks if task.node in self.node_hosts}

    def bound_to(self, volumes: Collection[str]) -> list[str]:
        """Return the services that have the constraint of one of the volumes."""
        return sorted(service.name for service in self.services if not service.bound_volumes.isdisjoint(volumes))

    def astray(self, volume: str) -> list[str]:
        """Return the services that are bound to a volume, and still have a task on another host than its own."""
        home = self.bindings[volume].host
        services = (name for name in self.bound_to([volume]) if self.by_name[name].replicas)
        return [name for name in services if {*self.running_on(name)} - {home}]


def observe(api: DockerApi, fleet: Fleet, cluster: str) -> SwarmVolumes:
    """Ask a manager.

    :param cluster: its id.
    """
    swarm, labels = api.snapshot(), api.swarm_labels()
    stacks = stack_names(fleet.clusters[cluster]) if cluster in fleet.clusters else frozenset()
    by_hand = {service.name for service in swarm.services if not _is_own(service, fleet.owner, stacks)}
    consumers = [consumer_of(swarm.by_name[name], by_hand=name in by_hand) for name in sorted(swarm.by_name)]
    unasked = frozenset(labels.get(UNASKED_LABEL, "").split())
    return SwarmVolumes(swarm.services, swarm.tasks, swarm.nodes, bindings_in(labels), consumers, by_hand, unasked)


def _is_own(service: Service, owner: str, stacks: Collection[str]) -> bool:
    """`docker stack deploy` by hand removes the owner from the services of a stack that the settings have."""
    return service.owner == owner if OWNER_LABEL in service.labels else service.stack in stacks


def read_bindings(api: DockerApi) -> dict[str, Binding]:
    return bindings_in(api.swarm_labels())


def consumer_of(service: Service, *, by_hand: bool = False) -> Consumer:
    obstacle = obstacle_of(as_deployed(service))
    if obstacle == SEVERAL_REPLICAS and service.bound_volumes:  # a service that was scaled by hand is still bound
        obstacle = ""
    return as_consumer(service, service.mounts, obstacle or (BY_HAND if by_hand else ""))
