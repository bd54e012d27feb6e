"""Who may be changed without a swarm leader, and which host proves a change for which others."""

from contextlib import nullcontext
from dataclasses import replace
from unittest.mock import MagicMock

import pytest

from metalswarm.cluster.rollout_state.disrupt import Repair
from metalswarm.cluster.rollout_state.plan import Neighbours, slot_of
from metalswarm.cluster.rollout_state.slots import WaveStopped
from metalswarm.cluster.rollout_state.trials import Layer
from metalswarm.context import Context
from metalswarm.rollout import comeback, quorum, rolling
from metalswarm.rollout.health import NodeHealth
from metalswarm.rollout.node import RolledNode
from metalswarm.settings.secrets.credentials import Credentials
from metalswarm.wait import Pending, Run
from tests.lab.scenario import patched
from tests.unit.rollout.test_summary import three_managers
from tests.unit.small_fleet import document, small_fleet

WHY = "upgrade for march"


@pytest.fixture
def context(tmp_path, monkeypatch):
    def learn(self):
        self.node, self.is_manager = "id" if self.cluster else None, self._host == "n1"
        return self.node

    def open_context(wanted):
        fleet = small_fleet(tmp_path, wanted)
        fleet = replace(fleet, deadlines=replace(fleet.deadlines, swarm=0))
        return Context.open(fleet, Credentials.from_config({}, {}), Run())

    monkeypatch.setattr(NodeHealth, "learn", learn)
    monkeypatch.setattr(NodeHealth, "ssh", lambda _: MagicMock(read=lambda path: None))
    monkeypatch.setattr(NodeHealth, "manager", lambda _: nullcontext(None))
    monkeypatch.setattr(NodeHealth, "await_back", MagicMock())
    monkeypatch.setattr(comeback, "await_container", MagicMock())
    for name in ("renew_expired", "prepare_drain", "drain"):
        monkeypatch.setattr(rolling, name, MagicMock())
    monkeypatch.setattr(quorum, "_ELECTION_SECONDS", 0)
    return open_context


def roll(ctx, host, layer=Layer.SYSTEM, why=WHY):
    return rolling.roll(RolledNode(ctx, host, ctx.access(host), layer), why)


@pytest.mark.parametrize(
    ("layer", "why", "consul", "seen"),
    [
        (Layer.SYSTEM, WHY, None, "its tasks still run"),
        (Layer.ENGINE, "configuration changed", None, "its tasks still run"),
        (Layer.ENGINE, Repair("lost rules"), Pending("Consul: 2 of 3 voters are healthy"), "2 of 3 voters"),
    ],
)
def test_a_manager_of_a_swarm_without_a_leader_is_not_taken_down(context, monkeypatch, layer, why, consul, seen):
    monkeypatch.setattr(NodeHealth, "blocks_consul", lambda _: consul)
    with pytest.raises(WaveStopped, match=seen), roll(context(three_managers()), "n1", layer, why):
        pytest.fail("changed without a drain")


def test_it_is_repaired_if_consul_can_spare_it(context, monkeypatch):
    monkeypatch.setattr(NodeHealth, "blocks_consul", lambda _: None)
    with roll(ctx := context(three_managers()), "n1", Layer.ENGINE, Repair("lost rules")):
        assert ctx.slots.holds("n1")
    assert not rolling.drain.called


@pytest.mark.parametrize(("first", "waits"), [("n3", True), ("n1", False)], ids=["without Docker", "swarm node"])
def test_a_host_proves_an_upgrade_only_for_hosts_with_the_same_checks(context, monkeypatch, first, waits):
    pools = {"core": {"hosts": ["n1", "n2", "n5"], "max_unavailable": 2}, "engines": {"purpose": "ready"}}
    ctx = context(patched(document(), {"pools": pools}))
    monkeypatch.setattr(quorum.Quorum, "look", lambda _: Neighbours())
    with roll(ctx, first):
        pass
    with roll(ctx, "n2"):
        same = replace(slot_of(ctx.fleet, "n5"), edits=ctx.slots._held["n2"].slot.edits)
        assert isinstance(ctx.slots.take(same), Pending) is waits
