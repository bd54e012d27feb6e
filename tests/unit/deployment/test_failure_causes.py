"""The causes in the error of a failed release."""

from types import SimpleNamespace

import pytest

from metalswarm.deployment.failure import _Failure
from metalswarm.swarm.tasks.placement import Service
from metalswarm.swarm.tasks.service_state import state_of


@pytest.mark.parametrize("stage", ["started", "completed"])
def test_the_cause_has_the_present_stage_of_the_rollback(stage):
    noted = state_of(Service("web", "web", 1), {"State": "rollback_started"}, [], [])
    release = SimpleNamespace(refusal="", services={"web"}, failures={"web": noted}, unreachable={})
    swarm = SimpleNamespace(entries=[{"Spec": {"Name": "web"}, "UpdateStatus": {"State": f"rollback_{stage}"}}])
    assert [*_Failure(None, release, swarm, []).causes()] == [f"service web: the update has failed (rollback {stage})"]
