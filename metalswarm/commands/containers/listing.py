"""The services of a swarm and their containers, found by the names that a user types."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from functools import cached_property

from metalswarm.docker.api import DockerApi
from metalswarm.errors import ClusterError
from metalswarm.model.labels import SCHEDULE_LABEL
from metalswarm.model.service import Service
from metalswarm.model.snapshot import Snapshot
from metalswarm.model.task import ALIVE, Task, replica_histories

DOCKER = ("docker", "-H", "unix:///var/run/docker.sock")


@dataclass(frozen=True)
class Container:
    """A task of a service.

    :ivar index: its replica, from 1. Those of a global service are numbered in the order of their hosts.
    :ivar id: in its host's engine; empty if it has not been created.
    :ivar restarts: failed tasks before it that Swarm remembers of this replica.
    """

    service: str
    index: int
    host: str
    image: str
    id: str
    restarts: int
    task: Task

    @property
    def name(self) -> str:
        return f"{self.service}.{self.index}"

    @property
    def is_current(self) -> bool:
        """True if it runs or should run. Swarm still lists the tasks of a dead host as running, but gives them up."""
        return self.task.wanted in ("ready", "running", "complete") and not self.task.has_ended

    @property
    def is_running(self) -> bool:
        return self.is_current and self.task.state in ALIVE and bool(self.id)


@dataclass(frozen=True)
class Listing(Snapshot):
    """A snapshot with its services in the order of their names."""

    @classmethod
    def read(cls, manager: DockerApi) -> Listing:
        return cls(sorted(manager.services(), key=lambda service: service.name), manager.all_tasks(), manager.nodes())

    @cached_property
    def down(self) -> set[str]:
        """Hosts whose node is down."""
        return {*self.node_hosts.values()} - {node.host for node in self.nodes if not node.down}

    def service(self, name: str) -> Service:
        """Return the service with this name in Docker or in its Compose file."""
        exact = [service for service in self.services if service.name == name]
        matches = exact or self._by_short_name(name)
        if len(matches) == 1:
            return matches[0]
        what = f"several Docker stacks have a service {name}" if matches else f"no such service: {name}"
        names = ", ".join(service.name for service in matches or self.services)
        raise ClusterError(what, next_step=f"use one of {names}" if names else "deploy it with `pulumi up`")

    def select(self, names: Sequence[str]) -> list[Service]:
        """Return the services with these names, or in the Docker stacks with these names. Without names: all."""
        chosen: dict[str, Service] = {}
        for name in names:
            in_stack = [service for service in self.services if service.stack == name]
            if self._by_short_name(name) or not in_stack:
                in_stack = [self.service(name)]
            chosen |= {service.name: service for service in in_stack}
        return [*chosen.values()] or [*self.services]

    def _by_short_name(self, name: str) -> list[Service]:
        return [service for service in self.services if service.stack and service.name == f"{service.stack}_{name}"]

    def containers(self, *services: Service) -> list[Container]:
        """Return all tasks of the services, by replica, the newest first."""
        return [container for service in services for container in self._containers(service)]

    def _containers(self, service: Service) -> Iterator[Container]:
        hosts, has_slots = self.node_hosts, service.swarm_mode == "replicated"
        newest_first = (history[::-1] for history in replica_histories(self.tasks_of(service.name)))
        histories = sorted(newest_first, key=lambda tasks: (tasks[0].slot, hosts.get(tasks[0].node, "")))
        for number, history in enumerate(histories, 1):
            for position, task in enumerate(history, 1):
                yield Container(
                    service=service.name,
                    index=task.slot if has_slots else number,
                    host=hosts.get(task.node, ""),
                    image=task.image.partition("@")[0],
                    id=task.container_id,
                    restarts=sum(earlier.state == "failed" for earlier in history[position:]),
                    task=task,
                )

    def running(self, service: Service, index: int | None, host: str | None = None) -> Container:
        """Return the first container that runs, of this replica and on this host if they are given."""
        for container in self.containers(service):
            if container.is_running and index in (None, container.index) and host in (None, container.host):
                return container
        name = service.name
        if SCHEDULE_LABEL in service.labels:
            raise ClusterError(
                f"job {name} has a container only during a scheduled run",
                next_step=f"use `metalswarm run {name} sh`, which opens a shell in a new container",
            )
        what = f"service {name} has no running replica {index}" if index else f"service {name} is not running"
        raise ClusterError(
            f"{what} on {host}" if host else what,
            next_step=f"run `metalswarm ps --all {name}`, which shows its tasks. `metalswarm run` starts a new one",
        )
