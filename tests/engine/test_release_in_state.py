"""The state names the release of the last update. Another release alone changes nothing, an older one is refused."""

import json

import pytest

from metalswarm.compat.releases import this_release
from tests.engine.test_protect import stack as stack
from tests.unit.small_fleet import document

pytestmark = [pytest.mark.engine, pytest.mark.full]
COVERS = ("metalswarm/compat", "providers/fleet_plan.py")


def plan_inputs(state):
    return next(resource["inputs"] for resource in state["resources"] if resource["type"].endswith(":FleetPlan"))


def test_an_older_release_may_refresh_and_needs_a_consent_to_update_or_destroy(stack, tmp_path):
    stack.up_with(document()).expect()
    state = stack.export()
    assert plan_inputs(state)["release"] == this_release()

    plan_inputs(state)["release"] = "99.0.0"
    (tmp_path / "state.json").write_text(json.dumps({"version": 3, "deployment": state}))
    stack.run("stack", "import", "--stack", stack.stack, "--file", str(tmp_path / "state.json")).expect()
    consent = f"99.0.0 to {this_release()}"
    assert f"`limits.downgrade: {consent}`" in " ".join(stack.up().expect(ok=False).output.split())
    before = len(state["resources"])
    refused = stack.run("destroy", "--yes", "--run-program", "--stack", stack.stack).expect(ok=False)
    assert f"`limits.downgrade: {consent}`" in " ".join(refused.output.split())
    assert len(stack.export()["resources"]) == before
    stack.run("refresh", "--yes", "--run-program", "--stack", stack.stack).expect()
    assert plan_inputs(stack.export())["release"] == "99.0.0"
    stack.up_with(document() | {"limits": {"downgrade": consent}}).expect()
    assert plan_inputs(stack.export())["release"] == this_release()
