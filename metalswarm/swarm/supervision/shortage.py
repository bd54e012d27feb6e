"""Pools that are too small for the reservations of a service. No I/O."""

from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass

from metalswarm.model.node import Node
from metalswarm.model.service import Service
from metalswarm.model.task import UNPLACED, Task
from metalswarm.swarm.supervision.advice import SwarmServices


@dataclass(frozen=True)
class Shortage:
    """Hosts that a service lacks.

    :ivar pool: the pool that has most of the hosts on which the service may run.
    :ivar hosts: their number if all are like those in the pool. It may be a part, which other services can share.
    """

    pool: str
    hosts: float


def find_shortage(service: Service, tasks: Sequence[Task], seen: SwarmServices) -> Shortage | None:
    """Return what a service lacks; None if all its tasks have a node, or if more hosts would not help."""
    waiting = [task for task in tasks if task.state in UNPLACED and "insufficient resources" in task.message]
    nodes = [node for node in seen.nodes if node.open and node.host in seen.hosts and service.fits(node)]
    if not waiting or not nodes:
        return None
    (pool, _), *_ = Counter(seen.hosts[node.host].pool for node in nodes).most_common()
    places = max(_places(node, service) for node in nodes if seen.hosts[node.host].pool == pool)
    return Shortage(pool, len(waiting) / places) if places else None


def _places(node: Node, service: Service) -> int:
    """Return how many tasks of a service an empty node takes."""
    sizes = zip((node.cpus, node.memory), service.reservations, strict=True)
    return min((size // reserved for size, reserved in sizes if reserved), default=0)
