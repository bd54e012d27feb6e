"""The state names the release of the last update. Another release alone changes nothing, an older one is refused."""

import json

import pytest

from metalswarm.stored.formats import FORMAT
from metalswarm.stored.versions import this_version
from tests.engine.test_protect import stack as stack
from tests.unit.small_fleet import document

pytestmark = [pytest.mark.engine, pytest.mark.full]
COVERS = ("metalswarm/stored", "providers/fleet_plan.py")


def plan_inputs(state):
    return next(resource["inputs"] for resource in state["resources"] if resource["type"].endswith(":FleetPlan"))


def outputs_by_urn(state):
    """Leave out Pulumi's provider, which stores the configuration of every run."""
    resources = (resource for resource in state["resources"] if not resource["type"].startswith("pulumi:providers:"))
    return {resource["urn"]: resource.get("outputs") for resource in resources}


def test_an_older_release_may_refresh_and_needs_a_consent_to_update_or_destroy(stack, tmp_path):
    stack.up_with(document()).expect()
    state = stack.export()
    assert plan_inputs(state)["release"] == this_version()

    plan_inputs(state)["release"] = "99.0.0"
    (tmp_path / "state.json").write_text(json.dumps({"version": 3, "deployment": state}))
    stack.run("stack", "import", "--stack", stack.stack, "--file", str(tmp_path / "state.json")).expect()
    consent = f"99.0.0 to {this_version()}"
    assert f"`limits.downgrade: {consent}`" in " ".join(stack.up().expect(ok=False).output.split())
    before = len(state["resources"])
    refused = stack.run("destroy", "--yes", "--run-program", "--stack", stack.stack).expect(ok=False)
    assert f"`limits.downgrade: {consent}`" in " ".join(refused.output.split())
    assert len(stack.export()["resources"]) == before
    stack.run("refresh", "--yes", "--run-program", "--stack", stack.stack).expect()
    assert plan_inputs(stack.export())["release"] == "99.0.0"
    stack.up_with(document() | {"limits": {"downgrade": consent}}).expect()
    assert plan_inputs(stack.export())["release"] == this_version()


def test_a_state_of_a_newer_format_is_refused_even_with_the_consent(stack, tmp_path):
    stack.up_with(document()).expect()
    state = stack.export()
    assert plan_inputs(state)["format"] == FORMAT

    plan_inputs(state).update(release="99.0.0", format=FORMAT + 1)
    (tmp_path / "state.json").write_text(json.dumps({"version": 3, "deployment": state}))
    stack.run("stack", "import", "--stack", stack.stack, "--file", str(tmp_path / "state.json")).expect()
    outcomes = [stack.up_with(document() | {"limits": {"downgrade": f"99.0.0 to {this_version()}"}})]
    for command in ("refresh", "destroy"):
        outcomes.append(stack.run(command, "--yes", "--run-program", "--stack", stack.stack))
    for outcome in outcomes:
        assert f"the stack's state has format {FORMAT + 1}" in " ".join(outcome.expect(ok=False).output.split())
        assert "unexpected" not in outcome.output
    assert outputs_by_urn(stack.export()) == outputs_by_urn(state)
