"""Daemons, and files that several processes share."""

import os
import subprocess
import sys
import threading
from dataclasses import replace
from pathlib import Path

import pytest

from lab.process import Daemon, ProcessId, locked, put_link, running
from lab.spec import LabError
from metalswarm.wait import Run

FOREVER = [sys.executable, "-c", "import signal; signal.pause()"]
STUBBORN = [
    sys.executable,
    "-c",
    "import signal, sys; signal.signal(signal.SIGTERM, signal.SIG_IGN); print('deaf', flush=True); signal.pause()",
]


@pytest.fixture
def daemon(tmp_path: Path):
    daemon = Daemon("sleeper", tmp_path / "sleeper.pid", tmp_path / "sleeper.log")
    yield daemon
    daemon.stop(Run())


def test_started_once_recorded_and_ended(daemon: Daemon) -> None:
    assert daemon.process() is None
    first = daemon.start(FOREVER, Run())
    assert first.alive
    assert daemon.start(FOREVER, Run()) == first
    assert daemon.stop(Run())
    assert not first.alive
    assert not daemon.record.exists()
    assert not daemon.stop(Run())


def test_another_object_finds_it(daemon: Daemon) -> None:
    process = daemon.start(FOREVER, Run())
    assert Daemon("again", daemon.record, daemon.log).process() == process


def test_one_that_ignores_sigterm_is_killed(daemon: Daemon) -> None:
    process = daemon.start(STUBBORN, Run())
    assert daemon.stop(Run(), timeout=0.2)
    assert not process.alive


def test_a_program_that_does_not_exist_is_reported_with_its_last_words(daemon: Daemon) -> None:
    with pytest.raises(LabError, match="did not start") as failed:
        replace(daemon, timeout=0.5).start(["/nonexistent/program"], Run())
    assert "/nonexistent/program" in str(failed.value.seen)


def test_a_stale_or_broken_record_is_no_process(daemon: Daemon) -> None:
    daemon.record.write_text(f"{os.getpid()} 1\n")
    assert daemon.process() is None
    daemon.record.write_text("garbage")
    assert daemon.process() is None


def test_a_reused_number_is_never_signalled() -> None:
    import signal

    stranger = ProcessId(os.getpid(), 1)
    assert not stranger.alive
    assert not stranger.signal(signal.SIGKILL)


def test_a_zombie_is_dead() -> None:
    child = subprocess.Popen(["true"])
    os.waitid(os.P_PID, child.pid, os.WEXITED | os.WNOWAIT)
    assert ProcessId.of(child.pid) is None
    child.wait()


def test_found_by_path_and_mark_together(daemon: Daemon, tmp_path: Path) -> None:
    process = daemon.start([*FOREVER, "the-mark", str(tmp_path / "state")], Run())
    assert running(tmp_path, ["the-mark"]) == [process]
    assert running(tmp_path, ["another-mark"]) == []
    assert running(tmp_path.with_name(tmp_path.name + "x"), ["the-mark"]) == []


def test_a_lock_file_may_be_taken_away_by_its_holder_and_still_only_one_holds_it(tmp_path: Path) -> None:
    lock = tmp_path / "folder" / "it.lock"
    waits, held, most = threading.Semaphore(0), [0], [0]

    def hold() -> None:
        with locked(lock, on_wait=waits.release):
            held[0] += 1
            most[0] = max(most[0], held[0])
            threading.Event().wait(0.02)  # long enough for another to come in, if it could
            held[0] -= 1
            lock.unlink()

    others = [threading.Thread(target=hold) for _ in range(4)]
    with locked(lock):
        for other in others:
            other.start()
        for _ in others:
            assert waits.acquire(timeout=20), "all of them wait"
        lock.unlink()
        late = threading.Thread(target=hold)
        late.start()
    for other in [*others, late]:
        other.join(timeout=20)
    assert (most, held) == ([1], [0])
    assert not lock.exists()


def test_a_link_is_changed_in_one_move_also_after_one_that_was_cut_short(tmp_path: Path) -> None:
    one, two, place = tmp_path / "one", tmp_path / "two", tmp_path / "debian"
    for folder in (one, two):
        folder.mkdir()
    put_link(place, one)
    assert place.resolve() == one
    (tmp_path / "debian.new").symlink_to(one)
    put_link(place, two)
    assert place.resolve() == two
    assert sorted(path.name for path in tmp_path.iterdir()) == ["debian", "one", "two"]
