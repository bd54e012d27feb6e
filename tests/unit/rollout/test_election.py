"""No other host is out of service while a rolling change replaces the swarm's leader."""

from unittest.mock import MagicMock

import pytest

from metalswarm.cluster.rollout_state.plan import Neighbours, slot_of
from metalswarm.context import Context
from metalswarm.errors import ClusterError
from metalswarm.rollout import drain, handover, quorum
from metalswarm.settings.secrets.credentials import Credentials
from metalswarm.wait import Pending, Run
from tests.unit.rollout.test_summary import three_managers
from tests.unit.small_fleet import small_fleet


@pytest.fixture
def ctx(tmp_path) -> Context:
    return Context.open(small_fleet(tmp_path, three_managers()), Credentials.from_config({}, {}), Run())


def member(ctx, host):
    health = MagicMock(cluster="blue", blocks_quorum=lambda view: None)
    return MagicMock(ctx=ctx, host=host, health=health, ask_manager=lambda what, act: act(None, None))


def step_down(ctx, monkeypatch, election):
    monkeypatch.setattr(drain, "must_hand_over", lambda *_: True)
    monkeypatch.setattr(drain, "hand_over", lambda *_, **__: election())
    drain._step_down(member(ctx, "n1"), MagicMock(), "new CA")


@pytest.mark.parametrize(("patience", "away"), [(20, ["n1"]), (0, ["n1", "n4"])])
def test_the_leader_stops_after_a_worker_has_returned_unless_that_takes_long(ctx, monkeypatch, patience, away):
    seen = []
    monkeypatch.setattr(handover, "_RETURN_SECONDS", patience)
    monkeypatch.setattr(Run, "pause", lambda _, seconds, host=None: seconds and ctx.slots.done("n4"))
    assert all(ctx.slots.take(slot_of(ctx.fleet, host)) is True for host in ("n1", "n4"))
    with ctx.slots.under_way("n1"), ctx.slots.under_way("n4"):
        step_down(ctx, monkeypatch, lambda: seen.extend(ctx.slots.changing(ctx.fleet.hosts)))
    assert seen == away


def test_a_worker_is_not_drained_until_the_election_has_ended_or_failed(ctx, monkeypatch):
    monkeypatch.setattr(quorum, "read_neighbours", lambda *_: Neighbours())
    worker = quorum.Quorum(member(ctx, "n4"))

    def election():
        assert worker.look() == Pending("the swarm elects a new leader first")
        raise ClusterError("no other manager was elected")

    with pytest.raises(ClusterError):
        step_down(ctx, monkeypatch, election)
    assert worker.look() == Neighbours()
