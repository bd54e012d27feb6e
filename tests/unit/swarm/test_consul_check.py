"""An update ends when Consul too has seen the host's swarm port, so that `metalswarm status` agrees at once."""

from types import SimpleNamespace
from typing import Any

import pytest

from metalswarm.consul.plan import Voters
from metalswarm.model.node import Role
from metalswarm.rollout import health as rollout
from metalswarm.rollout.health import NodeHealth
from metalswarm.settings.sections.swarm import SwarmSpec
from metalswarm.swarm.membership import join
from metalswarm.swarm.plan import LocalState
from metalswarm.swarm.spec import NodeResult, NodeSpec
from metalswarm.swarm.state import Local, View
from metalswarm.wait import Pending, Run
from tests.unit.small_fleet import small_fleet
from tests.unit.swarm.test_patience import node

PORT_SEEN = {"serfHealth": "passing", "swarm-gossip": "passing"}


@pytest.mark.parametrize("checks", [{}, {"serfHealth": "passing", "swarm-gossip": "critical"}, PORT_SEEN])
def test_a_node_has_joined_when_consul_has_seen_its_port(tmp_path, monkeypatch, checks: dict[str, str]) -> None:
    for change in ("change", "remove_swarm_port", "copy_recorded", "fit_ingress"):
        monkeypatch.setattr(join, change, lambda *a, **k: None)
    started: list[object] = []
    monkeypatch.setattr(join, "start_stopped", lambda ctx, ssh: started.append(ssh))
    monkeypatch.setattr(join, "CHECK_SECONDS", 0)
    fleet, found = small_fleet(tmp_path), node("n2")
    member: Any = object.__new__(join._Member)
    member.ctx = SimpleNamespace(fleet=fleet, run=Run())
    member.host, member.ssh, member.api, member.before_edit = "n2", "SSH to n2", None, None
    member.spec = NodeSpec("n2", fleet.hosts["n2"].access, "blue", Role.WORKER, SwarmSpec())
    member.record = SimpleNamespace(images=dict, checks=lambda host: checks, publish_checks=lambda: None)
    member._await_healthy = lambda *a: found
    local = Local("n2", LocalState.ACTIVE, node=found.id, swarm="s1", role=Role.WORKER)
    done = member._settle(local, (None, View("s1", (found,))), Run().deadline(60))
    assert isinstance(done, NodeResult if checks == PORT_SEEN else Pending)
    assert started == ([] if checks == PORT_SEEN else ["SSH to n2"]), "nothing waits for an agent that was stopped"


@pytest.mark.parametrize(
    ("checks", "healthy", "waits"),
    [
        (PORT_SEEN, {"n1"}, True),
        ({"serfHealth": "passing"}, {"n1"}, Pending("Consul's check swarm-gossip is missing")),
        ({"swarm-gossip": "critical"}, {"n1"}, Pending("Consul's check serfHealth is missing")),
        ({**PORT_SEEN, "serfHealth": "critical"}, {"n1"}, Pending("Consul's check serfHealth is critical")),
        (PORT_SEEN, set(), Pending("not a healthy voter yet")),
    ],
)
def test_a_host_is_back_when_all_of_consul_says_so(tmp_path, monkeypatch, checks, healthy, waits) -> None:
    started: list[object] = []
    monkeypatch.setattr(rollout, "start_stopped", lambda ctx, ssh: started.append(ssh))
    ctx: Any = SimpleNamespace(fleet=small_fleet(tmp_path))
    health: Any = NodeHealth(ctx, "n1", ctx.fleet.hosts["n1"].access)
    health.node = "id1"
    health._ask_consul = lambda spec: (checks, Voters(frozenset({"n1"}), frozenset(healthy)))
    health.ssh = lambda: "SSH to n1"
    health._is_removed_from_consul = lambda spec: False
    assert health._alive(None) == waits
    assert started == ([] if checks == PORT_SEEN else ["SSH to n1"]), "nothing waits for an agent that was stopped"
