"""A host that leaves says which volumes it keeps, and another stack uses them only with consent."""

import json
from functools import partial

import pytest

from metalswarm.cli import volume
from metalswarm.errors import PlanRefused
from metalswarm.host.marker import MARKER_PATH
from tests.simulator import test_guards
from tests.simulator.edits import WEB
from tests.simulator.engine import OWNER
from tests.simulator.hosts import DATA, Directory
from tests.simulator.ledger import Command
from tests.simulator.simulation import database
from tests.simulator.test_guards import VOLUME

start = test_guards.start

OTHER = "shop/prod"
# The ledger gives this bit to no row.
THEIR_ROW = 1
THEIR_MARKER = json.dumps({"lineage": ["their-series"]})


def ownership(host):
    return json.loads(host.files[MARKER_PATH])


def leave_behind(user, name, directory=DATA, marker=THEIR_MARKER):
    """Give n5 the system, ownership marker and volume with which release 0.5 releases it from another stack."""
    user.succeeds("add; up; remove n5; up")
    host = user.world.hosts["n5"]
    host.files[MARKER_PATH] = json.dumps(ownership(host) | {"owner": OTHER}).encode()
    host.volumes[name] = {directory: Directory(THEIR_ROW, marker=marker)}
    return host


def add_as_it_is(user):
    user.simulation.fleet["pools"]["taken"] = {"cluster": "blue", "hosts": ["n5"], "labels": {"tier": "web"}}


def command(user, function, host):
    """Run a command of `metalswarm volume`, and return its output."""
    user.simulation.run(partial(function, host, yes=True), Command())
    return user.world.trace[-1]


def rows_of(user, service, name):
    return {host.name: container.mounts[name].rows for host, container in user.world.containers(service)}


@pytest.mark.parametrize("directory", [DATA, "stale"])
@pytest.mark.parametrize("name", [VOLUME, "crm_data"], ids=["running", "new"])
def test_a_host_with_volumes_of_another_stack_is_refused_unchanged(start, name, directory):
    user = start("small")
    host = leave_behind(user, name, directory)
    files = dict(host.files)
    user.simulation.stacks["crm"] = database(WEB)
    add_as_it_is(user)
    errors = user.is_refused("up")
    assert f"n5: is not taken over, because it has volumes of the stack {OTHER}" in errors
    assert f"{name} ({directory})" in errors
    assert "`metalswarm volume accept n5`" in errors
    assert "`metalswarm volume purge n5`" in errors
    assert len(user.outcome.errors) == 1
    assert not [words for words in ("no longer on", "older copy", "different copies") if words in user.outcome.output]
    assert (host.files, host.swarm, host.running) == (files, None, False)
    assert host.rows(name) == THEIR_ROW


def test_a_global_service_gets_no_rows_of_another_stack(start):
    user = start("small")
    logs = user.simulation.stacks["logs"] = database()
    logs["services"]["db"]["deploy"] = {"mode": "global"}
    leave_behind(user, "logs_data", marker="")
    add_as_it_is(user)
    user.is_refused("up")
    assert "n5" not in rows_of(user, "logs_db", "logs_data")
    assert "n5: deleted logs_data" in command(user, volume.purge, "n5")
    user.succeeds("up")
    assert not rows_of(user, "logs_db", "logs_data")["n5"] & THEIR_ROW
    assert "volumes_of" not in ownership(user.world.hosts["n5"])


@pytest.mark.parametrize("directory", [DATA, "stale"])
def test_accepted_rows_are_served_and_get_their_own_series_of_backups(start, directory):
    user = start("small")
    host = leave_behind(user, "crm_data", directory)
    assert f"belong to {OWNER} now" in command(user, volume.accept, "n5")
    user.simulation.stacks["crm"] = database(WEB)
    add_as_it_is(user)
    user.succeeds("up")
    assert rows_of(user, "crm_db", "crm_data")["n5"] & THEIR_ROW
    assert not json.loads(host.volumes["crm_data"][DATA].marker)["lineage"][-1].startswith("their-series")


def test_a_volume_with_mount_options_of_another_stack_is_refused(start):
    user = start("small")
    host = leave_behind(user, "files")
    host.volumes["files"][DATA].rows, host.volume_options["files"] = 0, {"type": "nfs", "device": ":/prod"}
    add_as_it_is(user)
    assert "files (only its mount options" in user.is_refused("up")


def test_a_host_without_data_needs_no_consent(start):
    user = start("small")
    leave_behind(user, VOLUME).volumes[VOLUME][DATA].rows = 0
    add_as_it_is(user)
    user.succeeds("up")


def test_volumes_of_a_host_that_no_stack_has_owned_need_no_consent(start):
    user = start("small")
    del leave_behind(user, "crm_data", marker="").files[MARKER_PATH]
    assert "has no ownership marker" in command(user, volume.purge, "n5")
    user.simulation.stacks["crm"] = database(WEB)
    add_as_it_is(user)
    user.succeeds("up")
    assert rows_of(user, "crm_db", "crm_data")["n5"] & THEIR_ROW


def test_a_spare_keeps_the_name_of_the_stack_whose_volumes_it_has(start):
    user = start("small")
    host, pools = leave_behind(user, VOLUME), user.simulation.fleet["pools"]
    pools["spare"] = {"purpose": "ready", "hosts": ["n5"]}
    user.succeeds("up")
    assert (ownership(host)["owner"], ownership(host)["volumes_of"]) == (OWNER, OTHER)
    del pools["spare"]
    assert f"these volumes of {OTHER} stay" in user.succeeds("up").output
    add_as_it_is(user)
    assert f"volumes of the stack {OTHER}" in user.is_refused("up")
    assert (ownership(host)["state"], ownership(host)["volumes_of"]) == ("released", OTHER)


def test_an_installation_says_whose_volumes_it_would_erase(start):
    user = start("small")
    host = leave_behind(user, VOLUME, "stale")
    spare = user.simulation.fleet["pools"]["spare"] = {"purpose": "ready", "hosts": ["n5"]}
    user.succeeds("up")
    spare["generation"] = 1
    errors = user.is_refused("up")
    assert f"volume {VOLUME} belongs to the stack {OTHER}, which has left it on n5" in errors
    assert "older copy" not in errors
    command(user, volume.purge, "n5")
    user.succeeds("up")
    assert host.system == 2


@pytest.mark.parametrize(("on_leave", "first"), [("keep", "run"), ("off", "run `metalswarm power {} on`, wait")])
def test_a_removal_names_the_copies_that_stay(start, on_leave, first):
    user = start("small")
    user.simulation.fleet["pools"]["web"]["on_leave"] = on_leave
    user.succeeds("up")
    name = user.db()[0].name
    outcome = user.succeeds(f"remove {name}; up")
    assert f"blue: {name} keeps its copy of {VOLUME} on its disk" in "\n".join(outcome.report.lines)
    (warning,) = (line for line in outcome.warnings if "stay on its disk" in line)
    assert f"{name}: these volumes of {OWNER} stay on its disk: {VOLUME} (stale)" in warning
    assert f"To delete them, {first.format(name)}" in warning
    assert warning.endswith(f"run `metalswarm volume purge {name}`")


def test_a_removal_that_erases_the_disks_promises_no_copies(start):
    user = start("small")
    user.simulation.fleet["pools"]["web"]["on_leave"] = "reinstall"
    assert "on its disk" not in user.succeeds("up; remove @a; up").output


def test_a_move_into_a_free_pool_names_the_copies_and_they_can_be_purged(start):
    user = start("small")
    host = user.db()[0]
    user.play(f"remove {host.name}")
    user.simulation.fleet["pools"]["spare"] = {"purpose": "free", "hosts": [host.name], "power": "on"}
    output = user.succeeds("up").output
    assert f"{host.name} keeps its copy of {VOLUME}" in output
    assert f"stay on its disk: {VOLUME} (stale)" in output
    command(user, volume.purge, host.name)
    assert not host.volumes


def test_the_stack_that_left_the_volumes_takes_its_host_back_without_consent(start):
    user = start("small")
    name = user.db()[0].name
    user.succeeds(f"remove {name}; up; lose-state; bring-back {name}; up")
    assert user.world.hosts[name].swarm


@pytest.mark.parametrize("function", [volume.purge, volume.accept])
def test_the_volumes_of_a_member_are_not_changed(start, function):
    user = start("small")
    host = user.db()[0]
    with pytest.raises(PlanRefused, match=f"{OWNER} still uses the host"):
        function(host.name, yes=True)
    host.files[MARKER_PATH] = json.dumps(ownership(host) | {"state": "released"}).encode()
    with pytest.raises(PlanRefused, match="still in a swarm"):
        function(host.name, yes=True)
    assert user.lacking_rows() == 0
