"""Swarm replaces a global service's tasks out of turn if another stack's tasks come and go meanwhile."""

import copy

import pytest

from metalswarm.deployment import steps
from tests.simulator import test_guards
from tests.simulator.replicated import SERVICE

start = test_guards.start


def overlaps(user, monkeypatch):
    """Release both stacks, and return whether Swarm was ever updating a service of each."""
    seen, wait = [], steps.await_services

    def wait_and_look(*arguments):
        states = {
            one["Spec"]["Name"]: one.get("UpdateStatus", {}).get("State") for one in user.world.swarm.services.values()
        }
        seen.append({states[SERVICE], states["other_pg"]} == {"updating"})
        return wait(*arguments)

    monkeypatch.setattr(steps, "await_services", wait_and_look)
    user.simulation.stacks["other"]["services"]["pg"]["image"] = "pg:9"
    user.succeeds("pg-version; up")
    return any(seen)


@pytest.mark.parametrize(("minimums", "is_side_by_side"), [("22", False), ("20", False), ("02", False), ("00", True)])
def test_a_global_service_with_a_minimum_is_replaced_alone(start, monkeypatch, minimums, is_side_by_side):
    user = start("small")
    user.play(f"remove-stack a; replicated node.labels.tier == web; minimum {minimums[0]}")
    user.simulation.stacks["other"] = copy.deepcopy(user.simulation.stacks["data"])
    user.succeeds(f"minimum 2; up; minimum {minimums[1]}; up")
    assert overlaps(user, monkeypatch) is is_side_by_side
