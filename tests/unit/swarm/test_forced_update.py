"""Redistribution of services over a node that has joined."""

from contextlib import nullcontext
from types import SimpleNamespace
from typing import Any

import pytest

from metalswarm.docker.api import EngineRefused
from metalswarm.errors import ClusterError
from metalswarm.settings.sections.limits import Deadlines
from metalswarm.swarm.supervision import maintain
from metalswarm.wait import Run
from tests.docker_entries import ManagerOf


class Swarm:
    """A service with two tasks on the first of two nodes."""

    host = "n1"

    def __init__(self, ends: str = "completed") -> None:
        self.ends = ends
        self.updates: list[int] = []
        self.is_outdated = False

    def services(self) -> list[dict[str, Any]]:
        update = {"State": self.ends} if self.updates else {}
        entry = {"ID": "s", "Version": {"Index": 7}, "CreatedAt": "2026-01-01T00:00:00Z", "UpdateStatus": update}
        template = {"ForceUpdate": 3}
        return [entry | {"Spec": {"Name": "web", "Mode": {"Replicated": {"Replicas": 2}}, "TaskTemplate": template}}]

    def service(self, _: str) -> dict[str, Any]:
        return self.services()[0]

    def service_tasks(self, _: object) -> list[dict[str, Any]]:
        task = {"ServiceID": "s", "NodeID": "n1", "DesiredState": "running", "CreatedAt": "2026-01-01T00:00:00Z"}
        return [{"ID": str(slot), "Slot": slot, "Status": {"State": "running"}, **task} for slot in (1, 2)]

    def nodes(self) -> list[dict[str, Any]]:
        spec, status = {"Role": "worker", "Availability": "active"}, {"State": "ready"}
        return [{"ID": n, "Spec": spec, "Status": status, "Description": {"Hostname": n}} for n in ("n1", "n2")]

    def service_update(self, service: str, version: int, spec: dict[str, Any]) -> None:
        if self.is_outdated:
            raise EngineRefused("refused", status=500, host="n1", tried="POST", seen="update out of sequence")
        assert version == 7
        self.updates.append(spec["TaskTemplate"]["ForceUpdate"])


@pytest.fixture
def rebalance(monkeypatch: pytest.MonkeyPatch) -> Any:
    lines: list[str] = []
    fleet = SimpleNamespace(deadlines=Deadlines(), clusters={}, facts=lambda _: None)
    ctx: Any = SimpleNamespace(run=Run(progress=lines.append), fleet=fleet)
    monkeypatch.setattr(maintain, "cluster_lock", lambda *_, **__: nullcontext())

    def rebalance(swarm: Swarm) -> list[str]:
        managers = SimpleNamespace(open=lambda _: nullcontext((ManagerOf(swarm), None)))
        monkeypatch.setattr(maintain, "ReachableManagers", lambda *_: managers)
        assert maintain.rebalance(ctx, "blue", ["n2"]) == ("web",)
        return lines

    return rebalance


def test_a_new_node_gets_tasks_by_a_forced_update(rebalance: Any) -> None:
    swarm = Swarm()
    rebalance(swarm)
    assert swarm.updates == [4]


def test_a_service_that_somebody_updates_now_is_skipped(rebalance: Any) -> None:
    swarm = Swarm()
    swarm.is_outdated = True
    assert rebalance(swarm)[-1] == "web: skipped, because another update is running"


def test_a_forced_update_that_fails_is_an_error(rebalance: Any) -> None:
    with pytest.raises(ClusterError, match=r"web was not redistributed: the update has failed \(paused\)") as failed:
        rebalance(Swarm(ends="paused"))
    show, exclude = failed.value.next_step.split("; or ")
    assert show.startswith("run `metalswarm ssh n1 'docker service ps --no-trunc web'`")
    label = "docker service update --label-add metalswarm.rebalance=false web"
    assert exclude == f"exclude it: `metalswarm ssh n1 '{label}'`"
