"""The state names the release of the last update. Another release alone changes nothing, and an older one warns."""

from __future__ import annotations

import json

import pytest

from metalswarm.compat.releases import this_release
from tests.engine.test_protect import stack as stack
from tests.unit.small_fleet import document

pytestmark = [pytest.mark.engine, pytest.mark.full]
COVERS = ("metalswarm/compat", "providers/fleet_plan.py")


def plan_inputs(state):
    return next(resource["inputs"] for resource in state["resources"] if resource["type"].endswith(":FleetPlan"))


def test_an_older_release_warns_and_changes_no_resource(stack, tmp_path):
    stack.up_with(document()).expect()
    state = stack.export()
    assert plan_inputs(state)["release"] == this_release()

    plan_inputs(state)["release"] = "99.0.0"
    (tmp_path / "state.json").write_text(json.dumps({"version": 3, "deployment": state}))
    stack.run("stack", "import", "--stack", stack.stack, "--file", str(tmp_path / "state.json")).expect()
    assert "Metalswarm 99.0.0 made the last update" in stack.preview().expect().output
    update = stack.up().expect()
    assert "Metalswarm 99.0.0 made the last update" in update.output
    assert update.changes.keys() == {"same"}
    assert plan_inputs(stack.export())["release"] == this_release()
