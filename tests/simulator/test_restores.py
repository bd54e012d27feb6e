"""`metalswarm volume restore`, and the mounts without a backup. The database is on n2."""

import itertools
import sys
from datetime import UTC, datetime
from functools import partial

import pytest
import typer

from metalswarm.actions import Action, Verb
from metalswarm.cli import volume_backups
from metalswarm.model.labels import OWNER_LABEL, VOLUME_LABEL
from tests.simulator.hosts import DATA
from tests.simulator.ledger import Command
from tests.simulator.simulation import database
from tests.simulator.steps import started
from tests.simulator.swarm import EPOCH
from tests.simulator.test_guards import VOLUME, User
from tests.simulator.test_guards import start as start  # the fixture
from tests.simulator.test_mounts import pin_wiki

UPLOADS = "shop_uploads"


@pytest.fixture
def user(start):
    user = start("small")
    user.succeeds("backups n1 n4; up; timers")
    return user


def restore(user, *names, kill=0, **options):
    """Run the command, and return its part of the trace."""
    begin = len(user.world.trace)
    command = Command(actions=[Action(Verb.OUTAGE, "blue", "*")], restores=(VOLUME, UPLOADS))
    ledger = user.world.ledger
    if not options.get("time"):  # the command is the consent; the tests compare the rows themselves
        ledger.lacking = lambda volume, rows: 0
    user.simulation.run(partial(volume_backups.restore, [*names], **options), command, kill)
    return "\n".join(user.world.trace[begin:])


def write_row(user, service="shop_db"):
    """Return a new row of a service."""
    user.world.clock.spend(60)
    user.world.write()
    return 1 << rows(user, service).bit_length() - 1


def rows(user, service="shop_db"):
    (directory,) = user.db(service)[1].mounts.values()
    return directory.rows


def add_uploads(user):
    shop, app = user.simulation.stacks["shop"], database("node.hostname == n3")["services"]["db"]
    app["volumes"][0]["source"] = "uploads"
    shop["services"]["app"], shop["volumes"]["uploads"] = app, {}
    user.succeeds("up")


def test_a_stack_on_two_hosts_is_restored_to_a_time_between_two_backups(user):
    add_uploads(user)
    saved = {service: write_row(user, service) for service in ("shop_db", "shop_app")}
    user.play("timers")
    later = {service: write_row(user, service) for service in saved}
    moment = datetime.fromtimestamp(EPOCH + user.world.clock.now - 30, UTC)
    user.play("timers")
    assert "these services stop and start again: shop_app, shop_db" in restore(user, "shop", time=moment.isoformat())
    for service in saved:
        assert rows(user, service) & (saved[service] | later[service]) == saved[service]


def test_the_summary_warns_only_of_a_job_that_it_cannot_keep_from_running(user):
    services = user.simulation.stacks["shop"]["services"]
    services["migrate"] = {**services["db"], "deploy": {"mode": "replicated-job"}}
    user.succeeds("up; timers")
    summary = restore(user, VOLUME, time="latest")
    assert "MAY RUN AGAIN" not in summary
    assert "these services stop and start again: shop_db\n" in summary
    user.succeeds("image a; up")
    del user.world.swarm.service("shop_migrate")["Spec"]["Labels"][OWNER_LABEL]
    assert "job shop_migrate MAY RUN AGAIN on the restored data" in restore(user, VOLUME, time="latest")


def test_the_summary_names_the_volumes_of_the_stack_that_stay(user):
    add_uploads(user)
    assert f"although stack shop writes them too: {UPLOADS}" in restore(user, VOLUME, time="latest")


def test_a_refusal_in_a_terminal_stops_nothing_and_yes_asks_nothing(user, monkeypatch):
    def decline(question, run):
        raise typer.Exit(1)

    def in_terminal(*names, **options):
        sys.stdout.isatty = lambda: True
        command(*names, **options)

    command, before = volume_backups.restore, user.db()
    monkeypatch.setattr(volume_backups, "restore", in_terminal)
    monkeypatch.setattr(volume_backups, "confirm", decline)
    monkeypatch.setattr("os.isatty", lambda descriptor: True)
    assert "will be replaced by the backup of" in restore(user, VOLUME, time="latest")
    assert user.db() == before
    assert "n2: restored" in restore(user, VOLUME, time="latest", yes=True)


def test_a_restore_beside_the_live_data_stops_nothing_and_overwrites_nothing(user):
    row, (host, container) = write_row(user), user.db()
    restore(user, VOLUME, time="latest", beside=True)
    (new,) = (copies[DATA] for name, copies in host.volumes.items() if name.startswith(f"{VOLUME}-"))
    assert (user.db()[1] is container, bool(new.rows), new.rows & row) == (True, True, 0)
    assert "docker volume rm" in restore(user, VOLUME, time="latest", beside=True)
    assert user.simulation.status().good


@pytest.mark.parametrize("between", ["prune", "place a n3; up"])
def test_a_restore_is_undone_once(user, between):
    row = write_row(user)
    restore(user, VOLUME, time="latest")
    user.play(between)
    assert not rows(user) & row
    restore(user, VOLUME, undo=True)
    assert rows(user) & row
    assert "can be undone" in restore(user, VOLUME, undo=True)
    assert rows(user) & row


def test_an_undo_that_is_killed_loses_neither_copy():
    for step in itertools.count(1, 3):
        with started("small").running() as simulation:
            user = User(simulation)
            user.succeeds("backups n1 n4; up; timers")
            replaced = write_row(user)
            restore(user, VOLUME, time="latest")
            both = replaced | write_row(user)
            output = restore(user, VOLUME, undo=True, kill=step)
            user.succeeds("prune; up refresh")
            assert rows(user) & both
            assert user.world.ledger.stored(VOLUME) & both == both
        if "is killed" not in output:
            break
    assert step > 10


def test_the_abandoned_copy_of_a_host_that_has_returned_is_put_back(user):
    row = write_row(user)
    user.succeeds("die n2; heal n2; up; repair; unhold; forget; up")
    (directory,) = (name for name in user.world.hosts["n2"].volumes[VOLUME] if name.startswith("abandoned"))
    assert f"allowed: n2/{directory}" in restore(user, VOLUME, copy=["n2/typo"])
    assert not rows(user) & row
    restore(user, VOLUME, copy=[f"n2/{directory}"])
    assert rows(user) & row


def test_a_pinned_service_is_announced_backed_up_and_healed(start):
    user = start("small")
    host = pin_wiki(user)
    assert any("docs_wiki are backed up" in line for line in user.succeeds("backups n1 n4; up").report.lines)
    user.succeeds(f"timers; die {host}; heal {host}; up")
    assert user.db("docs_wiki")[0].name != host


def test_preview_and_status_name_a_mount_without_backup_until_it_is_excluded(start):
    def named():
        lines = user.succeeds("up").report.lines, user.simulation.status().features[0].lines()
        return [any("no backup of bind mount /srv/files" in line for line in output) for output in lines]

    user = start("small")
    mount = {"type": "bind", "source": "/srv/files", "target": "/files"}
    user.simulation.stacks["shop"]["services"]["db"]["volumes"].append(mount)
    user.simulation.stacks["shop"]["services"]["db"]["deploy"]["labels"] = {"metalswarm.pinned": "false"}
    user.succeeds("up; backups n1 n4")
    assert named() == [True, True]
    user.simulation.fleet["clusters"]["blue"]["backup"]["volumes"]["exclude"] = ["/srv"]
    assert named() == [False, False]


def test_a_restore_beside_the_live_data_leaves_the_copy_of_an_interrupted_one_alone():
    refusals = 0
    for step in itertools.count(1, 2):
        with started("small").running() as simulation:
            user = User(simulation)
            user.succeeds("backups n1 n4; up; timers")
            output = restore(user, VOLUME, time="latest", kill=step)
            refusals += "has an unfinished" in restore(user, VOLUME, time="latest", beside=True)
            user.succeeds("up refresh")
            assert rows(user)
        if "is killed" not in output:
            break
    assert refusals


def test_the_preview_promises_no_copy_of_backups_that_end_with_a_reinstall(user):
    user.play("backups none; reinstall n4; up")
    assert any("backups on n4 WILL BE ERASED, without a copy" in line for line in user.world.trace)


def test_a_dead_host_loses_the_label_of_a_volume_before_another_host_gets_its_binding(user):
    """Otherwise it could return after a killed update, and take writes that the restored copy lacks."""
    swarm, label = user.world.swarm, f"{VOLUME_LABEL}{VOLUME}"
    (dead,) = (node for node in swarm.nodes.values() if label in node.spec["Labels"])
    has_label = []

    def look_after_the_switch(_change):
        if user.simulation.bound[VOLUME] != "n2" and dead in swarm.nodes.values():
            has_label.append(label in dead.spec["Labels"])

    user.play("die n2; heal n2")
    user.world.on_change = look_after_the_switch
    user.succeeds("up")
    assert set(has_label) == {False}
