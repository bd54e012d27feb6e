"""The facts that keep an update safe are known to a second workstation, whose data directory is empty."""

import shutil
from contextlib import chdir, contextmanager

import pytest

from metalswarm.cli import volume
from metalswarm.context import Context
from metalswarm.docker.spec import RECONFIGURED
from metalswarm.errors import PlanRefused
from metalswarm.swarm.spec import WITNESS_FILE
from metalswarm.volumes.records.lock import locked_for_command
from metalswarm.volumes.records.record import Record
from metalswarm.wait import Run
from tests.simulator import test_guards
from tests.simulator.hosts import DATA, Directory

start = test_guards.start


def marks(user):
    return [key.split(".", 2)[2] for key in user.world.swarm.spec["Labels"] if ".unchecked." in key]


def break_a_worker(user):
    """Let the first worker fail its health check after a reboot, and return it."""
    workers = [user.world.hosts[name] for name in ("n2", "n3", "n4")]
    user.simulation.fleet["pools"]["web"]["max_unavailable"] = 3
    for host in workers:
        host.breaks = "no such runtime"
    assert "cannot start a container" in user.fails("reboot web; up")
    (broken,) = (host for host in workers if host.broken)
    return broken


@pytest.mark.parametrize("answers", [True, False])
def test_a_change_that_broke_one_host_breaks_no_second_one(start, answers):
    user = start("small")
    broken = break_a_worker(user)
    if not answers:
        user.play(f"cut {broken.name}")
    user.fails("workstation; up")
    assert [host for host in user.world.hosts.values() if host.broken] == [broken]


def test_a_repaired_host_holds_up_neither_workstation(start):
    user = start("small")
    broken = break_a_worker(user)
    assert marks(user) == [f"{broken.name}.system"]
    for host in user.world.hosts.values():
        host.broken = host.breaks = ""
    user.succeeds("workstation; up")
    assert marks(user) == []
    user.succeeds("workstation; reboot core; up")
    assert marks(user) == []


def test_a_mark_of_release_0_4_holds_up_the_others_and_reaches_the_swarm(start):
    user = start("small")
    broken = break_a_worker(user)
    del user.world.swarm.spec["Labels"][f"metalswarm.unchecked.{broken.name}.system"]
    user.fails("up")
    assert [host for host in user.world.hosts.values() if host.broken] == [broken]
    assert marks(user) == [f"{broken.name}.system"]


def test_a_daemon_json_that_the_state_never_got_is_reverted(start):
    user = start("small")

    def kill_before_the_engines_own_step(change):
        if f"remove {RECONFIGURED}" in change:
            user.world.on_change = None
            user.world.kill()

    user.world.on_change = kill_before_the_engines_own_step
    assert user.play("daemon; reboot core; reboot web; up").stopped
    assert any("mtu" in host.daemon for host in user.world.hosts.values())
    user.succeeds("workstation; revert; up refresh")
    assert not any("mtu" in host.daemon for host in user.world.hosts.values())
    assert not user.succeeds("up refresh").operations


UNBOUND = "replicas a 2; up; remove-stack a; up"


def test_a_silent_host_does_not_go_with_a_volume_that_the_swarm_has_forgotten(start):
    assert "volume shop_data" in start("small").is_refused(f"{UNBOUND}; workstation; lose n2; up")


def test_the_homes_in_a_data_directory_of_release_0_4_reach_the_witnesses(start):
    user = start("small")
    user.succeeds(UNBOUND)
    for host in user.world.hosts.values():
        host.files.pop(WITNESS_FILE, None)
    user.succeeds("label n4; up")
    assert "volume shop_data" in user.is_refused("workstation; lose n2; up")


def test_the_death_of_a_host_does_not_decide_between_two_copies(start):
    user = start("small")
    user.world.hosts["n4"].volumes["shop_data"] = {DATA: Directory(rows=1)}
    user.is_refused("image a; up")
    assert "n4" in user.is_refused("die n4; workstation; up")


def test_a_host_that_leaves_is_no_witness_any_more(start):
    user = start("small")
    assert WITNESS_FILE in user.world.hosts["n4"].files
    user.succeeds("remove n4; up")
    assert WITNESS_FILE not in user.world.hosts["n4"].files


@contextmanager
def restoring(user):
    with (
        Context.open(*user.simulation.open_stack(), Run()) as ctx,
        locked_for_command(ctx, [Record(ctx, "blue", None)], "metalswarm volume restore") as check,
    ):
        yield check


def test_no_copy_is_pruned_during_a_move_from_another_machine(start, tmp_path):
    user, refusals = start("small"), []

    def prune_elsewhere(change):
        if "shop_data" in change:
            user.world.on_change = None
            clone = shutil.copytree(".", tmp_path / "clone", ignore=shutil.ignore_patterns(".metalswarm"))
            with chdir(clone), pytest.raises(PlanRefused) as refusal:
                volume.prune()
            refusals.append(refusal.value.seen)

    user.world.on_change = prune_elsewhere
    user.succeeds("avoid a; up")
    assert "locked by `pulumi up` on " in refusals[0]


@pytest.mark.parametrize("edit", ["avoid a", "reboot web"])
def test_an_update_changes_nothing_during_a_volume_command(start, edit):
    user = start("small")
    user.simulation.fleet["deadlines"] = {"move": 60}
    before = user.db(), user.boots()
    with restoring(user):
        assert "`metalswarm volume restore` on " in user.fails(f"{edit}; up")
    assert (user.db(), user.boots()) == before
    user.succeeds("up")


def test_a_command_that_has_lost_its_lock_stops(start):
    user = start("large")
    with restoring(user) as check:
        user.play("off n2")
        with pytest.raises(PlanRefused, match="lost its lock"):
            check()
    with restoring(user) as check:
        check()
