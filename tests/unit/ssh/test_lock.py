"""Locks on a host, with a real sshd and flock."""

import multiprocessing
import os
import signal
from contextlib import closing

import pytest

from metalswarm.errors import HostError
from metalswarm.host import lock
from metalswarm.host.lock import Busy, try_lock
from metalswarm.settings.secrets.credentials import Credentials
from metalswarm.ssh.pool import SshPool
from metalswarm.wait import Run
from tests.waiting import wait_for

pytestmark = pytest.mark.root


@pytest.fixture
def path(tmp_path):
    return str(tmp_path / "lock")


def test_shared_locks_keep_an_exclusive_one_out_until_they_are_closed(ssh, path):
    with closing(try_lock(ssh, path, "shared", "first")), closing(try_lock(ssh, path, "shared", "`up` on $CI")):
        assert try_lock(ssh, path, "exclusive", "restore").holder.startswith("`up` on $CI, since 2")
    with closing(try_lock(ssh, path, "exclusive", "restore")):
        assert try_lock(ssh, path, "shared", "up").holder.startswith("restore")


def test_the_lock_of_a_silent_workstation_ends_and_that_of_a_living_one_stays(ssh, path, monkeypatch):
    monkeypatch.setattr(lock, "_SILENCE_SECONDS", 3)
    monkeypatch.setattr(lock, "_HEARTBEAT_SECONDS", 0.1)
    with closing(try_lock(ssh, f"{path}.living", "exclusive", "living")) as living:
        monkeypatch.setattr(lock, "_SILENCE_SECONDS", 4)
        monkeypatch.setattr(lock.HeldLock, "_keep_alive", lambda self: None)
        with closing(try_lock(ssh, path, "exclusive", "silent")):
            wait_for("the lock has ended", lambda: ssh.run(["flock", "-n", path, "true"], check=False).rc == 0)
        assert living.is_held
        assert isinstance(try_lock(ssh, f"{path}.living", "shared", "up"), Busy)


def lock_and_die(access, key, path):
    pool = SshPool(Credentials.from_config({"metalswarm:ssh-test": key}, {}))
    assert try_lock(pool.connect(access, deadline=Run().deadline(30)), path, "exclusive", "killed").is_held
    os.kill(os.getpid(), signal.SIGKILL)


def test_a_killed_process_leaves_no_lock(sshd, ssh, path, tmp_path_factory, monkeypatch):
    monkeypatch.setenv("TMPDIR", str(tmp_path_factory.mktemp("t")))
    login = sshd.access(), (sshd.folder / "login").read_text()
    killed = multiprocessing.get_context("spawn").Process(target=lock_and_die, args=(*login, path))
    killed.start()
    killed.join()
    assert killed.exitcode == -signal.SIGKILL
    with closing(try_lock(ssh, path, "exclusive", "next")) as held:
        assert held.is_held


def test_a_holder_notices_the_end_of_its_lock(ssh, path, monkeypatch):
    monkeypatch.setattr(lock, "_SILENCE_SECONDS", 0.1)
    with closing(try_lock(ssh, path, "exclusive", "restore")) as held:
        wait_for("the holder knows", lambda: not held.is_held)


def test_a_file_that_cannot_be_locked_is_an_error(ssh, path):
    with pytest.raises(HostError, match="No such file or directory"):
        try_lock(ssh, f"{path}/missing/lock", "shared", "up")
