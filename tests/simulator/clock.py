"""A virtual clock, and operations that take turns on it in one thread."""

import heapq
import random
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass

from greenlet import getcurrent, greenlet

# A wait sleeps at least this long, unless something happens meanwhile.
_DOZE = 6.0


class Killed(BaseException):
    """The process has ended, so nothing that it still tries reaches the world."""


@dataclass
class _Sleep:
    earliest: float
    latest: float
    changes: int


class _Thread(greenlet):
    sleep: _Sleep


class Clock:
    """Time jumps to the next alarm or the next waking thread. Waits poll less often the longer nothing changes.

    :param tick: lets the world act at the present time.
    """

    def __init__(self, tick: Callable[[], None]) -> None:
        self.now = 0.0
        self.random = random.Random(0)
        self._tick = tick
        self._alarms: list[float] = []
        self._changes, self._changed_at = 0, 0.0
        self._threads: list[_Thread] = []

    def alarm(self, seconds: float) -> float:
        """Let the world act after some time. Return that moment."""
        heapq.heappush(self._alarms, self.now + seconds)
        return self.now + seconds

    def stir(self) -> None:
        """Note a change that a wait may be waiting for."""
        self._changes, self._changed_at = self._changes + 1, self.now

    def pause(self, seconds: float, longest: float = float("inf")) -> None:
        """Sleep between two probes of a wait."""
        latest = min(longest, max(_DOZE, 3 * (self.now - self._changed_at)))
        self._sleep(_Sleep(self.now + seconds, self.now + max(seconds, latest), self._changes))

    def spend(self, seconds: float) -> None:
        """Sleep for an exact time."""
        self._sleep(_Sleep(self.now + seconds, self.now + seconds, self._changes))

    def settle(self, longest: float = 60.0) -> None:
        """Let time pass until the world has nothing left to do."""
        end = self.now + longest
        while self._alarms and self._alarms[0] <= end:
            self._ring()
        self.stir()

    def start(self, work: Callable[[], None]) -> None:
        """Add a thread, which runs in :meth:`run`."""
        current = getcurrent()
        thread = _Thread(work, current.parent if isinstance(current, _Thread) else current)
        thread.sleep = _Sleep(self.now, self.now, self._changes)
        self._threads.append(thread)

    def run(self) -> None:
        """Run all threads to their end. After an exception in one of them, the others stay for :meth:`kill`."""
        while self._threads:
            wakes = [self._wake(thread.sleep) for thread in self._threads]
            first = min(wakes)
            if self._alarms and self._alarms[0] <= first:
                self._ring()
                continue
            self.now = first
            thread = self.random.choice([one for one, at in zip(self._threads, wakes, strict=True) if at == first])
            thread.switch()
            if thread.dead:
                self._threads.remove(thread)
                self.stir()

    def kill(self) -> None:
        """End the threads where they are."""
        threads, self._threads = self._threads, []
        for thread in threads:
            while thread:
                with suppress(Killed):
                    thread.throw(Killed)

    def _wake(self, sleep: _Sleep) -> float:
        return max(self.now, sleep.latest if sleep.changes == self._changes else sleep.earliest)

    def _sleep(self, sleep: _Sleep) -> None:
        current = getcurrent()
        if isinstance(current, _Thread):
            current.sleep = sleep
            current.parent.switch()
            return
        while self._alarms and self._alarms[0] <= self._wake(sleep):
            self._ring()
        self.now = self._wake(sleep)

    def _ring(self) -> None:
        self.now = max(self.now, self._alarms[0])
        while self._alarms and self._alarms[0] <= self.now:
            heapq.heappop(self._alarms)
        self._tick()
