"""Progress of each host in an update, and its longest path."""

from pathlib import Path

import pytest

from metalswarm.commands.status.timeline import Phase, follow_hosts, longest_path, usual_seconds, what_took_longest
from metalswarm.logs.update_log import Operation
from metalswarm.settings.spec import Fleet
from tests.unit.small_fleet import small_fleet

USUAL = {
    (resource, "create"): float(seconds)
    for resource, seconds in {
        "BootDevice": 1,
        "Power": 2,
        "HostReady": 30,
        "DockerEngine": 20,
        "ConsulMember": 8,
        "SwarmNode": 4,
        "ManagerNode": 5,
    }.items()
}


def operation(
    subject: str,
    resource: str,
    began: float,
    ended: float | None,
    action: str = "create",
    error: str = "",
    says: str = "",
) -> Operation:
    urn = f"urn:pulumi:prod::shop::pulumi-python:dynamic/metalswarm:{resource}::{subject}"
    return Operation(urn, subject, action, began, ended, ((began, says),) if says else (), error)


@pytest.fixture
def fleet(tmp_path: Path) -> Fleet:
    return small_fleet(tmp_path)


@pytest.mark.parametrize(
    ("operations", "phase", "text", "left"),
    [
        (
            [operation("n2", "DockerEngine", 90, None, says="n2: waiting: docker is active (no), 0 s of 60 s")],
            Phase.RUNS,
            "DockerEngine: waiting: docker is active (no), 0 s of 60 s",
            10 + 8 + 4 + 5,
        ),
        ([operation("n2", "ConsulMember", 80, 90)], Phase.WAITS, "SwarmNode: waits for other hosts", 4 + 5),
        ([operation("n2", "ManagerNode", 80, 90)], Phase.DONE, "", None),
        ([operation("n2", "SwarmNode", 80, 90, "update")], Phase.DONE, "", None),
        ([operation("n2", "Power", 80, 90, error="n2: no answer")], Phase.FAILED, "Power: no answer", None),
        # A reinstallation goes from the top down, then up again.
        ([operation("n2", "SwarmNode", 80, 90, "delete")], Phase.RUNS, "SwarmNode: deleted, begins anew", None),
        ([operation("n2", "BootDevice", 80, 90, "delete")], Phase.RUNS, "BootDevice: deleted, begins anew", 70),
        # n3 has no swarm node in the settings, and n9 is in no pool.
        ([operation("n3", "SwarmNode", 80, 90, "delete")], Phase.DONE, "", None),
        ([operation("n9", "BootDevice", 80, 90, "delete")], Phase.DONE, "", None),
    ],
)
def test_each_host_says_what_it_waits_for_and_how_long_still(
    fleet: Fleet, operations: list[Operation], phase: Phase, text: str, left: float | None
) -> None:
    (found,) = follow_hosts(fleet, operations, USUAL, 100)
    assert (found.phase, found.text, found.left) == (phase, text, left)


def test_an_operation_that_never_ran_before_has_no_time_left(fleet: Fleet) -> None:
    (found,) = follow_hosts(fleet, [operation("n2", "SwarmNode", 90, None)], {}, 100)
    assert (found.text, found.left) == ("SwarmNode: creating", None)


def test_usual_times_leave_failures_out() -> None:
    one, other = operation("n1", "Power", 0, 4), operation("n2", "Power", 0, 6)
    failed = operation("n3", "Power", 0, 500, error="no answer")
    assert usual_seconds([[one], [other, failed, operation("n4", "Power", 0, None)]]) == {("Power", "create"): 5}


def test_the_longest_path_passes_through_the_host_for_which_others_waited(fleet: Fleet) -> None:
    slow, quick = operation("n1", "DockerEngine", 0, 60), operation("n2", "DockerEngine", 0, 20)
    manager = operation("n1", "SwarmNode", 60, 66)
    formed = operation("blue", "SwarmFormed", 0, 65)
    worker = operation("n2", "SwarmNode", 65.01, 70)
    needs = {worker.urn: ("unchanged",), "unchanged": (formed.urn,)}
    assert longest_path(fleet, [slow, quick, manager, formed, worker], needs) == [slow, manager, worker]
    assert longest_path(fleet, [], {}) == []


def test_waits_for_one_condition_are_added_up() -> None:
    lines = (
        (0.0, "n1: package docker.io"),
        (10.0, "n1: waiting for SSH answers (refused), 0 s of 60 s"),
        (12.0, "n1: waiting until SSH answers (timeout), 2 s of 60 s"),
        (15.0, "n1: SSH answers, after 5 s"),
    )
    assert what_took_longest(Operation("urn", "n1", "create", 0, 30, lines)) == ("SSH answers", 5)
    assert what_took_longest(Operation("urn", "n1", "create", 0, 30)) == ("", 0)
