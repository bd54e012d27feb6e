"""Child processes, with the signals that end this process passed on to them."""

import os
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager, nullcontext
from pathlib import Path
from types import FrameType

METALSWARM = (sys.executable, "-P", "-m", "metalswarm.cli.main")
"""Command that starts this program again."""

_CHECKOUT = Path(__file__).resolve().parents[2]

# SIGALRM is the end of `limit`.
_SIGNALS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP, signal.SIGALRM)
# Pulumi cancels its waits, lets running operations end, and writes its state.
_END_SECONDS = 60.0
# `timeout` and `make` send a signal twice: to their child and to its group. A person who presses Ctrl-C again is
# slower, and wants Pulumi to end at once.
_SAME_SECONDS = 1.0


def run(
    argv: Sequence[str],
    *,
    folder: Path = _CHECKOUT,
    environment: Mapping[str, str] | None = None,
    capture: bool = False,
    follow: Callable[[Iterable[str]], None] | None = None,
    timeout: float = _END_SECONDS,
    limit: float = 0,
    tethered: bool = False,
) -> tuple[int, str]:
    """Run a command to its end. Return its exit code and, with `capture`, its standard output.

    SIGINT, SIGTERM and SIGHUP are passed on to the child's process group, except for signals that are ignored.

    :param folder: the command's working directory.
    :param follow: reads the lines of standard output and standard error while the command runs.
    :param timeout: seconds from the first signal until the child is killed.
    :param limit: seconds after which the child gets SIGINT; 0 for no limit.
    :param tethered: the child also gets SIGINT if this process is killed.
    :raises SystemExit: a signal came. After the child has ended, with 128 and the number of the first signal.
    """
    signals = _Signals(timeout)
    with (
        signals.received(),
        subprocess.Popen(
            argv,
            cwd=folder,
            env=environment,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE if capture or follow else None,
            stderr=subprocess.STDOUT if follow else None,
            text=True,
            # A signal to the session or the group of this process must not come to the child twice.
            start_new_session=True,
        ) as child,
        _tether(child) if tethered else nullcontext(),
    ):
        signals.pass_to(child)
        signal.setitimer(signal.ITIMER_REAL, limit)
        if follow and child.stdout:
            follow(child.stdout)
        output, _ = child.communicate()
    if signals.first is not None:
        cause = "its time limit" if signals.first is signal.SIGALRM else signals.first.name
        sys.stderr.write(f"\nended by {cause}; run it again, it resumes\n")
        raise SystemExit(128 + signals.first)
    return child.returncode, output or ""


@contextmanager
def _tether(child: subprocess.Popen[str]) -> Iterator[None]:
    """Interrupt a child if this process dies in the block. Its death closes the pipe that a shell waits for."""
    command = ["/bin/sh", "-c", 'read -r _ || kill -INT "$0"', str(child.pid)]
    with subprocess.Popen(command, stdin=subprocess.PIPE, start_new_session=True) as watcher:
        yield
        watcher.communicate(b"\n")


class _Signals:
    """Signals that came while a child process ran.

    :ivar first: first such signal; None without one.
    """

    def __init__(self, timeout: float) -> None:
        self.first: signal.Signals | None = None
        self._child: subprocess.Popen[str] | None = None
        self._last: float | None = None
        self._end = threading.Timer(timeout, self._kill)
        self._end.daemon = True

    @contextmanager
    def received(self) -> Iterator[None]:
        handled = [number for number in _SIGNALS if signal.getsignal(number) is not signal.SIG_IGN]
        # A handler, not SIG_IGN: an ignored signal would stay ignored in the child.
        before = {number: signal.signal(number, self._take) for number in handled}
        try:
            yield
        finally:
            signal.setitimer(signal.ITIMER_REAL, 0)
            for number, handler in before.items():
                signal.signal(number, handler)
            self._end.cancel()

    def pass_to(self, child: subprocess.Popen[str]) -> None:
        self._child = child
        if self.first is not None:
            self._send(self.first)

    def _take(self, number: int, frame: FrameType | None) -> None:
        # The next signal may come before this method ends, so the time is set first.
        before, self._last = self._last, time.monotonic()
        if before is not None and self._last - before < _SAME_SECONDS:
            return
        if self.first is None:
            self.first = signal.Signals(number)
            self._end.start()
        self._send(number)

    def _kill(self) -> None:
        sys.stderr.write("\nstill running after the signal: killing it\n")
        self._send(signal.SIGKILL)

    def _send(self, number: int) -> None:
        child = self._child
        if child is not None and child.returncode is None:
            os.killpg(child.pid, signal.SIGINT if number == signal.SIGALRM else number)
