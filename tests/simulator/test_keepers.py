"""Backups outlast changes of their keepers. The database is on n2, so with the keepers n2 and n3 only n3 has them."""

import itertools
import json
from contextlib import contextmanager

import pytest

from tests.simulator.backups import REPOSITORY
from tests.simulator.steps import Operator, started


class Cluster:
    def __init__(self, simulation):
        self.simulation, self.operator = simulation, Operator(simulation)

    def do(self, steps):
        for step in steps.split("; "):
            self.operator.do(step)
        return self.operator.outcome

    def times_on(self, host):
        entries = json.loads(self.simulation.world.hosts[host].files.get(REPOSITORY, b"[]"))
        return sorted(entry["time"] for entry in entries if entry["hostname"].startswith("shop_data."))


@contextmanager
def backed_up():
    with started().running() as simulation:
        cluster = Cluster(simulation)
        cluster.do("backups n2 n3; up; timers; timers")
        assert (len(cluster.times_on("n2")), len(cluster.times_on("n3"))) == (0, 2)
        yield cluster, cluster.times_on("n3")


@pytest.mark.parametrize(
    ("edit", "keepers"),
    [
        ("reinstall n3", "n3"),
        ("backups n1 n4", "n1 n4"),
        ("backups n2 n3 n4", "n4"),
        ("remove n3", "n1"),
        ("backups n1 n4; reinstall n3", "n1 n4"),
        ("backups n1 n4; remove n3", "n1 n4"),
        ("reinstall n3; up; reinstall n2", "n2 n3"),
        ("hold n3; backups n1 n4; up; unhold", "n1 n4"),
        ("off n3; backups n1 n4; up; repair", "n1 n4"),
    ],
)
def test_the_new_keepers_get_the_history(edit, keepers):
    with backed_up() as (cluster, history):
        outcome = cluster.do(f"{edit}; up")
        assert outcome.ok, outcome.errors
        for keeper in keepers.split():
            assert cluster.times_on(keeper) == history, keeper


@pytest.mark.parametrize(("edit", "keeper"), [("reinstall n3", "n3"), ("backups n1 n4", "n4")])
@pytest.mark.integration
def test_the_next_update_finishes_the_copy_of_a_killed_one(edit, keeper):
    for boundary in itertools.count(1, 3):
        with backed_up() as (cluster, history):
            if not cluster.do(f"{edit}; up kill={boundary}").stopped:
                break
            outcome = cluster.do("up")
            assert (outcome.ok, cluster.times_on(keeper)) == (True, history), (boundary, outcome.errors)
    assert boundary > 10


def test_a_backup_from_before_both_keepers_were_replaced_is_restored():
    with backed_up() as (cluster, history):
        outcome = cluster.do("backups n1 n4; up; die n2; heal n2; up")
        assert outcome.ok
        assert f"is restored to {history[-1]}" in "".join(outcome.warnings)


@pytest.mark.parametrize(
    ("steps", "words"),
    [
        ("fill n2; reinstall n3", "only this host has 2 backups of shop_data"),
        ("off n3; reinstall n3", "may have the last backup of shop_data"),
        ("off n3; remove n3", "may have the last backup of shop_data"),
        ("fill n1; fill n2; remove n3", "only this host has 2 backups of shop_data"),
    ],
)
def test_the_last_backups_are_dropped_only_with_consent(steps, words):
    with backed_up() as (cluster, history):
        refusal = str(cluster.do(f"{steps}; up").errors[0])
        assert words in refusal
        assert "set `limits.drop_backups: [n3]` in the stack file" in refusal
        assert cluster.times_on("n3") == history
        cluster.simulation.fleet["limits"]["drop_backups"] = ["n3"]
        outcome = cluster.do("up")
        assert outcome.ok, outcome.errors
        assert "backups on n3 MAY BE LOST" in "".join(outcome.report.lines)


def test_a_dead_keeper_is_reinstalled_without_consent_if_another_one_has_each_volume():
    with backed_up() as (cluster, history):
        assert cluster.do("backups n1 n3; up; off n3; reinstall n3; up").ok
        assert cluster.times_on("n3") == history


def test_a_keeper_that_cannot_take_the_history_is_a_fault_until_it_has_it():
    with backed_up() as (cluster, history):
        assert "cannot copy the earlier backups" in "".join(cluster.do("fill n4; backups n3 n4; up").warnings)
        assert "it lacks the earlier backups of n3" in str(cluster.simulation.status().problems)
        cluster.do("repair; timers")
        assert cluster.times_on("n4")[:2] == history
        assert cluster.simulation.status().good


@pytest.mark.parametrize("edit", ["backups n3 n4", "reinstall n4"])
def test_an_update_fails_until_each_timer_reaches_each_keeper(edit):
    with backed_up() as (cluster, _):
        cluster.do(f"fail backup-port n3; fail backup-port n4; {edit}")
        for _ in range(2):
            assert "its backup timer cannot open the repository" in str(cluster.do("up").errors)
        assert cluster.do("repair; up").ok
