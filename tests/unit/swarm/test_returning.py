"""Services that must run again after a node's change."""

from datetime import UTC, datetime

import pytest

from metalswarm.model.node import Node
from metalswarm.model.service import Service
from metalswarm.model.task import Task
from metalswarm.swarm.tasks.returning import Missing, find_missing, steady_on
from tests.docker_entries import plain_service

NODE = Node("a", "n1", "worker")
EXIT, MOUNT = "task: non-zero exit (1)", "bind source path does not exist: /srv"


def task(state: str, second: int, node: str = "a") -> Task:
    message = {"failed": EXIT, "rejected": MOUNT}.get(state, "")
    return Task(f"t{second}", "s", 0, node, state, "running", f"2026-01-01T00:00:{second:02}.000000000", message)


def service(replicas: int | None = None, *constraints: str) -> Service:
    return plain_service("s", "s", replicas, *constraints)


@pytest.mark.parametrize(
    ("tasks", "steady"),
    [
        ([task("shutdown", 50), task("running", 58)], True),
        ([task("failed", 45), task("running", 52)], False),
        ([task("failed", 1), task("running", 8)], True),
        ([task("rejected", 1), task("running", 1, "b")], False),
    ],
    ids=["updated a moment ago", "between two crashes", "recovered", "runs only elsewhere"],
)
def test_only_a_service_that_worked_is_expected_back(tasks: list[Task], steady: bool) -> None:
    assert bool(steady_on(tasks, "a", datetime(2026, 1, 1, 0, 1, tzinfo=UTC))) is steady


def test_a_global_task_must_run_here_and_a_replica_anywhere() -> None:
    elsewhere = [task("running", 1, "b")]
    assert find_missing(service(), elsewhere, NODE, ended=()) == Missing("s")
    assert find_missing(service(1), elsewhere, NODE, ended=()) is None
    assert find_missing(service(1), [task("pending", 1, "")], NODE, ended=()) == Missing("s")


@pytest.mark.parametrize("entry", [service(0), service(None, "node.role==manager")])
def test_a_service_that_no_longer_wants_the_node_is_not_missed(entry: Service) -> None:
    assert find_missing(entry, [], NODE, ended=()) is None


def test_only_new_containers_that_never_start_end_the_wait() -> None:
    rejected, exited = ([task(state, second) for second in (1, 2, 3)] for state in ("rejected", "failed"))
    assert find_missing(service(), rejected, NODE, ended=()) == Missing("s", MOUNT, is_final=True)
    assert find_missing(service(), rejected, NODE, ended=["t1", "t2", "t3"]) == Missing("s")
    assert find_missing(service(), exited, NODE, ended=()) == Missing("s", EXIT)
