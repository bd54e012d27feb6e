"""Host scripts with the real uutils 0.8, at the places where it differs from GNU's coreutils."""

import subprocess
import time

import pytest

from tests.unit.features.test_backup_scripts import VOLUME, empty_repository, host  # noqa: F401
from tests.unit.volumes import test_volume_scripts as volume_scripts
from tools.uutils import uutils

pytestmark = [pytest.mark.full, pytest.mark.modern_hosts]
COVERS = ("metalswarm/features/backups", "metalswarm/volumes/stock/volume.sh")

backups, volumes = host, volume_scripts.host


@pytest.fixture(autouse=True)
def programs(tmp_path_factory, monkeypatch):
    directory, program = tmp_path_factory.mktemp("uutils"), uutils()
    for name in subprocess.check_output([program, "--list"], text=True).split():
        (directory / name).symlink_to(program)
    monkeypatch.setenv("PATH", str(directory), prepend=":")
    assert subprocess.check_output(["du", "--version"], text=True).startswith("du (uutils coreutils) 0.8")


def test_the_last_write_is_that_of_the_newest_file(volumes):
    volume_scripts.test_the_last_write_is_that_of_the_newest_file_or_of_a_later_deletion(volumes)


def test_a_second_tick_of_the_timer_pauses_nothing(backups):
    backups.start("shop_db", VOLUME)
    began = int(time.time())
    for _ in range(2):
        backups.run("due")
    (saved,) = backups.data.parent.glob(".backup/saved-*")
    assert began <= saved.stat().st_mtime <= time.time()
    assert (len(backups.snapshots()), backups.pauses()) == (1, ["shop_db"])


def test_a_copy_does_not_outlive_its_time_limit(backups):
    backups.configure(
        more="""reserve=0
        do_hang() { flock "$here/copying" sleep 100 &>/dev/null; :; }
        do_limited() { guarded 5 hang; }"""
    )
    backups.run("limited", check=False)
    assert (backups.root / "copying").exists()
    subprocess.run(["flock", "--timeout=30", backups.root / "copying", "true"], check=True)


def test_an_unexpected_error_fails_the_backup_and_is_shown(backups):
    backups.configure(more="date() { [ $1 != -d ] || fail 'invalid date'; command date $1; }")
    assert "invalid date" in backups.run("now", VOLUME, check=False)
    assert "invalid date" in backups.run("attempts")
    assert not backups.snapshots()
