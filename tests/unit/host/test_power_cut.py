"""What a step reports as done survives a power cut: here, an ext4 file system that drops all unwritten changes."""

import fcntl
import hashlib
import io
import os
import shutil
import struct
import subprocess
import tarfile
from collections.abc import Iterator, Sequence
from pathlib import Path
from types import SimpleNamespace

import pytest

from metalswarm.commands.cluster_backup.backup import _PUT
from metalswarm.features.backups.scripts import SCRIPTS
from metalswarm.features.ssh_keys.host import _DELETE
from metalswarm.host import job, service
from metalswarm.rollout import hooks
from metalswarm.script_files import read_script
from metalswarm.settings.access import Access
from metalswarm.settings.spec import HookSpec, Moment
from metalswarm.ssh.process import Completed
from metalswarm.ssh.session import Ssh
from metalswarm.wait import Run

pytestmark = [pytest.mark.root, pytest.mark.full]
COVERS = ("metalswarm/ssh", "metalswarm/host", "metalswarm/rollout/hooks.py")

# Source: Linux, include/uapi/linux/ext4.h.
SHUTDOWN, WITHOUT_FLUSH = 0x8004587D, 2


class Host(Ssh):
    """A session whose commands run on this machine, with a file system of its own at `disk`."""

    def __init__(self, directory: Path) -> None:
        self.access, self._sudo = Access("n1", "127.0.0.1", 22, "root", "default", False), False
        self.disk, self._image = directory / "disk", directory / "image"
        self.disk.mkdir()
        subprocess.run(["mkfs.ext4", "-q", self._image, "16M"], check=True, capture_output=True)
        self._mount()

    def _mount(self) -> None:
        subprocess.run(["mount", "-o", "loop,commit=600", self._image, self.disk], check=True)

    def cut_power(self) -> None:
        assert self.disk.is_mount()
        descriptor = os.open(self.disk, os.O_RDONLY)
        fcntl.ioctl(descriptor, SHUTDOWN, struct.pack("I", WITHOUT_FLUSH))
        os.close(descriptor)
        subprocess.run(["umount", self.disk], check=True)
        # A mount namespace of another test may keep the dead file system, which the same image would get again.
        shutil.copy(self._image, self._image.with_suffix(".new")).replace(self._image)
        self._mount()

    def _execute(
        self, argv: Sequence[str], shown: str, *, stdin: bytes, timeout: float, check: bool, **_: object
    ) -> Completed:
        done = subprocess.run(argv, input=stdin, capture_output=True, timeout=timeout, check=False)
        assert done.returncode == 0 or not check, done.stderr
        return Completed(done.returncode, done.stdout.decode(), done.stderr.decode(), done.stdout)


@pytest.fixture
def host(tmp_path: Path) -> Iterator[Host]:
    host = Host(tmp_path)
    yield host
    subprocess.run(["umount", host.disk], check=True)


def archive(name: str, content: bytes, *more: str) -> bytes:
    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w:gz") as tar:
        for path in (name, *more):
            entry = tarfile.TarInfo(path)
            entry.size = len(content)
            tar.addfile(entry, io.BytesIO(content))
    return packed.getvalue()


def test_written_and_removed_files(host):
    marker = host.disk / "new/owner"
    for content in ("first", "second"):
        host.write(str(marker), content, mode=0o644)
        host.cut_power()
        assert marker.read_text() == content
    host.remove(str(marker), str(host.disk / "missing/file"))
    host.cut_power()
    assert not marker.exists()


def test_the_files_of_a_hook_that_counts_as_done(host, monkeypatch):
    """The script runs without systemd."""
    monkeypatch.setattr(hooks, "RECORDS", str(host.disk / "records"))
    monkeypatch.setattr(job, "observe_job", lambda ssh, unit: job.JobStatus(job.JobState.ABSENT))
    monkeypatch.setattr(job, "_start", lambda ssh, started: ssh.script(started.script))
    for step in ("_await_end", "_stop"):
        monkeypatch.setattr(job, step, lambda *_: None)
    fleet = SimpleNamespace(deadlines=SimpleNamespace(ssh=10))
    ctx = SimpleNamespace(run=Run(), fleet=fleet, ssh=SimpleNamespace(connect=lambda *_, **__: host))

    hooks.ensure_hook(ctx, host.access, "agent", HookSpec(Moment.READY, f"echo setting=1 >{host.disk}/agent.conf"))
    host.cut_power()
    assert (host.disk / "records/agent").read_text()
    assert (host.disk / "agent.conf").read_text() == "setting=1\n"


def test_an_enabled_a_disabled_and_a_removed_unit(host, tmp_path, monkeypatch):
    """The real systemctl edits the links below another root directory, without systemd."""
    folder = host.disk / "etc/systemd/system"
    link = folder / "multi-user.target.wants/agent.service"
    offline = f'case $1 in *able) exec {shutil.which("systemctl")} --root={host.disk} "$@" ;; esac'
    (tmp_path / "systemctl").write_text(f"#!/bin/sh\n{offline}\n")
    (tmp_path / "systemctl").chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path), prepend=":")
    for name in ("UNIT_FOLDER", "_RELOAD", "_SET_ENABLED"):
        monkeypatch.setattr(service, name, getattr(service, name).replace("/etc/systemd/system", str(folder)))

    def report(active: str) -> None:
        state = service.UnitState("loaded", active, "", link.is_symlink(), 0, False, False)
        monkeypatch.setattr(service, "observe_units", lambda ssh, name: {name: state})

    deadline = Run().deadline(10)
    service.ensure_units(host, {link.name: "[Install]\nWantedBy=multi-user.target\n"}, enabled=[link.name])
    host.cut_power()
    assert link.is_symlink()

    report("inactive")
    service.stop(host, link.name, deadline=deadline)
    host.cut_power()
    assert not link.is_symlink()

    report("active")
    service.ensure_active(host, link.name, deadline=deadline)
    host.cut_power()
    assert link.is_symlink()

    report("inactive")
    service.remove_unit(host, link.name, deadline=deadline)
    host.cut_power()
    assert not link.is_symlink()
    assert not (folder / link.name).exists()


def test_the_record_that_the_backups_are_set_up(host):
    for name, text in {**SCRIPTS, "settings": "member=yes maintains='' listen=''\nsystemctl() { :; }\n"}.items():
        host.write(str(host.disk / name), text, mode=0o600)
    host.run(["bash", str(host.disk / "backup.sh"), "start"])
    host.cut_power()
    assert (host.disk / "applied").read_text() == (host.disk / "settings").read_text()


def test_an_unpacked_program_and_its_stamp(host, tmp_path):
    packed, program, stamp = tmp_path / "a.tgz", host.disk / "bin/consul", host.disk / "stamp"
    packed.write_bytes(archive("consul", b"program"))
    host.script(read_script("metalswarm.host", "unpack.sh"), *map(str, (packed, "tar", program, 755, stamp, "d", "")))
    host.cut_power()
    assert program.read_bytes() == b"program"
    assert hashlib.sha256(b"program").hexdigest() in stamp.read_text()


def test_a_private_key(host):
    host.script(read_script("metalswarm.pki", "prepare_key.sh"), str(host.disk / "tls"), "root:root", "yes", "")
    host.cut_power()
    assert "PRIVATE KEY" in (host.disk / "tls/key.pem").read_text()


def test_a_revoked_ssh_key(host):
    keys = host.disk / "authorized_keys"
    host.write(str(keys), "kept\nrevoked\n", mode=0o600)
    host.script(_DELETE, str(keys), "/revoked/d")
    host.cut_power()
    assert keys.read_text() == "kept\n"


def test_the_restored_state_of_a_swarm(host):
    host.script(_PUT, str(host.disk / "swarm"), stdin=archive("swarm/raft/log", b"entries", "swarm/docker-state.json"))
    host.cut_power()
    assert (host.disk / "swarm/raft/log").read_bytes() == b"entries"
