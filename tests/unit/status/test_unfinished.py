"""Docker stacks in `metalswarm status` after an update that has not deployed them."""

import pytest

from metalswarm.commands.status.last_update import unfinished_stacks
from metalswarm.commands.status.report import FleetStatus
from metalswarm.commands.status.stacks import ServiceStatus, StackStatus
from metalswarm.stored.state import State

DONE = {"cluster": "blue", "stacks": {"shop": "1", "wiki": "1"}, "deployed": {}}


@pytest.mark.parametrize(
    ("planned", "outputs", "unfinished"),
    [
        ("1", DONE, set()),
        ("2", DONE, {"shop"}),
        ("2", {**DONE, "begun": True, "unfinished": []}, {"shop"}),
        ("1", {**DONE, "begun": True, "unfinished": ["wiki"]}, {"wiki"}),
        ("2", {**DONE, "begun": True}, {"shop", "wiki"}),
        ("1", {**DONE, "begun": True}, {"shop", "wiki"}),
        ("1", {}, {"shop", "wiki"}),
    ],
)
def test_a_stack_is_unfinished_until_the_state_has_its_deployment(planned, outputs, unfinished):
    plan = {
        "type": "pulumi-python:dynamic/metalswarm:FleetPlan",
        "inputs": {"stacks": {"blue": {"shop": planned, "wiki": "1"}}},
    }
    state = {
        "deployment": {
            "resources": [plan, {"type": "pulumi-python:dynamic/metalswarm:DockerStacks", "outputs": outputs}]
        }
    }
    assert unfinished_stacks(State(state), "blue", ["shop", "wiki"]) == unfinished


def test_an_unfinished_stack_is_a_fault_although_its_tasks_run():
    stack = StackStatus("shop", "blue", (ServiceStatus("shop_db", 1, 1),), unfinished=True)
    found = FleetStatus({}, stacks=(stack,))
    assert (stack.settings.state, found.good) == ("not finished", False)
    assert found.next_step == "run `pulumi up`, which continues or names the cause"
