"""A host is not disrupted while its place in the swarm or in Consul is unknown."""

from types import SimpleNamespace
from unittest.mock import MagicMock

import pytest

from metalswarm.cluster.rollout_state.trials import Layer
from metalswarm.context import Context
from metalswarm.docker.api import EngineSilent
from metalswarm.errors import ClusterError
from metalswarm.rollout import health, node, rolling
from metalswarm.rollout.quorum import Quorum
from metalswarm.settings.secrets.credentials import Credentials
from metalswarm.wait import Pending, Run
from tests.unit.rollout.test_summary import three_managers
from tests.unit.small_fleet import small_fleet


@pytest.fixture
def ctx(tmp_path, monkeypatch) -> Context:
    monkeypatch.setattr(health.NodeHealth, "ssh", MagicMock())
    monkeypatch.setattr(health, "observe_unit", lambda *_: SimpleNamespace(up=True))
    monkeypatch.setattr(health, "DockerApi", MagicMock(side_effect=EngineSilent("no answer")))
    monkeypatch.setattr(node, "_HUNG_SECONDS", 0)
    return Context.open(small_fleet(tmp_path, three_managers()), Credentials.from_config({}, {}), Run())


def test_a_host_whose_engine_hangs_is_not_rebooted_undrained(ctx) -> None:
    host = node.RolledNode(ctx, "n4", ctx.access("n4"), Layer.SYSTEM)
    with pytest.raises(ClusterError, match="cannot be drained") as refused, rolling.roll(host, "reboot"):
        pytest.fail("rebooted")
    assert "systemctl restart docker" in refused.value.next_step


def test_an_engine_that_hangs_may_be_restarted(ctx) -> None:
    assert node.RolledNode(ctx, "n4", ctx.access("n4"), Layer.ENGINE).learn() is False


def test_a_consul_server_waits_while_the_voters_are_unknown_also_without_an_engine(ctx, monkeypatch) -> None:
    monkeypatch.setattr(health, "find_leader", MagicMock())
    monkeypatch.setattr(health.NodeHealth, "_ask_consul", lambda *_: Pending("timeout"))
    found = Quorum(node.RolledNode(ctx, "n1", ctx.access("n1"), Layer.SYSTEM)).look()
    assert found == Pending("Consul's voters are unknown: timeout")
