"""Pools that are too small for the reservations of a service."""

from pathlib import Path

import pytest

from metalswarm.model.node import Node
from metalswarm.model.service import Service
from metalswarm.model.task import Task
from metalswarm.swarm.supervision.advice import SwarmServices
from metalswarm.swarm.supervision.shortage import Shortage, find_shortage
from tests.unit.proposals.drafts import draft_of

GIB = 2**30
FULL = "no suitable node (insufficient resources on 2 nodes)"


def entry(**reservations: int) -> Service:
    template = {"Resources": {"Reservations": reservations}, "Placement": {"Constraints": ["node.role==worker"]}}
    return Service("s", {"Name": "shop_web", "Mode": {"Replicated": {"Replicas": 9}}, "TaskTemplate": template})


@pytest.mark.parametrize(
    ("reservations", "waiting", "message", "expected"),
    [
        ({"NanoCPUs": 10**9}, 2, FULL, Shortage("web", 0.5)),
        ({"NanoCPUs": 10**9, "MemoryBytes": 8 * GIB}, 4, FULL, Shortage("web", 2)),
        # No host of this kind takes a task.
        ({"MemoryBytes": 32 * GIB}, 1, FULL, None),
        ({"NanoCPUs": 10**9}, 2, "no suitable node (host-mode port already in use on 2 nodes)", None),
        ({"NanoCPUs": 10**9}, 0, FULL, None),
    ],
)
def test_a_service_lacks_as_many_hosts_as_its_waiting_tasks_fill(
    tmp_path: Path, reservations: dict[str, int], waiting: int, message: str, expected: Shortage | None
) -> None:
    hosts = draft_of(tmp_path).fleet.hosts
    nodes = [
        Node(name, name, "manager" if host.is_manager else "worker", cpus=4 * 10**9, memory=16 * GIB)
        for name, host in hosts.items()
        if host.cluster
    ]
    tasks = [Task(f"t{at}", "s", at, "", "pending", "running", "2026", message) for at in range(waiting)]
    tasks.append(Task("t", "s", 9, "n4", "running", "running", "2026"))
    assert find_shortage(entry(**reservations), tasks, SwarmServices(nodes=nodes, hosts=hosts)) == expected
