"""After an election, the new leader lists a node as unknown until that node has connected to it."""

import pytest

from tests.simulator import docker, test_guards

start = test_guards.start


@pytest.mark.parametrize(("seconds", "returns"), [(280, True), (10**6, False)])
def test_a_rolling_change_waits_for_the_nodes_that_its_election_has_disconnected(start, monkeypatch, seconds, returns):
    user, describe, elected = start("large"), docker._node, []
    leader, clock = user.world.swarm.leader, user.world.clock

    def listed(swarm, node):
        entry = describe(swarm, node)
        if swarm.leader != leader and node.host == "n4":
            elected.append(clock.now)
            if clock.now < elected[0] + seconds:
                entry["Status"]["State"] = "unknown"
        return entry

    monkeypatch.setattr(docker, "_node", listed)
    user.succeeds("patch core; up")
    assert (clock.now >= elected[0] + seconds) == returns
    assert any("some nodes have not connected again" in line for line in user.world.trace) != returns
