"""The advice for services of a host that has just returned, and for a host without the overlay network."""

from dataclasses import replace

import pytest

from metalswarm.commands.status.overlay import cut_off
from metalswarm.commands.status.stacks import compare_stacks
from metalswarm.model.replicas import Health
from metalswarm.model.task import Task
from metalswarm.swarm.health.checkup import Checkup
from metalswarm.swarm.supervision.advice import SwarmServices
from tests.unit.status.test_stacks import NODES, service

POWER_CUT = "task: non-zero exit (255) (a line from before the power cut)"
TOO_EARLY = "cannot create a swarm scoped network when swarm is not active"
PORT = "no suitable node (host-mode port already in use on 1 node)"
WAIT = "run `metalswarm status` again in a minute"
STARTING = Checkup("new", "shop_db", "n4", Health.STARTING, last_line="no WAL", seconds=4000)


def task(time, state, message="", wanted="shutdown", id_=""):
    return Task(id_ or time, "id-shop_db", 1, "n4", state, wanted, f"2026-12-23T{time}.000000000", message)


def problem(tasks, *checkups, entry=None):
    seen = SwarmServices([entry or service("shop_db")], tasks, NODES, manager="n1")
    (stack,) = compare_stacks("blue", ["shop"], replace(seen, checkups={one.task: one for one in checkups}), {})
    (found,) = stack.faults()
    return found


NEW = task("19:00:10", "starting", wanted="running", id_="new")


@pytest.mark.parametrize(
    "earlier",
    [
        [task("18:00:00", "failed", POWER_CUT)],
        [task("18:00:00", "failed", POWER_CUT), task("19:00:00", "rejected", TOO_EARLY)],
        [task("18:00:00", "shutdown"), task("19:00:00", "rejected", TOO_EARLY)],
        [task("18:00:00", "failed", "task: non-zero exit (1)"), task("18:00:05", "failed", POWER_CUT)],
    ],
)
def test_a_task_that_ended_with_its_host_needs_no_edit(earlier):
    found = problem([*earlier, NEW])
    assert found.text == "service shop_db in blue: 0 of 1 tasks run"
    assert found.next_step().startswith(WAIT)


def test_a_program_that_exits_with_the_code_of_a_reboot_needs_an_edit():
    assert problem([task("19:00:05", "failed", POWER_CUT), NEW]).next_step().startswith("correct the configuration")


def test_an_error_of_the_boot_that_repeats_itself_is_shown():
    assert TOO_EARLY in problem([*(task(f"19:00:0{n}", "rejected", TOO_EARLY) for n in range(4)), NEW]).text


@pytest.mark.parametrize("error", [TOO_EARLY, "task: non-zero exit (1)"])
def test_a_stuck_task_is_not_explained_by_the_error_of_its_predecessor(error):
    found = problem([task("19:00:00", "failed", error), NEW], replace(STARTING, is_stuck=True))
    assert found.text.endswith("run; its task on n4 has been starting for 1 h 7 min and does not advance: no WAL")
    assert found.next_step().startswith("read `metalswarm logs shop_db`")


@pytest.mark.parametrize("mode", [{"Global": {}}, {"Replicated": {"Replicas": 1}}])
def test_a_port_that_the_old_task_still_has_needs_no_edit(mode):
    entry = service("shop_db").with_spec(Mode=mode)
    tasks = [task("18:00:00", "running"), task("19:00:00", "pending", PORT, "running")]
    assert problem(tasks, entry=entry).next_step().startswith(WAIT)


@pytest.mark.parametrize(
    ("lost", "blamed"),
    [
        ([], {}),
        (["ab", "ac"], {"a": ["b", "c"]}),
        (["ab"], {"a": ["b"], "b": ["a"]}),
        (["ab", "ac", "bc"], {"a": ["b", "c"], "b": ["a", "c"], "c": ["a", "b"]}),
    ],
)
def test_a_host_is_not_blamed_for_a_peer_that_reaches_nobody(lost, blamed):
    assert cut_off({(pair[0], pair[1]): pair not in lost for pair in ("ab", "ac", "bc")}) == blamed
