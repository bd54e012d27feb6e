"""A host that cannot be asked does not leave with data that nobody has given up."""

import pytest

from metalswarm.volumes.inspecting.unasked import possible_members
from metalswarm.volumes.records.observe import UNASKED_LABEL
from tests.simulator.histories import play
from tests.simulator.steps import Operator, started

# The database writes on n3 and n4, which the restored swarm does not know. No update has seen these copies.
ROAMED = "start small 770078; by-hand a; off n2; die n3; restore; off n4"


def trace_of(steps: str) -> str:
    result = play(steps.split("; "))
    trace = "\n".join(result.trace)
    assert result.violation is None, trace
    return trace


@pytest.mark.parametrize("edit", ["lose n4", "remove n4", "reinstall n4", "die n2; lose-state; reinstall n4"])
def test_a_silent_host_of_a_restored_swarm_goes_only_with_consent(edit):
    trace = trace_of(f"{ROAMED}; {edit}; up")
    assert "volume shop_data may have newer data on n4, which has not been checked since the swarm" in trace
    assert "`limits.abandon: [n4/shop_data]`" in trace


def test_with_consent_it_leaves():
    assert trace_of("start small 0; restore; lose n4; up; follow 1; status").endswith("status: good")


def test_a_host_that_has_answered_since_the_restore_needs_no_consent():
    with started().running() as simulation:
        operator = Operator(simulation)
        operator.do("restore")
        unasked = simulation.world.swarm.spec["Labels"][UNASKED_LABEL].split()
        assert unasked == sorted(possible_members(simulation.open_stack()[0], "blue")) == ["n1", "n2", "n3", "n4"]
        for step in ("image a", "up refresh", "lose n4", "up"):
            operator.do(step)
        assert operator.outcome.ok, operator.outcome.output
        assert UNASKED_LABEL not in simulation.world.swarm.spec["Labels"]


def test_the_copy_of_a_lost_host_is_not_offered():
    trace = trace_of("start small 770078; by-hand a; off n2; lose n3; up; follow 2")
    assert "has different copies on n2, n3, n4" in trace
    assert "To continue with the copy on n3" not in trace
    assert "n3: has left the swarm" in trace


def test_a_lost_host_stays_while_the_settings_choose_its_copy():
    trace = trace_of("start small 770078; by-hand a; off n2; lose n3; abandon n2 a; abandon n4 a; up")
    assert "error: volume shop_data of service shop_db may be on n3, which does not answer" in trace
    assert "To continue with the copy on n4" in trace
    assert "n3: has left the swarm" not in trace


def test_the_advice_for_the_copy_of_an_evicted_host_is_to_end_its_hold():
    trace = trace_of("start small 0; replicas a 2; up; off n2; hold n2 evict; up; replicas a 1; up; follow 1")
    assert "n2 is on hold (repair): undo that for one update" in trace
