"""Replicas that keep a service available while a node is drained."""

from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass

from metalswarm.model.labels import REBALANCE_LABEL
from metalswarm.model.node import Node
from metalswarm.model.service import Service
from metalswarm.model.task import Task, cause_of, replica_histories


@dataclass(frozen=True)
class Replicas:
    """Running replicas of a global service or of one with two or more, seen from one node.

    :ivar here: number of replicas on the node.
    :ivar others: other hosts that run the service and accept tasks.
    :ivar able: other hosts that may run the service and accept tasks.
    :ivar closed: other hosts that may run the service, but are drained or not ready, or fail to run a global one.
    """

    service: Service
    here: int
    others: frozenset[str]
    able: frozenset[str]
    closed: frozenset[str]

    def substitutes(self, changing: Collection[str]) -> frozenset[str]:
        """Return the other hosts that run the service, or that will run it after their change.

        :param changing: hosts that this run changes now.
        """
        return self.others or self.closed & frozenset(changing)

    def are_last(self, changing: Collection[str]) -> bool:
        """Return True if the service stops with this node, although another host can run it.

        :param changing: hosts that this run changes now.
        """
        if self.others or (self.here > 1 and self.service.labels.get(REBALANCE_LABEL) == "false"):
            return False
        return bool(self.able or self.closed & frozenset(changing))

    @property
    def can_move(self) -> bool:
        """Tell whether Swarm can move one replica while another one on this node serves."""
        return self.service.replicas is not None and self.here > 1 and bool(self.able)


def count_replicas(
    services: Iterable[Service],
    tasks: Sequence[Task],
    candidates: Sequence[Node],
    node: str,
) -> tuple[Replicas, ...]:
    """Count the running replicas of the services that run on `node`, by name."""
    running: dict[str, list[str]] = {}
    for task in tasks:
        # A replica that is about to stop still serves, but replaces no other one.
        if task.state == "running" and (task.node == node or task.wanted == "running"):
            running.setdefault(task.service, []).append(task.node)
    others = [candidate for candidate in candidates if candidate.id != node]
    found = []
    for service in sorted(services, key=lambda service: service.name):
        nodes = running.get(service.id, [])
        if ((service.replicas or 0) < 2 and not service.is_global) or node not in nodes:
            continue
        fitting = [candidate for candidate in others if service.fits(candidate)]
        broken = _broken_nodes(service, tasks) if service.is_global else set()
        found.append(
            Replicas(
                service,
                here=nodes.count(node),
                others=frozenset(one.host for one in others if one.open and one.id in nodes),
                able=frozenset(one.host for one in fitting if one.open and one.id not in broken),
                closed=frozenset(one.host for one in fitting if not one.open or one.id in broken),
            )
        )
    return tuple(found)


def _broken_nodes(service: Service, tasks: Iterable[Task]) -> set[str]:
    """Return the nodes on which the task of a global service fails or has ended, so that waiting for it is useless."""
    histories = replica_histories(task for task in tasks if task.service == service.id)
    return {own[-1].node for own in histories if cause_of(own) or own[-1].state == "complete"}
