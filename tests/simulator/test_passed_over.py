"""No operation waits for a host that Pulumi's engine has passed over."""

from pathlib import Path

import pytest

from metalswarm.cluster.rollout_state.registrations import Registrations, RegistrationsFile
from tests.simulator import engine, test_guards
from tests.simulator.edits import WEB
from tests.simulator.simulation import database

start = test_guards.start


def pass_over(monkeypatch, resource, reported):
    """Let updates start nothing for a resource, and write the file as the program does then."""
    plan = engine._Run._plan

    def plan_others(run, name):
        if run.dry or name != resource:
            plan(run, name)
        else:
            RegistrationsFile(Path.cwd(), engine.OWNER).write(reported)

    monkeypatch.setattr(engine._Run, "_plan", plan_others)


@pytest.mark.parametrize(
    "reported",
    [
        Registrations(unanswered={"n5": "BootDevice"}),
        Registrations(skipped={"n5": "BootDevice"}),
        Registrations(finished=["n5"]),
    ],
    ids=["violated plan", "not created", "not targeted"],
)
def test_a_new_volume_does_not_wait_for_a_host_that_gets_no_operation(start, monkeypatch, reported):
    user = start("small")
    pass_over(monkeypatch, "BootDevice n5", reported)
    user.simulation.stacks["crm"] = database(WEB)
    user.play("add")
    began = user.world.clock.now
    outcome = user.simulation.up()
    assert "update DockerStacks blue" in outcome.operations
    assert user.world.clock.now - began < 120, outcome.output
    assert not [error for error in outcome.errors if "may be on n5" not in str(error)]
