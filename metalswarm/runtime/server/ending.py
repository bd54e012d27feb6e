"""Shutdown of the provider server, on a signal or when the engine ends."""

import os
import select
import signal
import sys
import threading
from collections.abc import Callable

from metalswarm.runtime.provider.process import process

_SIGNALS = (signal.SIGINT, signal.SIGTERM)
_GRACE = 0.8
_CLEANUP = 2.0


class Ending:
    """A shutdown that runs once, on a signal or when the engine dies.

    :param wait_idle: waits up to the given seconds until no operation runs.
    """

    def __init__(self, wait_idle: Callable[[float], bool]) -> None:
        self._wait_idle = wait_idle
        self._lock = threading.Lock()

    def on_signals(self) -> None:
        """End on SIGINT and SIGTERM. The engine kills what has not ended 5 s after SIGINT."""
        # Python calls handlers in the main thread, which sleeps on if another thread has received the signal.
        # It writes the signal's number to this pipe from any thread.
        numbers, wakeup = os.pipe()
        os.set_blocking(wakeup, False)
        signal.set_wakeup_fd(wakeup)
        for number in _SIGNALS:
            signal.signal(number, lambda *_: None)
        threading.Thread(target=self._await_signal, args=(numbers,), name="signal-watch", daemon=True).start()

    def with_engine(self) -> None:
        """End with the parent process.

        Otherwise operations of a killed engine could overlap with those of the next run.
        """
        threading.Thread(target=self._follow, args=(os.getppid(),), name="engine-watch", daemon=True).start()

    def end(self) -> None:
        """Cancel all waits, give operations a moment to return, clean up, and exit."""
        if not self._lock.acquire(blocking=False):
            return
        process.session.cancel_event().set()
        self._wait_idle(_GRACE)
        worker = threading.Thread(target=_clean_up, daemon=True)
        worker.start()
        worker.join(_CLEANUP)
        sys.stderr.flush()
        os._exit(0)

    def _await_signal(self, numbers: int) -> None:
        number = 0
        while number not in _SIGNALS:
            (number,) = os.read(numbers, 1)
        if number == signal.SIGINT:
            process.session.note_stopped()
        self.end()

    def _follow(self, engine: int) -> None:
        try:
            handle = os.pidfd_open(engine)
        except AttributeError, OSError:
            never = threading.Event()
            while os.getppid() == engine:
                never.wait(1.0)
        else:
            select.select([handle], [], [])
        process.session.note_orphaned()
        self.end()


def _clean_up() -> None:
    for callback in process.session.take_cleanups():
        try:
            callback()
        except Exception as error:
            sys.stderr.write(f"cleaning up: {error}\n")
