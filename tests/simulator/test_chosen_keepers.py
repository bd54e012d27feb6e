"""Backups that nobody has configured. The database is on n2, and the keepers are the manager n1 and that worker."""

from contextlib import contextmanager

import pytest

from tests.simulator.simulation import Simulation, database
from tests.simulator.steps import started
from tests.simulator.test_keepers import Cluster


@contextmanager
def backed_up(shape="small", steps="timers; timers"):
    with started(shape).running() as simulation:
        cluster = Cluster(simulation)
        cluster.do(f"backups; up; {steps}")
        yield cluster, cluster.times_on("n1")
        assert not simulation.world.ledger.violations


def test_the_first_preview_names_the_volumes_and_their_keepers():
    with Simulation().running() as simulation:
        del simulation.fleet["clusters"]["blue"]["backup"]
        simulation.stacks["shop"] = database()
        outcome = simulation.up()
        assert (outcome.ok, "blue: backups of volume shop_data go to n1, n2" in outcome.report.lines) == (True, True)


def test_both_keepers_have_a_keepers_volume_and_status_is_good_before_that():
    with backed_up(steps="up") as (cluster, history):
        assert (history, cluster.simulation.status().good) == ([], True)
        cluster.do("timers")
        assert [len(cluster.times_on(host)) for host in ("n1", "n2", "n3")] == [1, 1, 0]


@pytest.mark.parametrize(
    ("shape", "edit", "keepers"),
    [
        ("small", "add", "n1 n2"),
        ("small", "remove n4", "n1 n2"),
        ("small", "remove n2", "n1 n3"),
        ("small", "reinstall n2", "n1 n2"),
        ("small", "die n2; heal n2", "n1 n3"),
        ("small", "lose n2; up; heal n2", "n1 n3"),
        ("small", "avoid a; up; off n2; remove n2", "n1 n3"),
        ("small", "backups n3 n4; up; backups", "n1 n2"),
        ("small", "remove-stack a; up; add-stack a", "n1 n2"),
        ("large", "reinstall n1; reinstall n4", "n1 n4"),
        ("large", "die n1; heal n1", "n4"),
        ("managers", "reinstall n1", "n1 n2"),
    ],
)
def test_the_history_follows_the_keepers_without_a_consent(shape, edit, keepers):
    with backed_up(shape) as (cluster, history):
        outcome = cluster.do(f"{edit}; up")
        assert outcome.ok, outcome.errors
        assert "drop_backups" not in cluster.simulation.fleet["limits"]
        assert {*keepers.split()} <= {*cluster.simulation.keepers()}
        assert len(history) == 2
        for keeper in cluster.simulation.keepers():
            assert cluster.times_on(keeper) == history, keeper


def test_heal_restores_a_dead_keepers_volume_and_names_no_keeper():
    with backed_up() as (cluster, history):
        outcome = cluster.do("die n2; heal n2; up")
        assert f"is restored to {history[-1]}" in "".join(outcome.warnings)
        assert "backups of volume shop_data go to n1, n3" in outcome.output
        assert not cluster.simulation.fleet["clusters"]["blue"]["backup"]


def test_a_volume_gets_its_first_backup_before_a_dead_keeper_is_given_up():
    with backed_up(steps="avoid a; up") as (cluster, history):
        assert history == []
        outcome = cluster.do("off n2; remove n2; up")
        assert (outcome.ok, len(cluster.times_on("n1"))) == (True, 1), outcome.errors


def test_none_ends_the_backups_and_keeps_the_repositories():
    with backed_up() as (cluster, history):
        assert "volume backups end" in cluster.do("backups none; up; timers").output
        assert (cluster.times_on("n1"), cluster.simulation.status().good) == (history, True)


def test_the_only_host_keeps_its_own_backups():
    with backed_up() as (cluster, history):
        assert cluster.do("place a any; remove n2; remove n3; remove n4; up").ok
        cluster.do("timers")
        assert cluster.simulation.keepers() == ("n1",)
        assert (cluster.times_on("n1")[:-1], cluster.simulation.status().good) == (history, True)
