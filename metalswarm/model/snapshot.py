"""A swarm at one moment."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property

from metalswarm.model.node import Node
from metalswarm.model.service import Service
from metalswarm.model.task import Task, replica_histories, tasks_by_service
from metalswarm.model.volume import Binding


@dataclass(frozen=True)
class Snapshot:
    """Services, tasks, nodes and bound volumes, as a manager lists them. Compose files and records give only services.

    :ivar bindings: by volume.
    """

    services: Sequence[Service] = ()
    tasks: Sequence[Task] = ()
    nodes: Sequence[Node] = ()
    bindings: Mapping[str, Binding] = field(default_factory=dict)

    @cached_property
    def by_name(self) -> Mapping[str, Service]:
        return {service.name: service for service in self.services}

    def tasks_of(self, name: str) -> Sequence[Task]:
        """Return the tasks of a service, the newest last; none for a service that is gone."""
        return self._tasks.get(self.by_name[name].id, ()) if name in self.by_name else ()

    @cached_property
    def returns_by_stack(self) -> Mapping[str, Mapping[str, str]]:
        """Time at which each server last started after a release or the absence of a host, by stack and service ID."""
        returns: dict[str, dict[str, str]] = {}
        for server in (service for service in self.services if service.is_server):
            for *earlier, newest in replica_histories(self.tasks_of(server.name)):
                ended_by_itself = bool(earlier) and earlier[-1].state in ("failed", "complete")
                if newest.state == "running" and not ended_by_itself:
                    times = returns.setdefault(server.stack, {})
                    times[server.id] = max(times.get(server.id, ""), newest.changed)
        return returns

    @cached_property
    def node_hosts(self) -> Mapping[str, str]:
        """Host of each node, by the node's ID."""
        return {node.id: node.host for node in self.nodes}

    def node(self, id_: str) -> Node | None:
        return self._nodes.get(id_)

    def node_of(self, host: str) -> Node | None:
        """Return the node of a host. One that has joined again may still have its old entry too."""
        own = (node for node in self.nodes if node.host == host)
        return max(own, key=lambda node: node.open, default=None)

    @cached_property
    def _tasks(self) -> Mapping[str, Sequence[Task]]:
        return tasks_by_service(self.tasks)

    @cached_property
    def _nodes(self) -> Mapping[str, Node]:
        return {node.id: node for node in self.nodes}
