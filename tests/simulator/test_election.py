"""The election that a restart of the leader causes: hung requests during it, and unknown nodes after it."""

import httpx
import pytest

from tests.simulator import connections, docker, test_guards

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


@pytest.mark.parametrize(("election", "answer", "noticed"), [(11, 0, 19), (19, 0, 27), (11, 3, 40)])
def test_an_update_notices_the_new_leader_soon_and_also_if_managers_are_slow(
    start, monkeypatch, election, answer, noticed
):
    user, request, asked = start("large"), connections.Ssh.request, []
    world, clock, leader = user.world, user.world.clock, user.world.swarm.leader

    def hanging(session, method, path, **options):
        if world.swarm.leader != leader and not world.hosts["n1"].running:
            asked.append((session.host.name, clock.now))
            seconds = float("inf") if clock.now < asked[0][1] + election else answer
            clock.spend(min(seconds, options["timeout"]))
            clock.stir()  # the simulator then polls again within 6 s
            if seconds > options["timeout"]:
                raise httpx.ReadTimeout("timed out")
        return request(session, method, path, **options)

    monkeypatch.setattr(connections.Ssh, "request", hanging)
    user.succeeds("daemon; up")
    assert {name for name, _ in asked} == {"n2", "n3"}, "no worker is asked"
    assert election <= asked[-1][1] - asked[0][1] < noticed
