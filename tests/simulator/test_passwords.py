"""A database's new password is refused before any host changes, also where no preview sees it."""

import json
from dataclasses import replace

import pytest

from metalswarm.components.internal import inputs
from metalswarm.deployment import deploy
from tests.simulator.engine import Outcome, program
from tests.simulator.test_guards import start as start  # the fixture


def up_without_preview(user):
    simulation, outcome = user.simulation, Outcome()
    wanted = program(*simulation.open_stack())
    with simulation.engine.provider(simulation._config(), outcome):
        simulation.engine.update(wanted, simulation.engine.state, outcome)
    return outcome


@pytest.fixture
def user(start, has_docker):
    user = start("small")
    with pytest.MonkeyPatch.context() as patch:
        if not has_docker:
            prepare = inputs.prepare_stacks
            patch.setattr(
                inputs, "prepare_stacks", lambda *given, **named: replace(prepare(*given, **named), written={})
            )
            patch.setattr(deploy, "has_docker", lambda: False)
            patch.setattr(deploy, "normalise_on", lambda ssh: deploy.normalise_here)
        yield user


@pytest.mark.parametrize("has_docker", [True, False])
def test_no_host_changes_before_the_refusal(user, has_docker):
    user.world.declared["own:1"] = ["/var/lib/postgresql/data"]
    service = {"image": "own:1", "environment": {"POSTGRES_PASSWORD": "made-up"}, "deploy": {"replicas": 1}}
    user.simulation.stacks["crm"] = {"services": {"db": service}}
    assert up_without_preview(user).ok
    state = user.simulation.engine.state
    assert "made-up" not in json.dumps(state["DockerStacks blue"].outputs)
    assert "plans" not in state["FleetPlan dev"].inputs

    service["environment"]["POSTGRES_PASSWORD"] = "second"
    user.play("daemon")
    refused = up_without_preview(user)
    assert "service crm_db would ignore its new password" in refused.output
    assert refused.operations == ([] if has_docker else ["update FleetPlan dev"])
    user.simulation.fleet["limits"]["new_passwords"] = [
        refused.output.partition("new_passwords: [")[2].partition("]")[0]
    ]
    assert up_without_preview(user).ok
