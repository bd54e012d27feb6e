"""Commands that run at the same time, each after those that it needs, and their progress."""

from __future__ import annotations

import contextlib
import math
import os
import queue
import re
import shutil
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path

__all__ = ["SEEDS", "WAITING", "Job", "run_jobs", "seconds_left"]

_COUNT = re.compile(r"(\d+)(?: of (\d+)|%)")
WAITING = "waiting for another build"
"""Output of a job while another one fills the processors."""
SEEDS = "playing seeds"
_SHOWN = ("installing Debian packages:", SEEDS)
"""Lines of a job that begin like this go to the screen as well as to its log."""
_CLEANUP = 90
"""Seconds that a job has to clean up when its time is over."""
_EVERY = 60.0
"""Seconds between two lines where there is no terminal that rewrites one."""


@dataclass(eq=False)
class Job:
    """Command of a run.

    :ivar after: jobs that must succeed before this one starts.
    :ivar seconds: usual length on 2 cores, for the estimate of the time left.
    :ivar builds: it fills all processors; such jobs wait for each other.
    :ivar alone: it starts when no other job runs, and later jobs wait for its end.
    :ivar timeout: seconds after which the job is stopped, and fails.
    :ivar inherits: file descriptors that stay open in the command.
    :ivar cut_short: it was stopped because the time of the whole run was over.
    :ivar code: exit code; None before the end, and for a job that was not started.
    :ivar last: last line of the output.
    :ivar seeds: the line in which it has named its random seeds.
    :ivar counting: time and number at which the output began to count, as in "30 of 200" or "15%".
    :ivar length: seconds from start to end.
    """

    name: str
    command: Sequence[str]
    after: Sequence[Job] = ()
    seconds: float = 10
    builds: bool = False
    alone: bool = False
    environment: Mapping[str, str] = field(default_factory=dict)
    timeout: float = math.inf
    inherits: Sequence[int] = ()
    cut_short: bool = False
    code: int | None = None
    last: str = ""
    seeds: str = ""
    counting: tuple[float, int] | None = None
    started: float = 0
    length: float = 0
    _process: subprocess.Popen[str] | None = None
    _stopped: float = 0

    def log(self, logs: Path) -> Path:
        return log_path(logs, self.name)

    def stop_if_late(self, now: float, until: float | None) -> None:
        """Interrupt a job whose time is over, and kill it if it does not end."""
        if self._stopped:
            if now > self._stopped + _CLEANUP:
                self.signal(signal.SIGKILL)
        elif self.code is None and now > min(self.started + self.timeout, until or math.inf):
            self._stopped, self.cut_short = now, now <= self.started + self.timeout
            self.signal(signal.SIGINT)

    def start(self, log: Path, ended: queue.SimpleQueue[Job | float]) -> None:
        """Start the command; put the job into `ended` when it has ended or cannot start."""
        self.started = time.monotonic()
        try:
            self._process = subprocess.Popen(
                self.command,
                env={**os.environ, "PYTHONUNBUFFERED": "1", **self.environment},
                stdin=subprocess.DEVNULL,
                stdout=subprocess.PIPE,
                stderr=subprocess.STDOUT,
                text=True,
                errors="replace",
                pass_fds=self.inherits,
                # Ctrl-C reaches every command once, through `signal`: a second one would cut its cleaning up short.
                start_new_session=True,
            )
        except OSError as error:
            log.write_text(f"{error}\n")
            self.code = 127
            ended.put(self)
        else:
            threading.Thread(target=self._follow, args=(self._process, log, ended), daemon=True).start()

    def _follow(self, process: subprocess.Popen[str], log: Path, ended: queue.SimpleQueue[Job | float]) -> None:
        assert process.stdout is not None
        code = 1
        try:
            with log.open("w", encoding="utf-8", buffering=1) as file:
                for line in process.stdout:
                    file.write(line)
                    if line.startswith(_SHOWN):
                        print("\r\x1b[K" * sys.stdout.isatty() + line, end="", flush=True)
                    self.read(line, time.monotonic())
            code = process.wait()
        except OSError as error:  # the disk is full, or the log's folder is gone
            self.last = str(error)
            self.signal(signal.SIGINT)
        finally:
            self.length = time.monotonic() - self.started
            self.code = code
            ended.put(self)

    def signal(self, number: signal.Signals) -> None:
        """Send a signal to the command and its children, as a terminal does."""
        if self._process and self.code is None:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(self._process.pid, number)

    def read(self, line: str, now: float) -> None:
        """Take progress and seeds from a line of the output."""
        if line.startswith(SEEDS):
            self.seeds = line.strip()
        # pytest's "......   [ 42%]" counts, its dots do not.
        self.last = re.sub(r"^\S+ +\[ *(\d+%)\]$", r"\1", line.strip()) or self.last
        if (found := _COUNT.search(self.last)) and (self.counting is None or int(found[1]) < self.counting[1]):
            self.counting = now, int(found[1])

    def seconds_left(self, now: float) -> float:
        """Estimate the time left from the speed of counting, else from the usual length.

        A job may wait for another one before it counts, so the time before that says nothing.
        """
        if self.code is not None:
            return 0
        if not self.started or self.last == WAITING:
            return self.seconds
        since, first = self.counting or (self.started, 0)
        if found := _COUNT.search(self.last):
            done, total = int(found[1]), int(found[2] or 100)
            if (done - first) * 10 > total - first:
                return (now - since) * (total - done) / (done - first)
        return max(self.seconds - (now - since), 1)


def run_jobs(
    jobs: Sequence[Job],
    logs: Path,
    *,
    lanes: int = 8,
    has_room: Callable[[], bool] = lambda: False,
    until: float | None = None,
    ended: Callable[[Job], None] = lambda _: None,
    interrupting: Callable[[], None] = lambda: None,
) -> int:
    """Run the jobs in their order; return 0, or the exit code of the first one that failed.

    :param logs: folder for the output of each job; the output of a failed one is also shown.
    :param lanes: number of jobs that run at the same time.
    :param has_room: True lets one more job start.
    :param until: monotonic seconds; a job that usually takes longer than that is not started, and one that still
        runs then is stopped.
    :param ended: called for each job that has ended, unless the run is being interrupted.
    :param interrupting: called when a signal to end arrives, before any job gets it.
    :raises KeyboardInterrupt: a signal to end arrived, and every command has ended; a third signal kills them.
    """
    logs.mkdir(parents=True, exist_ok=True)
    # Jobs that have ended, and the times of signals: the loop passes a signal on, so it never meets a half started job.
    events: queue.SimpleQueue[Job | float] = queue.SimpleQueue()

    def interrupt(number: int, frame: object) -> None:
        events.put(time.monotonic())

    before = {number: signal.signal(number, interrupt) for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)}
    orders: list[float] = []
    running: list[Job] = []
    screen = _Screen()
    try:
        while True:
            most = 0 if orders else lanes + has_room()
            while len(running) < most and (ready := _next_job(jobs, running, until)):
                ready.start(ready.log(logs), events)
                running.append(ready)
            if not running and events.empty():
                break
            try:
                event = events.get(timeout=0.5)
            except queue.Empty:
                for job in running:
                    job.stop_if_late(time.monotonic(), until)
                left = seconds_left(jobs, lanes)
                screen.show(running, left if until is None else min(left, max(until - time.monotonic(), 1)))
                continue
            if isinstance(event, Job):
                running.remove(event)
                screen.end(event, event.log(logs), shown=not (orders or event.cut_short))
                if not orders:
                    ended(event)
            # `make` and `timeout` send the signal that they got to this process and to its group: that is one order.
            elif not orders or event - orders[-1] > 1:
                if not orders:
                    interrupting()
                orders.append(event)
                for job in running:
                    job.signal(signal.SIGINT if len(orders) < 3 else signal.SIGKILL)
    finally:
        for number, handler in before.items():
            signal.signal(number, handler)
    if orders:
        raise KeyboardInterrupt
    return next((job.code for job in jobs if job.code), 0)


def _next_job(jobs: Sequence[Job], running: Sequence[Job], until: float | None) -> Job | None:
    """Return the first job that can start now. No job overtakes one that waits to run alone."""
    for job in jobs:
        fits = until is None or time.monotonic() + job.seconds < until
        if fits and not job.started and all(needed.code == 0 for needed in job.after):
            return None if running and (job.alone or running[0].alone) else job
    return None


def seconds_left(jobs: Sequence[Job], lanes: int) -> float:
    """Estimate when all jobs have ended."""
    now = time.monotonic()

    def path(job: Job) -> float:
        return job.seconds_left(now) + max(map(path, job.after), default=0)

    builds = sum(job.seconds_left(now) for job in jobs if job.builds)
    shared = sum(job.seconds_left(now) / (1 if job.alone else lanes) for job in jobs)
    return max(builds, *map(path, jobs), shared)


class _Screen:
    """Line with the progress: rewritten on a terminal, else written every minute."""

    def __init__(self) -> None:
        self._started = time.monotonic()
        self._due = 0.0
        self._terminal = sys.stderr.isatty()

    def show(self, running: Sequence[Job], left: float) -> None:
        """Write the running jobs, their progress and the time left, unless that was just written."""
        now = time.monotonic()
        if now < self._due:
            return
        self._due = now + (0 if self._terminal else _EVERY)
        passed = int(now - self._started)
        about = f"{left / 60:.0f} min" if left > 90 else f"{left:.0f} s"
        late = left < 10 and any(now - job.started > job.seconds for job in running)
        estimate = "taking longer than usual" if late else f"about {about} left"
        what = "; ".join(f"{job.name}: {job.last}" if job.last else job.name for job in running)
        line = f"{passed // 60}:{passed % 60:02}, {estimate} | {what}"
        columns = shutil.get_terminal_size().columns - 1 if self._terminal else 240
        sys.stderr.write(f"\r\x1b[K{line[:columns]}" if self._terminal else f"{line[:columns]}\n")
        sys.stderr.flush()

    def end(self, job: Job, log: Path, *, shown: bool) -> None:
        """Write the result of a job.

        :param shown: also write the output of a failed one.
        """
        if self._terminal:
            sys.stderr.write("\r\x1b[K")
            sys.stderr.flush()
        if job.code and not shown:
            print(f"{job.name}: {'stopped, the time budget is used up' if job.cut_short else 'interrupted'}")
        elif job.code:
            print(log.read_text(encoding="utf-8", errors="replace") if log.is_file() else job.last)
            print(f"{job.name}: exit code {job.code} after {job.length:.0f} s; its output is above and in {log}")
        else:
            print(f"{job.name}: done, {job.length:.0f} s")
        sys.stdout.flush()


def log_path(logs: Path, name: str) -> Path:
    """Return the log of the job with this name."""
    return logs / (re.sub(r"\W+", "-", name).strip("-") + ".log")
