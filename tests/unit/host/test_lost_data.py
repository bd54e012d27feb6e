"""An update does not replace data that is gone. The scripts run in a real shell, on folders made here."""

import os
import re
import shlex
import shutil
from pathlib import Path

import pytest

from metalswarm.errors import HostError
from metalswarm.host.data import DataFolder, record_data, refuse_lost_data
from tests.unit.host.replay import Replay


@pytest.fixture
def host(tmp_path: Path) -> Replay:
    (tmp_path / "bin").mkdir()
    host = Replay(tmp_path / "bin")
    host.program("mountpoint", '#!/bin/sh\n[ "$3" = / ]\n')
    host.program("systemd-escape", '#!/bin/sh\necho "$(basename "$4").mount"\n')
    host.program("systemctl", "#!/bin/sh\necho not-found\n")
    return host


@pytest.fixture
def data(tmp_path: Path) -> DataFolder:
    """The folder of a service that an update has left running."""
    folder = tmp_path / "disk" / "docker"
    folder.mkdir(parents=True)
    (folder / "volumes").mkdir()
    (tmp_path / "started").touch()
    return DataFolder(str(folder), "docker.service", record=str(tmp_path / "record"), used=str(tmp_path / "started"))


def emptied(data: DataFolder) -> Path:
    folder = Path(data.path)
    shutil.rmtree(folder)
    folder.mkdir()
    return folder


def commands(error: HostError) -> list[str]:
    """Return the commands that the advice runs on the host."""
    return [shlex.split(typed)[3] for typed in re.findall(r"`(metalswarm ssh [^`]+)`", error.next_step)]


def with_mount(host: Replay, unit: str) -> None:
    host.program("systemctl", f'#!/bin/sh\n[ "$5" = {unit} ] && echo loaded || echo not-found\n')


def later(path: Path) -> Path:
    """Give a file the time of a service that started after the last update."""
    now = path.stat().st_mtime + 60
    os.utime(path, (now, now))
    return path


def test_data_that_is_there_is_no_obstacle(host: Replay, data: DataFolder) -> None:
    refuse_lost_data(host.ssh, data)
    record_data(host.ssh, data)
    refuse_lost_data(host.ssh, data)
    # Also if the service has replaced everything of its own since, as Consul does.
    shutil.rmtree(Path(data.path, "volumes"))
    later(Path(data.path))
    refuse_lost_data(host.ssh, data)


def test_data_may_be_behind_a_link(host: Replay, data: DataFolder, tmp_path: Path) -> None:
    Path(data.path).rename(tmp_path / "large")
    Path(data.path).symlink_to(tmp_path / "large")
    record_data(host.ssh, data)
    refuse_lost_data(host.ssh, data)
    shutil.rmtree(tmp_path / "large")
    with pytest.raises(HostError, match="is gone from"):
        refuse_lost_data(host.ssh, data)


@pytest.mark.parametrize("started", [False, True])
def test_an_unmounted_disk_is_named_also_after_the_service_started_without_it(
    host: Replay, data: DataFolder, started: bool
) -> None:
    record_data(host.ssh, data)
    folder = emptied(data)
    if started:
        (folder / "volumes").mkdir()
        later(folder / "volumes")
    with_mount(host, "disk.mount")
    with pytest.raises(HostError) as refused:
        refuse_lost_data(host.ssh, data)
    assert refused.value.what == f"the data of the last update is gone from {folder}, because disk.mount is not active"
    assert "systemctl start disk.mount && systemctl restart docker.service" in refused.value.next_step


def test_the_advice_to_start_anew_works(host: Replay, data: DataFolder) -> None:
    record_data(host.ssh, data)
    emptied(data)
    with pytest.raises(HostError, match="is gone from") as refused:
        refuse_lost_data(host.ssh, data)
    host.script(commands(refused.value)[-1])
    refuse_lost_data(host.ssh, data)
    record_data(host.ssh, data)
    refuse_lost_data(host.ssh, data)


@pytest.mark.parametrize(("copied", "is_marked"), [(".", True), ("*", False)], ids=["whole", "without hidden files"])
def test_restored_data_is_accepted_as_the_error_says(
    host: Replay, data: DataFolder, tmp_path: Path, copied: str, is_marked: bool
) -> None:
    record_data(host.ssh, data)
    update = Path(data.record).stat().st_mtime - 60
    os.utime(data.record, (update, update))
    shutil.copytree(data.path, tmp_path / "backup")
    emptied(data)
    with pytest.raises(HostError, match="is gone from") as refused:
        refuse_lost_data(host.ssh, data)
    # Without -p, so all files have new times.
    host.script(f'cp -r "$1"/{copied} "$2"', str(tmp_path / "backup"), data.path)
    assert Path(data.path, ".metalswarm").exists() is is_marked
    if not is_marked:
        host.script(commands(refused.value)[-1])
    refuse_lost_data(host.ssh, data)
    assert Path(data.path, "volumes").is_dir()


def test_a_new_system_may_have_an_empty_folder(host: Replay, data: DataFolder) -> None:
    emptied(data)
    Path(data.used).unlink()
    with_mount(host, "disk.mount")
    refuse_lost_data(host.ssh, data)


def test_without_a_record_only_a_missing_mount_shows_that_data_is_gone(host: Replay, data: DataFolder) -> None:
    """Hosts of the first release have no record before their next update."""
    emptied(data)
    refuse_lost_data(host.ssh, data)
    with_mount(host, "docker.mount")
    with pytest.raises(HostError, match=r"docker\.mount is not active"):
        refuse_lost_data(host.ssh, data)
