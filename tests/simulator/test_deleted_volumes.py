"""A prune deletes the database's volume on n2, and Swarm starts the database on a new one."""

import re

import pytest

from tests.simulator import docker
from tests.simulator.invariants import backed_up
from tests.simulator.test_guards import VOLUME
from tests.simulator.test_guards import start as start  # the fixture
from tests.simulator.test_mounts import pin_wiki
from tests.simulator.test_restores import rows

DELETED = "was deleted on n2, and has other data now"
RESTORE = f"run `metalswarm volume restore {VOLUME} --time latest`"


@pytest.fixture
def user(start):
    user = start("small")
    user.succeeds("backups n1 n4; up; timers")
    return user


def problems(user):
    return [problem.text for volume in user.simulation.status().volumes for problem in volume.problems()]


def test_status_names_the_newest_backup_and_its_restore(user):
    saved = rows(user)
    user.play("timers; prune-volume a; status")
    (problem,) = problems(user)
    assert re.search(rf"{DELETED}; its newest backup is from \d{{4}}-\S+Z", problem)
    assert user.advice.startswith(RESTORE)
    assert not rows(user) & saved
    assert [listed.state for listed in user.simulation.list_volumes().copies] == ["not bound"]
    user.play("volume-restore a; status")
    assert (rows(user) & saved, user.advice) == (saved, "")


@pytest.mark.parametrize("update", ["up refresh", "image a; up", "remove n2; up", "reinstall n2; up"])
def test_an_update_refuses(user, update):
    errors = user.is_refused(f"prune-volume a; {update}")
    assert DELETED in errors
    assert RESTORE in errors
    assert user.db()[0].name == "n2"


def test_the_new_data_gets_no_backup_and_no_other_advice_until_the_user_decides(user):
    saved = rows(user)
    user.play("timers; prune-volume a")
    repositories = {name: dict(user.world.hosts[name].files) for name in ("n1", "n4")}
    user.world.clock.spend(3 * 86400)
    user.play("timers; timers")
    assert {name: user.world.hosts[name].files for name in repositories} == repositories
    assert len(problems(user)) == 1
    user.play("volume-restore a")
    assert rows(user) & saved == saved


def test_the_consent_keeps_the_present_data_and_the_earlier_backups(user):
    user.play("prune-volume a; status")
    present, container = rows(user), user.db()[1]
    assert "To continue with the present data on n2" in user.advice
    assert "ITS DELETED DATA IS GIVEN UP" in "\n".join(user.succeeds("follow 1").report.lines)
    assert (rows(user) & present, user.db()[1]) == (present, container)
    user.succeeds("forget; up; timers; status")
    assert (user.advice, backed_up(user.simulation, ["n1", "n4"])) == ("", {VOLUME: {"n1", "n4"}})


def test_without_backups_the_update_refuses_too(start):
    user = start("small")
    assert "`limits.abandon: [n2/shop_data]`" in user.is_refused("prune-volume a; up refresh")
    user.succeeds("follow 1; forget; up; status")
    assert user.advice == ""


def test_the_older_copy_of_a_move_can_replace_the_new_data(start):
    user = start("small")
    before_move = rows(user)
    user.succeeds("avoid a; up; place a any; up")
    assert "To continue with the older copy on n2" in user.is_refused("prune-volume a; up refresh")
    user.succeeds("follow 1; forget; up; status")
    assert (user.db()[0].name, rows(user) & before_move, user.advice) == ("n2", before_move, "")


@pytest.mark.parametrize("edit", ["availability n3 drain", "label n3", "remove n3", "reinstall n3"])
def test_an_older_copy_moves_on_if_its_host_no_longer_fits_the_service(start, edit):
    user = start("small")
    before_move = rows(user)
    user.succeeds("label n2; up")
    assert user.db()[0].name == "n3"
    user.fails(f"prune-volume a; cut n3; {edit}; up")
    user.play("repair")
    user.simulation.fleet["limits"] |= {"abandon": [f"n3/{VOLUME}"], "fall_back": [f"n2/{VOLUME}"]}
    user.succeeds("up; status")
    assert (user.db()[0].name, rows(user) & before_move, user.advice) == ("n4", before_move, "")


@pytest.mark.parametrize(
    ("before", "steps"),
    [
        ("up", "label n4; up"),
        ("up", "remove n4; up"),
        ("up", "reboot web; up; status; follow"),
        ("up", "label n3; up kill=4; up"),
        ("up; availability n4 drain; up", "label n3; availability n4 active; up"),
    ],
)
def test_an_older_copy_moves_on_whichever_host_has_applied_the_consent(start, before, steps):
    user = start("small")
    before_move = rows(user)
    user.succeeds(f"label n2; {before}; prune-volume a")
    user.simulation.fleet["limits"] |= {"abandon": [f"n3/{VOLUME}"], "fall_back": [f"n2/{VOLUME}"]}
    user.succeeds(f"{steps}; status")
    assert (user.db()[0].name != "n2", rows(user) & before_move, user.advice) == (True, before_move, "")


def test_the_present_data_can_be_chosen_over_the_older_copy_of_a_move(start):
    user = start("small")
    before_move = rows(user)
    user.succeeds("avoid a; up")
    user.play("prune-volume a; status")
    present, container = rows(user), user.db()[1]
    assert "To continue with the older copy on n2" in user.advice
    assert "ITS DELETED DATA IS GIVEN UP" in "\n".join(user.succeeds("follow 2").report.lines)
    user.succeeds("forget; up; status")
    assert (rows(user) & present, user.db()[1], user.advice) == (present, container, "")
    assert user.world.hosts["n2"].rows(VOLUME) & before_move == before_move
    assert "n2" in [listed.copy.host for listed in user.simulation.list_volumes().copies]


def test_a_pruned_pin_is_marked_again_and_its_directories_are_not_restored(user):
    pin, host = "docs_wiki.pinned", user.world.hosts[pin_wiki(user)]
    user.play("timers")
    series, container = user.world.ledger.series(pin), user.db("docs_wiki")[1]
    assert not docker.answer(user.world, host, "DELETE", f"/volumes/{pin}", {}, None).is_error
    user.play("status")
    assert user.advice == "run `pulumi up --refresh`, which binds it"
    assert "GIVEN UP" not in user.succeeds("follow; timers; status").output
    assert (user.advice, user.world.ledger.series(pin), user.db("docs_wiki")[1]) == ("", series, container)


def test_a_swarm_from_before_the_restore_of_a_volume_does_not_call_it_deleted(user):
    user.play("back-up; volume-restore a; restore")
    present, (problem, *_) = rows(user), problems(user)
    assert "that the swarm does not know" in problem
    outcome = user.succeeds("up refresh; status")
    assert "deleted" not in "\n".join([*outcome.report.lines, outcome.output]).lower()
    assert (rows(user) & present, user.advice) == (present, "")


@pytest.mark.parametrize("deletion", ["prune-volume a", "replicas a 0; up; delete-volume a"])
def test_an_unused_consent_is_named_by_status_and_by_a_restore(user, deletion):
    saved, cure = rows(user), f"remove `n2/{VOLUME}` from `limits.abandon`"
    user.play(f"timers; {deletion}; abandon n2 a; status")
    assert ("GIVES UP THE MISSING DATA" in user.advice, cure in user.advice) == (True, True)
    user.play("volume-restore a")
    assert f"next: {cure}" in user.world.trace[-1]
    user.succeeds("forget; volume-restore a; replicas a 1; up")
    assert rows(user) & saved == saved


@pytest.mark.parametrize(("before", "option"), [("timers", "--undo"), ("prune-volume a", "--copy")])
def test_a_restore_names_the_option_that_finds_the_replaced_data(user, before, option):
    user.play(f"{before}; volume-restore a")
    assert f"`{option}` puts it back" in user.world.trace[-1]


def test_more_replicas_do_not_end_the_binding_of_a_deleted_volume(user):
    errors = user.is_refused("prune-volume a; replicas a 2; up")
    assert (DELETED in errors, RESTORE in errors) == (True, True)
    user.succeeds("volume-restore a; up")
