"""The services of a swarm and their containers, found by the names that a user types."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field

from metalswarm.cluster.scheduled_job import SCHEDULE_LABEL
from metalswarm.deployment.objects import Entry, labels_of, name_of
from metalswarm.docker.api import DockerApi
from metalswarm.errors import ClusterError
from metalswarm.swarm.spec import NAMESPACE
from metalswarm.swarm.tasks.listing import read_candidates, task_of
from metalswarm.swarm.tasks.placement import NodeCandidate, Task, place_of

DOCKER = ("docker", "-H", "unix:///var/run/docker.sock")
_ENDED = ("complete", "failed", "shutdown", "rejected", "orphaned", "remove")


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
        return self.task.wanted in ("ready", "running", "complete") and self.task.state not in _ENDED

    @property
    def is_running(self) -> bool:
        return self.is_current and self.task.state in ("starting", "running") and bool(self.id)


@dataclass(frozen=True)
class Listing:
    """One look at a swarm.

    :ivar down: hosts whose node is down.
    """

    services: Sequence[Entry] = field(repr=False)
    tasks: Sequence[Entry] = field(repr=False)
    nodes: Sequence[NodeCandidate]
    down: frozenset[str] = frozenset()

    @classmethod
    def read(cls, manager: DockerApi) -> Listing:
        nodes = read_candidates(manager)
        up = {node["ID"] for node in manager.nodes() if node["Status"]["State"] != "down"}
        down = {node.host for node in nodes} - {node.host for node in nodes if node.id in up}
        return cls(sorted(manager.services(), key=name_of), manager.all_tasks(), nodes, frozenset(down))

    def service(self, name: str) -> Entry:
        """Return the service with this name in Docker or in its Compose file."""
        exact = [service for service in self.services if name_of(service) == name]
        matches = exact or self._by_short_name(name)
        if len(matches) == 1:
            return matches[0]
        what = f"several Docker stacks have a service {name}" if matches else f"no such service: {name}"
        names = ", ".join(map(name_of, matches or self.services))
        raise ClusterError(what, next_step=f"use one of {names}" if names else "deploy it with `pulumi up`")

    def select(self, names: Sequence[str]) -> list[Entry]:
        """Return the services with these names, or in the Docker stacks with these names. Without names: all."""
        chosen: dict[str, Entry] = {}
        for name in names:
            in_stack = [service for service in self.services if labels_of(service).get(NAMESPACE) == name]
            if self._by_short_name(name) or not in_stack:
                in_stack = [self.service(name)]
            chosen |= {name_of(service): service for service in in_stack}
        return [*chosen.values()] or [*self.services]

    def _by_short_name(self, name: str) -> list[Entry]:
        return [entry for entry in self.services if name_of(entry) == f"{labels_of(entry).get(NAMESPACE)}_{name}"]

    def containers(self, *services: Entry) -> list[Container]:
        """Return all tasks of the services, by replica, the newest first."""
        return [container for service in services for container in self._containers(service)]

    def _containers(self, service: Entry) -> Iterator[Container]:
        hosts = {node.id: node.host for node in self.nodes}
        entries = {entry["ID"]: entry for entry in self.tasks if entry.get("ServiceID") == service["ID"]}
        replicas: dict[tuple[int, str], list[Task]] = {}
        for task in sorted(map(task_of, entries.values()), key=lambda task: task.created, reverse=True):
            replicas.setdefault(place_of(task), []).append(task)
        has_slots = "Replicated" in service["Spec"]["Mode"]
        histories = sorted(replicas.values(), key=lambda tasks: (tasks[0].slot, hosts.get(tasks[0].node, "")))
        for number, history in enumerate(histories, 1):
            for position, task in enumerate(history, 1):
                yield Container(
                    service=name_of(service),
                    index=task.slot if has_slots else number,
                    host=hosts.get(task.node, ""),
                    image=entries[task.id]["Spec"].get("ContainerSpec", {}).get("Image", "").partition("@")[0],
                    id=entries[task.id]["Status"].get("ContainerStatus", {}).get("ContainerID", ""),
                    restarts=sum(earlier.state == "failed" for earlier in history[position:]),
                    task=task,
                )

    def running(self, service: Entry, index: int | None, host: str | None = None) -> Container:
        """Return the first container that runs, of this replica and on this host if they are given."""
        for container in self.containers(service):
            if container.is_running and index in (None, container.index) and host in (None, container.host):
                return container
        name = name_of(service)
        if SCHEDULE_LABEL in labels_of(service):
            raise ClusterError(
                f"job {name} has a container only during a scheduled run",
                next_step=f"use `metalswarm run {name} sh`, which opens a shell in a new container",
            )
        what = f"service {name} has no running replica {index}" if index else f"service {name} is not running"
        raise ClusterError(
            f"{what} on {host}" if host else what,
            next_step=f"run `metalswarm ps --all {name}`, which shows its tasks. `metalswarm run` starts a new one",
        )
