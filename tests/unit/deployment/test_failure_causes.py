"""The causes in the error of a failed release."""

from types import SimpleNamespace

import pytest

from metalswarm.deployment.failure import _Failure
from metalswarm.model.service_state import state_of
from metalswarm.model.snapshot import Snapshot
from tests.docker_entries import plain_service


@pytest.mark.parametrize("stage", ["started", "completed"])
def test_the_cause_has_the_present_stage_of_the_rollback(stage):
    noted = state_of(plain_service("web", "web", 1, update_state="rollback_started"), [], [])
    release = SimpleNamespace(refusal="", services={"web"}, failures={"web": noted}, unreachable={})
    swarm = Snapshot([plain_service("web", "web", 1, update_state=f"rollback_{stage}")])
    assert [*_Failure(None, release, swarm).causes()] == [f"service web: the update has failed (rollback {stage})"]
