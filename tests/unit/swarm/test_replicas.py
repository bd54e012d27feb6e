"""Replicas that keep a service available while its node is drained."""

from dataclasses import dataclass, field
from types import SimpleNamespace
from typing import Any

import pytest

from metalswarm.cluster.rollout_state.plan import Group, Slot
from metalswarm.cluster.rollout_state.slots import RolloutSlots
from metalswarm.swarm.membership.drain import WorkLeft, drain_replaced
from metalswarm.wait import Run
from tests.docker_entries import ManagerOf

HOSTS = {"a": "n4", "b": "n5", "c": "n6"}


@dataclass
class Swarm:
    """Managers of a swarm with one service, as their API answers.

    :ivar running: nodes of the running replicas.
    :ivar closed: nodes that are drained.
    :ivar places: nodes that Swarm chooses when it places the replicas again.
    :ivar updates_for: number of requests for the service until that is complete.
    """

    running: list[str]
    closed: set[str] = field(default_factory=set)
    places: list[str] = field(default_factory=list)
    replicas: int = 2
    labels: dict[str, str] = field(default_factory=dict)
    drained: list[str] = field(default_factory=list)
    forced: int = 0
    host: str = "n1"
    is_global: bool = False
    rejected: list[str] = field(default_factory=list)
    updates_for: int = 0

    def drain(self) -> None:
        self.drained.append("a, during an update" if self.updates_for > 0 else "a")

    def service(self, _: str) -> dict[str, Any]:
        template = {"Placement": {"Constraints": ["node.labels.tier==web"]}}
        spec = {"Name": "shop", "Mode": {"Replicated": {"Replicas": self.replicas}}, "TaskTemplate": template}
        spec |= {"Mode": {"Global": {}}} if self.is_global else {}
        self.updates_for -= self.forced
        status = {"UpdateStatus": {"State": "updating" if self.updates_for > 0 else "completed"}} if self.forced else {}
        return {"ID": "s", "Version": {"Index": 1}, "Spec": {**spec, "Labels": self.labels}, **status}

    def services(self) -> list[dict[str, Any]]:
        return [self.service("s")]

    def service_update(self, _: str, version: int, spec: dict[str, Any]) -> None:
        assert version == 1
        assert spec["TaskTemplate"]["ForceUpdate"] == 1
        self.forced += 1
        self.running = self.places

    def nodes(self) -> list[dict[str, Any]]:
        return [
            {
                "ID": id_,
                "Version": {"Index": 1},
                "Spec": {"Labels": {"tier": "web"}, "Availability": "drain" if id_ in self.closed else "active"},
                "Status": {"State": "ready"},
                "Description": {"Hostname": host},
            }
            for id_, host in HOSTS.items()
        ]

    def swarm(self) -> dict[str, Any]:
        return {"ID": "swarm"}

    def service_tasks(self, _: object) -> list[dict[str, Any]]:
        state = {"DesiredState": "running", "Status": {"State": "running"}, "CreatedAt": "2026-01-01T00:00:00Z"}
        return [
            {"ID": f"t{slot}", "ServiceID": "s", "NodeID": node, "Slot": slot, **state}
            for slot, node in enumerate(self.running, 1)
        ] + [
            {"ID": node, "ServiceID": "s", "NodeID": node, **state, "Status": {"State": "rejected", "Err": "no image"}}
            for node in self.rejected
        ]

    def tasks(self, node: str) -> list[dict[str, Any]]:
        return [task for task in self.service_tasks(()) if task["NodeID"] == node]


def empty(swarm: Swarm, slots: RolloutSlots | None = None, *, seconds: float = 0.0) -> Swarm:
    """Drain node a of a swarm."""
    fleet = SimpleNamespace(clusters={}, facts=lambda host: None)
    ctx: Any = SimpleNamespace(
        declared_minimums=lambda *_: {},
        run=Run(),
        slots=slots or RolloutSlots(),
        fleet=fleet,
        shared=lambda kind: kind(),
    )
    manager = ManagerOf(swarm)
    drain_replaced(ctx, "blue", manager, "a", swarm.drain, deadline=ctx.run.deadline(seconds), host="n4")
    return swarm


@pytest.mark.parametrize(
    "swarm",
    [
        Swarm(["a", "b"]),
        Swarm(["b", "c"]),
        Swarm(["a"], replicas=1),
        Swarm(["a", "a"], closed={"b", "c"}),
    ],
    ids=["runs on another node too", "not here", "one replica", "no other node can run it"],
)
def test_a_node_is_drained_at_once_if_no_service_ends_with_it(swarm: Swarm) -> None:
    assert empty(swarm).drained == ["a"]
    assert not swarm.forced


def test_the_tasks_of_a_removed_service_keep_no_node() -> None:
    swarm = Swarm(["a"])
    swarm.services = list  # type: ignore[method-assign]
    assert empty(swarm).drained == ["a"]


def test_the_last_running_replica_is_not_drained() -> None:
    swarm = Swarm(["a"])
    with pytest.raises(WorkLeft, match="shop runs on no other node") as stuck:
        empty(swarm)
    assert not swarm.drained
    assert "set `hosts.n4.on_stuck: force`" in stuck.value.next_step


def test_a_node_waits_for_a_drained_one_that_returns() -> None:
    slots = RolloutSlots()
    swarm = Swarm(["a"], closed={"b", "c"})
    assert empty(swarm, slots).drained == ["a"], "nothing is done about the others"
    swarm.drained.clear()
    slots.take(Slot("n5", 5, Group("pool web", 1)))
    with pytest.raises(WorkLeft):
        empty(swarm, slots)
    assert not swarm.drained


def test_replicas_that_all_run_on_one_node_are_placed_again_first() -> None:
    swarm = empty(Swarm(["a", "a"], places=["b", "a"]), seconds=5)
    assert (swarm.forced, swarm.drained) == (1, ["a"])
    swarm = empty(Swarm(["a", "a"], places=["a", "a"]), seconds=5)
    assert (swarm.forced, swarm.drained) == (1, ["a"]), "Swarm found no other node"
    swarm = empty(Swarm(["a", "a"], labels={"metalswarm.rebalance": "false"}))
    assert (swarm.forced, swarm.drained) == (0, ["a"])


@pytest.mark.parametrize("holds_lock", [30.0, 0.0])
def test_a_drain_waits_for_the_end_of_its_own_update_which_swarm_would_pause(monkeypatch, holds_lock: float) -> None:
    monkeypatch.setattr("metalswarm.swarm.membership.drain._MOVE_SECONDS", holds_lock)
    assert empty(Swarm(["a", "a"], places=["b", "a"], updates_for=8), seconds=60).drained == ["a"]


def test_a_slow_update_does_not_fail_the_drain(monkeypatch) -> None:
    monkeypatch.setattr("metalswarm.swarm.membership.drain._MOVE_SECONDS", 0.0)
    assert empty(Swarm(["a", "a"], places=["b", "a"], updates_for=999), seconds=5).drained == ["a, during an update"]


def test_the_last_task_of_a_global_service_stays_until_another_one_runs() -> None:
    with pytest.raises(WorkLeft, match="shop runs on no other node"):
        empty(Swarm(["a"], is_global=True))
    assert empty(Swarm(["a", "b"], is_global=True)).drained == ["a"]


def test_a_global_service_that_was_broken_on_the_other_nodes_blocks_no_drain() -> None:
    assert empty(Swarm(["a"], is_global=True, rejected=["b", "c"])).drained == ["a"]
    slots = RolloutSlots()
    slots.take(Slot("n5", 5, Group("pool web", 1)))
    with pytest.raises(WorkLeft):  # the change of n5 may have broken it
        empty(Swarm(["a"], is_global=True, rejected=["b", "c"]), slots)
