"""Jobs are awaited, and judged by their latest run."""

from typing import Any

import pytest

from metalswarm.model.service import Service
from metalswarm.model.service_state import Phase, examine_service
from metalswarm.model.task import Task
from tests.unit.swarm.test_services import EXIT, NODES, Clock, Swarm, look, watching

ONCE, TWICE = ({"ReplicatedJob": {"MaxConcurrent": 1, "TotalCompletions": count}} for count in (1, 2))
GLOBAL: dict[str, Any] = {"GlobalJob": {}}
NEVER = {"Condition": "none"}


def job(mode: dict[str, Any], policy: dict[str, Any]) -> dict[str, Any]:
    spec = {"Name": "job", "Mode": mode, "TaskTemplate": {"RestartPolicy": policy}}
    return {"ID": "job", "Spec": spec, "JobStatus": {"LastExecution": "2026-01-01T00:00:00Z"}}


def task(state: str, node: str = "n1", *, year: int = 2026) -> Task:
    return Task("t", "job", 0, node, state, "complete", f"{year}-02", EXIT if state == "failed" else "")


CASES = {
    "has no task yet": (ONCE, NEVER, [], Phase.STARTS),
    "still runs": (ONCE, NEVER, [task("running")], Phase.STARTS),
    "has completed": (ONCE, NEVER, [task("complete")], Phase.RUNS),
    "has failed": (ONCE, NEVER, [task("failed")], Phase.FAILS),
    "was corrected": (ONCE, NEVER, [task("failed", year=2025), task("complete", "n2")], Phase.RUNS),
    "only completed earlier": (ONCE, NEVER, [task("complete", year=2025)], Phase.STARTS),
    "needs another completion": (TWICE, NEVER, [task("complete")], Phase.STARTS),
    "may restart": (ONCE, {"MaxAttempts": 1}, [task("failed")], Phase.STARTS),
    "used its restarts on two nodes": (ONCE, {"MaxAttempts": 1}, [task("failed"), task("failed", "n2")], Phase.FAILS),
    "completed at a restart": (ONCE, {}, [task("failed"), task("complete", "n2")], Phase.RUNS),
    "still runs on one node": (GLOBAL, NEVER, [task("complete"), task("running", "n2")], Phase.STARTS),
    "failed on one node": (GLOBAL, NEVER, [task("complete"), task("failed", "n2")], Phase.FAILS),
    "lost a node": (GLOBAL, NEVER, [task("complete"), task("shutdown", "n9")], Phase.RUNS),
}


@pytest.mark.parametrize("case", CASES)
def test_a_job_that(case: str) -> None:
    mode, policy, tasks, phase = CASES[case]
    state = examine_service(Service.of(job(mode, policy)), tasks, NODES)
    assert state.phase is phase
    assert phase is not Phase.FAILS or state.cause == EXIT


@pytest.mark.parametrize(
    ("states", "left", "failed"),
    [(["running"], ["job"], True), (["shutdown"], [], True), ([], [], False)],
    ids=["a long one", "stopped by a drain", "its node has left since"],
)
def test_a_job_is_awaited_as_long_as_it_has_a_task(states: list[str], left: list[str], failed: bool) -> None:
    swarm, clock = Swarm("job"), Clock()
    swarm.services = lambda: [job(ONCE, NEVER)]  # type: ignore[method-assign]
    for state in states:
        swarm.add("job", state)
    with watching(swarm, clock) as watches:
        assert look(watches, swarm, clock) == ["job"]
        look(watches, swarm, clock, 600)
        assert look(watches, swarm, clock, 600) == left
        assert bool(watches.failures()) is failed
