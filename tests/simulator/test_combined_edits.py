"""Edits that get in each other's way in one update. Each pair works, or is refused before a host is changed."""

from unittest.mock import create_autospec

import pytest

from metalswarm.providers.manager_node import ManagerNodeProvider
from metalswarm.providers.swarm_node import SwarmNodeProvider
from metalswarm.stackengine import node
from tests.simulator import test_guards
from tests.simulator.test_guards import Start

start = test_guards.start


def test_a_manager_is_replaced_and_reinstalled_while_its_successor_restarts(start: Start) -> None:
    user = start("large")
    user.simulation.fleet["clusters"]["blue"]["managers"] = ["n1", "n2", "n4"]
    pools = user.simulation.fleet["pools"]
    pools["web"]["hosts"].remove("n4")
    pools["core"]["hosts"].append("n4")
    operations = user.succeeds("reinstall n3; patch core; up").operations
    assert operations.index("update SwarmNode n4") < operations.index("create SwarmNode n3")


@pytest.fixture
def removed(monkeypatch: pytest.MonkeyPatch):
    """Delete StackEngine's resource of a host before its node, as Pulumi does. Give the call that removes it."""
    remove, leave = create_autospec(node.remove_manager_node), SwarmNodeProvider.delete_remote

    def both(self: SwarmNodeProvider, props: dict) -> None:
        ManagerNodeProvider().delete_remote(props)
        leave(self, props)

    monkeypatch.setattr(node, "remove_manager_node", remove)
    monkeypatch.setattr("metalswarm.providers.manager_node.spec_of", lambda kind, props: props["host"])
    monkeypatch.setattr(SwarmNodeProvider, "delete_remote", both)
    return remove


@pytest.mark.parametrize("service", ["db", "web"])
def test_a_service_is_unpinned_and_its_host_leaves_with_stackengine(start: Start, removed, service: str) -> None:
    user = start("mixed")
    placement = {"constraints": ["node.hostname == n4"]}
    user.simulation.stacks["blog"]["services"][service]["deploy"]["placement"] = placement
    user.succeeds("up")
    placement["constraints"] = []
    user.do("remove n4")
    user.simulation.fleet["pools"]["spare"] = {"purpose": "free", "hosts": ["n4"], "generation": 1, "power": "off"}
    user.succeeds("up")
    assert removed.call_args.args[1] == "n4"
    assert {host.name for host, _ in user.world.containers(f"blog_{service}")} & {"n1", "n2", "n3"}


def test_a_new_ca_is_refused_while_a_host_on_hold_runs(start: Start) -> None:
    user = start("small")
    held = next(name for name in ("n3", "n4") if name != user.db()[0].name)
    user.succeeds(f"hold {held}; up")
    user.simulation.fleet["clusters"]["blue"]["identity"] = {"ca": 2}
    assert f"a new CA would cut off {held} from Consul" in user.is_refused("up")
    assert user.outcome.operations == ["update FleetPlan dev"]
    user.succeeds(f"off {held}; up")


def test_a_manager_is_reinstalled_while_new_managers_restart(start: Start) -> None:
    user = start("large")
    user.simulation.fleet["clusters"]["blue"]["managers"] += ["n4", "n5"]
    user.succeeds("reinstall n3; patch web; up")


def test_a_consul_server_is_replaced_and_reinstalled_while_its_successor_restarts(start: Start) -> None:
    user = start("large")
    consul = user.simulation.fleet["clusters"]["blue"]["consul"] = {"servers": ["n1", "n2", "n4"]}
    user.succeeds("up")
    consul["servers"] = ["n1", "n2", "n5"]
    operations = user.succeeds("reinstall n4; patch web; up").operations
    # The real server does not leave before its successor votes.
    assert operations.index("update ConsulMember n5") < operations.index("delete ConsulMember n4")


def test_a_ring_member_is_replaced_and_reinstalled_while_its_successor_restarts(start: Start, monkeypatch) -> None:
    user = start("large")

    def members(_: object) -> frozenset[str]:
        return frozenset({"n4", "n5"} if "/var/lib/metalswarm/upgraded" in user.world.hosts["n5"].files else {"n4"})

    def leave(self: SwarmNodeProvider, props: dict, real=SwarmNodeProvider.delete_remote) -> None:
        assert "n5" in members(None), "it would wait for n5 in the rollout slot that n5 needs"
        real(self, props)

    monkeypatch.setattr("metalswarm.stackengine.ring.wanted_admins", lambda *_: ["n5"])
    monkeypatch.setattr("metalswarm.stackengine.ring.RingRecord.read", members)
    monkeypatch.setattr(SwarmNodeProvider, "delete_remote", leave)
    user.succeeds("reinstall n4; patch web; up")


@pytest.mark.parametrize("before", ["patch web", "off n2"])
def test_two_reinstalled_managers_do_not_wait_for_each_other(start: Start, before: str) -> None:
    user = start("large")
    user.simulation.fleet["clusters"]["blue"]["managers"] += ["n4", "n5"]
    user.succeeds("up")
    user.succeeds(f"{before}; reinstall n2; reinstall n3; up")
