"""Crashes that keep coming are a fault. Planned restarts and a schedule are not."""

from collections.abc import Sequence
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from typing import Any

import pytest

from metalswarm.commands.status.stacks import ServiceStatus, compare_stacks
from metalswarm.model.entries import sortable
from metalswarm.model.service_state import Phase, examine_service
from metalswarm.model.task import Task
from metalswarm.swarm.supervision.advice import SwarmServices
from tests.unit.status.test_stacks import NODES, service

START = datetime(2026, 12, 23, 18, tzinfo=UTC)
EXIT = "task: non-zero exit (1)"
CRASHING = "failed failed failed failed running"


def at(second: int) -> str:
    return sortable(f"{START + timedelta(seconds=second):%Y-%m-%dT%H:%M:%S}")


def history(states: str, every: int = 46, slot: int = 1, cause: str = EXIT) -> list[Task]:
    tasks = []
    for number, state in enumerate(states.split()):
        wanted = state if state in ("running", "ready") else "shutdown"
        error = cause if state == "failed" else ""
        tasks.append(Task(f"{slot}-{number}", "id-shop_web", slot, "n4", state, wanted, at(number * every), error))
    return [replace(task, changed=task.created) for task in tasks]


def status(
    tasks: list[Task], now: int, *, db: Sequence[Task] = (), db_restarts: str = "any", **changes: Any
) -> ServiceStatus:
    web = replace(service("shop_web", replicas=len({task.slot for task in tasks})), **changes)
    sibling = service("shop_db").with_template(RestartPolicy={"Condition": db_restarts})
    tasks = [*tasks, *(replace(task, service=sibling.id) for task in db)]
    swarm = SwarmServices([web, sibling], tasks, NODES, manager="n1")
    (stack,) = compare_stacks("blue", ["shop"], swarm, {}, START + timedelta(seconds=now))
    _, web = stack.services
    assert (stack.tasks.good is False) == bool(web.error)
    return web


@pytest.mark.parametrize("now", [186, 229])
def test_a_service_that_crashes_every_45_seconds_is_a_fault_while_it_runs(now: int) -> None:
    web = status(history(CRASHING), now)
    assert (web.running, web.restarts) == (1, 4)
    assert web.error == f"keeps restarting (4 crashes in a row, about every 46 s): {EXIT}"
    assert "metalswarm ssh n1 'docker service logs --tail 50 shop_web'" in web.next_step


def test_crashes_are_no_fault_once_a_task_outlives_them_and_leave_the_metric_after_an_hour() -> None:
    soon, later = (status(history(CRASHING, every=6), now) for now in (40, 3700))
    assert (soon.error, soon.restarts, later.restarts) == ("", 4, 0)


def test_drains_are_no_restarts() -> None:
    web = status(history("shutdown shutdown shutdown shutdown running"), 190)
    assert (web.error, web.restarts) == ("", 0)


def test_crashes_while_the_database_was_drained_are_no_fault_but_two_loops_are() -> None:
    assert not status(history(CRASHING), 190, db=history("shutdown running", every=180)).error
    assert status(history(CRASHING), 190, db=history(CRASHING)).error


def test_the_run_of_a_job_in_the_same_stack_cures_no_crashes() -> None:
    assert status(history(CRASHING), 190, db=history("shutdown running", every=180), db_restarts="none").error


def test_reboots_are_no_fault_but_the_same_exit_code_on_a_host_that_stayed_up_is() -> None:
    tasks = history(CRASHING, cause="task: non-zero exit (255)")
    assert not status(tasks, 190, db=tasks).error
    assert status(tasks, 190, db=history("running")).error


def test_one_crash_of_each_replica_is_no_fault() -> None:
    web = status([task for slot in (1, 2, 3) for task in history("failed running", slot=slot)], 50)
    assert (web.error, web.restarts) == ("", 3)


def test_a_release_ends_the_fault() -> None:
    assert not status(history(CRASHING), 190, update_state="completed", update_started=at(183)).error


@pytest.mark.parametrize(
    ("states", "delay", "paused_since", "phase"),
    [
        ("complete ready", 86400, None, Phase.RUNS),
        ("failed complete shutdown ready", 86400, None, Phase.RUNS),
        ("complete failed ready", 86400, None, Phase.STARTS),
        ("ready", 86400, None, Phase.STARTS),
        ("complete ready", 5, None, Phase.STARTS),
        ("complete shutdown complete ready", 86400, 90, Phase.RUNS),
        ("complete shutdown failed ready", 86400, 90, Phase.FAILS),
        ("complete ready", 86400, 90, Phase.FAILS),
    ],
)
def test_a_nightly_service_is_judged_by_its_last_run(
    states: str, delay: int, paused_since: int | None, phase: Phase
) -> None:
    nightly = service("shop_web").with_template(RestartPolicy={"Condition": "any", "Delay": delay * 10**9})
    if paused_since:
        nightly = replace(nightly, update_state="paused", update_started=at(paused_since))
    assert examine_service(nightly, history(states), NODES).phase is phase
