"""Jobs as real commands: short shells that write files."""

import os
import signal
import threading
import time
from pathlib import Path
from types import SimpleNamespace

import pytest

from tests.waiting import wait_for
from tools.idle import Idle
from tools.jobs import Job, run_jobs, seconds_left


def shell(name: str, script: str, **more: object) -> Job:
    return Job(name, ["sh", "-c", script], **more)  # type: ignore[arg-type]


def test_a_job_waits_for_those_that_it_needs(tmp_path: Path) -> None:
    first = shell("first", f"touch {tmp_path}/first")
    second = shell("second", f"test -e {tmp_path}/first", after=[first])
    assert run_jobs([second, first], tmp_path) == 0
    assert second.code == 0


def test_jobs_that_need_nothing_run_side_by_side(tmp_path: Path) -> None:
    meet = "touch {0}/{1}; timeout 20 sh -c 'until test -e {0}/{2}; do :; done'"
    jobs = [shell("a", meet.format(tmp_path, 1, 2)), shell("b", meet.format(tmp_path, 2, 1))]
    assert run_jobs(jobs, tmp_path) == 0


@pytest.mark.parametrize("room", [False, True])
def test_one_more_job_starts_if_there_is_room(tmp_path: Path, room: bool) -> None:
    jobs, started = [shell(name, "exit 0") for name in "abc"], []

    def ended(_: Job) -> None:
        started.append(sum(bool(job.started) for job in jobs))

    run_jobs(jobs, tmp_path, lanes=1, has_room=lambda: room, ended=ended)
    assert started[0] == 1 + room


def test_only_recent_idle_time_is_room(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    idle = Idle(tmp_path / "stat")

    def at(second: int, busy: int, free: int) -> bool:
        monkeypatch.setattr("tools.idle.time", SimpleNamespace(monotonic=lambda: second))
        (tmp_path / "stat").write_text(f"cpu {busy} 0 0 {free} 0 0 0 0 0 0")
        return idle.has_room()

    assert [at(0, 0, 0), at(10, 0, 20), at(20, 0, 40), at(40, 36, 44)] == [False, False, True, False]


def test_a_failed_job_is_shown_whole_and_what_needs_it_does_not_run(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    failed = shell("build", "echo the reason; echo the end; exit 3")
    never = shell("test", f"touch {tmp_path}/never", after=[failed])
    other = shell("lint", "exit 0")
    assert run_jobs([failed, never, other], tmp_path) == 3
    assert (never.code, other.code) == (None, 0)
    assert not (tmp_path / "never").exists()
    said = capsys.readouterr().out
    assert "the reason\nthe end" in said
    assert f"exit code 3 after 0 s; its output is above and in {tmp_path}/build.log" in said


def test_what_does_not_fit_is_left_out_and_shorter_ones_still_run(tmp_path: Path) -> None:
    long, short = shell("long", "exit 0", seconds=100), shell("short", "exit 0", seconds=1)
    assert run_jobs([long, short], tmp_path, until=time.monotonic() + 50) == 0
    assert (long.code, short.code) == (None, 0)


def test_ctrl_c_reaches_each_command_once_and_its_cleaning_ends(tmp_path: Path) -> None:
    # Builtins only: dash loses a signal that comes while it starts a program.
    script = f"trap 'echo x >> {tmp_path}/cleaned; exit 1' INT; : > {tmp_path}/up; while :; do :; done"
    job = shell("server", script)

    def press() -> None:
        wait_for("the job runs", lambda: (tmp_path / "up").exists())
        os.kill(os.getpid(), signal.SIGINT)
        os.kill(os.getpid(), signal.SIGINT)

    thread = threading.Thread(target=press)
    thread.start()
    with pytest.raises(KeyboardInterrupt):
        run_jobs([job], tmp_path)
    thread.join()
    assert (tmp_path / "cleaned").read_text() == "x\n"


@pytest.mark.parametrize(
    ("lines", "expected"),
    [
        ({}, 40),
        ({10: "fetching"}, 40),
        ({10: "fetching", 50: "waiting for another build"}, 100),
        ({0: "0 of 100 packages", 60: "50 of 100 packages"}, 60),
        ({0: "0 of 100 packages", 60: "5 of 100 packages"}, 40),
        ({30: "waiting for another build", 40: "0 of 100 packages", 60: "50 of 100 packages"}, 20),
        ({50: "0 of 100 packages", 60: "5 of 100 packages"}, 90),
        ({40: "60 of 100 packages", 60: "80 of 100 packages"}, 20),
        ({0: "1 of 2 downloads", 40: "0 of 100 packages", 60: "50 of 100 packages"}, 20),
        ({20: "....   [  0%]", 60: "....   [ 80%]"}, 10),
        ({20: "0%", 60: "100%"}, 0),
    ],
)
def test_the_time_left_follows_the_speed_since_counting_began(lines: dict[int, str], expected: float) -> None:
    job = Job("build", [], seconds=100, started=1000)
    for second, line in lines.items():
        job.read(line, 1000 + second)
    assert job.seconds_left(1060) == pytest.approx(expected)


def test_builds_take_turns_so_their_times_left_add_up() -> None:
    jobs = [Job("a", [], seconds=100, builds=True), Job("b", [], seconds=50, builds=True), Job("c", [], seconds=120)]
    assert seconds_left(jobs, lanes=8) == 150


def test_nothing_runs_beside_a_job_that_needs_the_machine(tmp_path: Path) -> None:
    before, alone, after = jobs = [shell("before", "true"), shell("alone", "true", alone=True), shell("after", "true")]
    assert seconds_left(jobs, lanes=2) == 20
    assert run_jobs(jobs, tmp_path) == 0
    assert before.started + before.length <= alone.started
    assert alone.started + alone.length <= after.started


def test_the_time_left_is_never_negative() -> None:
    assert Job("build", [], seconds=10, started=1000).seconds_left(1030) == 1


def test_a_command_that_does_not_exist_is_a_failed_job(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    missing, other = Job("build", ["no-such-program"]), shell("lint", "exit 0")
    assert run_jobs([missing, other], tmp_path) == 127
    assert other.code == 0
    assert "no-such-program" in capsys.readouterr().out


def test_a_log_that_cannot_be_written_fails_its_job(tmp_path: Path) -> None:
    (tmp_path / "build.log").mkdir()
    assert run_jobs([shell("build", "while :; do echo more; done")], tmp_path) == 1
