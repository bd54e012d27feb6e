"""Pools that are too small for the reservations of a service. No I/O."""

from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from metalswarm.swarm.supervision.advice import SwarmServices
from metalswarm.swarm.tasks.listing import service_of
from metalswarm.swarm.tasks.placement import UNPLACED, NodeCandidate, Task, fits


@dataclass(frozen=True)
class Shortage:
    """Hosts that a service lacks.

    :ivar pool: the pool that has most of the hosts on which the service may run.
    :ivar hosts: their number if all are like those in the pool. It may be a part, which other services can share.
    """

    pool: str
    hosts: float


def find_shortage(entry: Mapping[str, Any], tasks: Sequence[Task], seen: SwarmServices) -> Shortage | None:
    """Return what a service lacks; None if all its tasks have a node, or if more hosts would not help.

    :param entry: the service, as the API lists it.
    """
    waiting = [task for task in tasks if task.state in UNPLACED and "insufficient resources" in task.message]
    wanted = ((entry["Spec"].get("TaskTemplate") or {}).get("Resources") or {}).get("Reservations") or {}
    service = service_of(entry)
    nodes = [node for node in seen.nodes if node.open and node.host in seen.hosts and fits(service, node)]
    if not waiting or not nodes:
        return None
    (pool, _), *_ = Counter(seen.hosts[node.host].pool for node in nodes).most_common()
    places = max(_places(node, wanted) for node in nodes if seen.hosts[node.host].pool == pool)
    return Shortage(pool, len(waiting) / places) if places else None


def _places(node: NodeCandidate, wanted: Mapping[str, Any]) -> int:
    """Return how many tasks with these reservations an empty node takes."""
    sizes = ((node.cpus, wanted.get("NanoCPUs")), (node.memory, wanted.get("MemoryBytes")))
    return min((size // int(part) for size, part in sizes if part), default=0)
