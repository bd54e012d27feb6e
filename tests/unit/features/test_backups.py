"""The settings, files and status of volume backups. `tests/lab/test_backups.py` runs them."""

import mmap
import subprocess
from contextlib import nullcontext
from dataclasses import replace

import pytest

from metalswarm.commands.status.prometheus import format_metrics
from metalswarm.commands.status.report import FleetStatus
from metalswarm.components.internal.inputs import read_secrets
from metalswarm.compose.checking.checks import check_stacks
from metalswarm.compose.source import Source
from metalswarm.errors import SettingsError
from metalswarm.features.backups.files import render_program
from metalswarm.features.backups.login import Login, read_login
from metalswarm.features.backups.plan import FEATURE
from metalswarm.features.backups.status import ClusterBackups, compare_backups
from metalswarm.settings.problems import Problems
from metalswarm.settings.secrets.credentials import Credentials
from metalswarm.volumes.decisions.snapshots import Catalog, Snapshot
from metalswarm.volumes.inspecting.status import BackupStatus, VolumeState, VolumeStatus
from tests.unit.docs.markdown import CHECKOUT
from tests.unit.small_fleet import document, small_fleet


def fleet_with(root, volumes, more=(), **facts):
    wanted = document() | dict(more)
    wanted["clusters"]["blue"]["backup"] = {"volumes": volumes}
    return small_fleet(root, wanted, **facts)


@pytest.mark.parametrize(
    ("volumes", "words"),
    [
        ({"to": "n1"}, "only backup of its own volumes"),
        ({"to": ["n1", "n1"]}, "different hosts"),
        ({"to": ["n1", "n4"]}, "n4, which is not in service"),
        ({"to": ["n1", "n2"], "port": 2475}, "is a port of SSH, Docker or Consul"),
        ({"to": "/srv/backups"}, "is not a place"),
        ({"to": "rest:https://me:hunter2@example.net/"}, "without a password"),
        ({"to": "rest:http://10.0.0.2:8000/"}, "is on a host of this stack"),
        ({"to": "sftp://root@10.0.0.3//srv"}, "is on a host of this stack"),
        ({"to": "sftp://me@example.net//srv"}, "`host_key`"),
        ({"to": "n3", "schedule": "often"}, "is not a schedule"),
        ({"to": "n3", "dump": {"data/../x": "true"}}, "one for each volume"),
    ],
)
def test_backups_that_cannot_work_are_refused(tmp_path, volumes, words):
    with pytest.raises(SettingsError, match=r"clusters\.blue\.backup\.volumes") as caught:
        fleet_with(tmp_path, volumes)
    assert words in str(caught.value)
    assert "hunter2" not in str(caught.value)


@pytest.mark.parametrize("key", ["exclude", "dump"])
@pytest.mark.parametrize(
    ("name", "refused"),
    [("shop_dta", True), ("data", True), ("shop-data", True), ("shop_logs", True), ("shpo_data", True),
     ("shop_data", False), ("journal", False), ("shop_old_data", False)],
)  # fmt: skip
def test_a_misspelt_volume_is_refused(tmp_path, key, name, refused):
    fleet = fleet_with(tmp_path, {"to": "n3", key: [name] if key == "exclude" else {f"{name}/pg": "true"}})
    problems = Problems()
    check_stacks(
        fleet, "blue", [Source("shop", {})], {"shop": {"volumes": {"data": {}, "logs": {"name": "journal"}}}}, problems
    )
    said = f"backup.volumes.{key} = {name}: is not a volume of the Docker stacks; allowed: journal, shop_data"
    assert [said in line for line in problems.lines] == [True] * refused


def test_the_firewall_of_a_keeper_outside_the_cluster_must_admit_the_members(tmp_path):
    firewall = {"admins": ["10.0.9.1"]}
    with pytest.raises(SettingsError, match=r"blocks 10\.0\.0\.1, 10\.0\.0\.2"):
        fleet_with(tmp_path, {"to": "n3"}, {"firewall": firewall})
    fleet_with(tmp_path, {"to": "n3"}, {"firewall": firewall | {"ports": {8477: ["10.0.0.0/24"]}}})


def test_a_worker_has_no_private_key_and_reaches_a_keeper_at_its_cluster_address(tmp_path):
    fleet = fleet_with(tmp_path, {"to": "n3"}, n3={"ssh": {"address": "vault.example.net", "port": 2222}})
    worker, keeper = (
        "".join(render_program(fleet.owner, FEATURE.spec(fleet, host), host, bytes(32), Login()).files.values())
        for host in ("n2", "n3")
    )
    assert ("PRIVATE KEY" in worker, "PRIVATE KEY" in keeper) == (False, True)
    assert ("@10.0.0.3:8477/" in worker, "vault" in worker + keeper) == (True, False)


def test_a_malformed_login_is_refused_and_not_shown():
    with pytest.raises(SettingsError, match="secret-s3: is not a login") as caught:
        read_login(Credentials.from_config({"metalswarm:secret-s3": "me:hunter2"}, {}), "s3")
    assert "hunter2" not in str(caught.value)


@pytest.mark.parametrize(
    ("backups", "since", "error", "age", "good"),
    [
        pytest.param([(60, "a", "n1")], 9000, "", 60, True, id="recent"),
        pytest.param([(4000, "a", "n1")], 9000, "refused", 4000, True, id="one failure"),
        pytest.param([(7000, "a", "n1")], 9000, "", 7000, False, id="overdue"),
        pytest.param([(7000, "a", "n1"), (60, "b", "n1")], 9000, "", 7000, False, id="of a host that returned"),
        pytest.param([(60, "a", "n2")], 9000, "", None, False, id="only on its own host"),
        pytest.param([], 60, "", None, True, id="new"),
        pytest.param([], 60, "refused", None, False, id="never worked"),
        pytest.param([(-30, "a", "n1")], 9000, "", 0, True, id="clocks differ a little"),
        pytest.param([(60, "a", "n1"), (-(10**5), "a", "n1")], 9000, "", 0, False, id="from the future"),
    ],
)
def test_an_overdue_backup_is_a_fault(backups, since, error, age, good):
    now, volume = 10**6, VolumeStatus("data", "blue", ("n2",), home="n2", copy="a.moved")
    catalog = Catalog(tuple(Snapshot(now - ago, "data", *rest, "") for ago, *rest in backups), {"n1": "n1", "n2": "n2"})
    backup = compare_backups(volume, catalog, 3600, now, now - since, error)
    found = FleetStatus({}, volumes=(replace(volume, backup=backup),))
    assert (backup.age, found.good) == (age, good)
    assert f'backup_good{{stack="dev",cluster="blue",volume="data"}} {good:d}' in format_metrics(found, "dev")


def test_a_restored_volume_does_not_continue_a_backup_that_a_returning_host_took_in_the_same_second():
    returned, chosen = (Snapshot(3600, "data", series, "n1", series) for series in ("0ld", "new_1800"))
    assert Catalog((returned, chosen)).current("data", chosen.marker().id) == [chosen]
    assert Catalog((chosen,)).current("data", "4f1c09ab77d0_3600.moved") == [chosen], "a marker without its origin"


def test_the_advice_for_an_overdue_backup_on_a_silent_host_needs_no_command_there():
    backup = BackupStatus(fault="its backup on n1 is overdue")
    (problem,) = VolumeStatus("data", "blue", ("n2",), state=VolumeState.UNKNOWN, home="n2", backup=backup).problems()
    assert problem.next_step().startswith("bring n2 back")


def test_the_only_keeper_that_is_not_on_hold_is_not_reinstalled(tmp_path):
    old = fleet_with(tmp_path, {"to": ["n2", "n3"]})
    new = fleet_with(tmp_path, {"to": ["n2", "n3"]}, {"hosts": {"n2": {"hold": "dead"}}})
    assert not [*FEATURE.refusals(old, old, ["n3"])]
    assert "reinstalling n3 would erase all" in "".join(FEATURE.refusals(old, new, ["n3"]))


@pytest.mark.integration
def test_a_write_to_a_mapped_file_is_copied_although_its_times_are_the_same(tmp_path):
    for name in ("_data", ".backup"):
        (tmp_path / name).mkdir()
    (tmp_path / "_data/counter").write_text("0")
    with (tmp_path / "_data/counter").open("r+b") as file, mmap.mmap(file.fileno(), 1) as page:
        for value in (b"1", b"2"):
            page[:] = value
            script = CHECKOUT / "metalswarm/features/backups/save.sh"
            subprocess.run(["bash", "-ec", '. "$0"; refresh . 0', script], cwd=tmp_path, check=True)
            assert (tmp_path / "staging/counter").read_bytes() == value


def test_a_failed_attempt_has_a_reason_and_a_next_step_before_the_backup_is_overdue():
    failed = BackupStatus(age=480, error="a container ran during the copy")
    backups = {"shop_data": failed, "good": BackupStatus(age=60), "late": replace(failed, fault="overdue")}
    (line,) = ClusterBackups("blue", backups).lines()
    assert line.endswith(f"({failed.error}). To try again now, run `metalswarm volume backup shop_data`")


ID = "AWS_ACCESS_KEY_ID=shop\n"


@pytest.mark.parametrize(
    ("login", "fault"),
    [
        (f"{ID}AWS_SECRET_ACESS_KEY=hunter2", "has AWS_SECRET_ACESS_KEY, which restic does not know"),
        (ID, "has no AWS_SECRET_ACCESS_KEY"),
        (f'{ID}AWS_SECRET_ACCESS_KEY="hunter2"', "has quotes around the value of AWS_SECRET_ACCESS_KEY"),
        (f"{ID}AWS_SECRET_ACCESS_KEY=hunter2\nAWS_DEFAULT_REGION=north", ""),
        (f"{ID}AWS_SECRET_KEY=hunter2", ""),
        ("AWS_PROFILE=shop", ""),
    ],
)
def test_the_preview_refuses_an_s3_key_that_cannot_work(tmp_path, login, fault):
    wanted = document()
    wanted["clusters"]["blue"]["backup"] = {"volumes": {"to": "s3:https://s3.test/shop", "credentials": "s3"}}
    with pytest.raises(SettingsError, match=fault) if fault else nullcontext() as caught:
        read_secrets(small_fleet(tmp_path, wanted), {"METALSWARM_SECRET_S3": login})
    assert "hunter2" not in str(caught)
