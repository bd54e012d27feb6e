"""Reasons against switching a server by hand."""

import pytest

from metalswarm.commands.power.plan import Group, System, describe_outages, owner_objection, quorum_objection
from metalswarm.model.node import Node
from metalswarm.model.snapshot import Snapshot
from metalswarm.model.task import Task
from tests.docker_entries import plain_service

RUNS, HUNG, NO_JUMP = System(), System(unread="silent", silent=True), System(unread="its jump host is down")


def group(voters: str, healthy: str) -> Group:
    return Group("Consul servers of blue", frozenset(voters), frozenset(healthy))


@pytest.mark.parametrize(
    ("voters", "healthy", "refused"),
    [
        ("abc", "abc", False),
        ("abc", "ab", True),
        ("abc", "bc", False),
        ("a", "a", True),
        ("ab", "ab", True),
        ("abcde", "abcd", False),
        ("abcde", "abc", True),
        ("bc", "bc", False),
    ],
)
@pytest.mark.parametrize("system", [RUNS, HUNG])
def test_a_host_that_the_majority_needs_is_refused(voters: str, healthy: str, refused: bool, system: System) -> None:
    assert bool(quorum_objection("a", system, group(voters, healthy))) is refused


def test_the_refusal_counts_the_voters() -> None:
    said = quorum_objection("a", RUNS, group("abc", "ab"))
    assert said == "the Consul servers of blue would lose their quorum: 1 of 3 would remain, 2 needed"


@pytest.mark.parametrize(
    ("system", "reachable", "refused"),
    [(HUNG, True, False), (HUNG, False, True), (RUNS, True, True), (NO_JUMP, True, True)],
)
def test_without_a_leader_only_a_hung_host_is_switched(system: System, reachable: bool, refused: bool) -> None:
    unknown = Group("Swarm managers of blue", unread="no leader", reachable=reachable)
    assert bool(quorum_objection("a", system, unknown)) is refused


@pytest.mark.parametrize(
    ("system", "in_state", "refused"),
    [
        (System("shop/prod"), False, False),
        (System("shop/staging"), True, True),
        (RUNS, False, False),
        (HUNG, True, False),
        (HUNG, False, True),
        (System(unread="another host key", doubtful=True), True, True),
    ],
)
def test_a_server_that_may_have_another_owner_is_refused(system: System, in_state: bool, refused: bool) -> None:
    assert bool(owner_objection(system, owner="shop/prod", in_state=in_state)) is refused


@pytest.mark.parametrize(("manager", "until"), [("b", "Swarm starts it on another host"), ("a", "a is back")])
def test_the_services_of_a_host_are_named_with_their_outage(manager: str, until: str) -> None:
    nodes = [Node(name, name, "manager" if name == manager else "worker") for name in "ab"]
    places = {"api": "a", "db": "a", "other": "b", "web": "abb"}
    services = [
        plain_service(name, name, len(on), *("node.hostname == a",) * (name == "db")) for name, on in places.items()
    ]
    tasks = [Task("", name, 1, node, "running", "running", "") for name, on in places.items() for node in on]
    tasks.append(Task("", "api", 1, "b", "shutdown", "shutdown", ""))
    assert list(describe_outages("a", Snapshot(services, tasks, nodes))) == [
        f"api GOES DOWN until {until}",
        "db GOES DOWN until a is back",
        "web loses 1 of 3 running tasks",
    ]
