"""Waiting in tests: for a condition, with a deadline, never by the clock alone."""

import os
import time
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

from metalswarm.errors import MetalError
from metalswarm.wait import Pending, Run, wait_until


def wait_for(what: str, holds: Callable[[], bool], *, seconds: float = 60, interval: float = 0.05) -> None:
    """Wait until `holds()`, asked each `interval`; fails the test after `seconds`.

    A slow question, such as a login, is asked less often. It would otherwise take a core from what it waits for.
    """
    run = Run()

    def probe() -> bool | Pending:
        began = run.clock()
        if holds():
            return True
        run.pause(min(1.0, 3 * (run.clock() - began)) - interval)
        return Pending("no")

    def fail(late: str, seen: str) -> MetalError:
        return MetalError(late, seen=seen)

    wait_until(what, probe, deadline=run.deadline(seconds), fail=fail, interval=interval)


@dataclass(frozen=True)
class _Hurried(Run):
    times: float = 1

    def pause(self, seconds: float, *, host: str | None = None) -> None:
        super().pause(seconds / self.times, host=host)


def hurried(times: float = 10) -> Run:
    """Make a run whose clock and pauses are so many times as fast, for what takes seconds of silence."""
    return _Hurried(clock=lambda: time.monotonic() * times, times=times)


@dataclass
class Clock:
    """Clock of a run that a test can put forward, for what ends only at its deadline.

    :ivar ahead: seconds before the real time.
    """

    ahead: float = 0

    def __call__(self) -> float:
        return time.monotonic() + self.ahead


def gone(pid_file: Path) -> bool:
    """Whether the process whose number is in the file has ended."""
    try:
        os.kill(int(pid_file.read_text()), 0)
    except ProcessLookupError:
        return True
    return False
