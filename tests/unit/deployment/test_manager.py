"""Which answers of `docker stack deploy` are repeated, and which refuse the release."""

from types import SimpleNamespace
from unittest.mock import MagicMock

import pytest

from metalswarm.deployment import manager
from metalswarm.deployment.command import Answer
from metalswarm.wait import Run

BEING_PROMOTED = (
    'this node is not a swarm manager. Use "docker swarm init" or "docker swarm join" to connect this node to swarm '
    "and try again"
)


@pytest.mark.parametrize(
    ("errors", "refusal", "attempts"),
    [(BEING_PROMOTED, "", 2), ("update out of sequence", "", 2), ("invalid value horse", "invalid value horse", 1)],
)
def test_only_a_passing_refusal_is_repeated(monkeypatch, errors, refusal, attempts):
    deploy_on = MagicMock(side_effect=[Answer(1, "", errors, ""), Answer(0, "", "", "")])
    monkeypatch.setattr(manager, "deploy_on", deploy_on)
    for name in ("newest_manager", "await_rollbacks", "needed_registries"):
        monkeypatch.setattr(manager, name, MagicMock())
    ctx = MagicMock(run=Run())
    ctx.fleet.deadlines.swarm = 30
    stack = SimpleNamespace(name="shop", document={"services": {}})
    assert manager.deploy_stack(ctx, "blue", MagicMock(), stack, "never") == refusal
    assert deploy_on.call_count == attempts
