"""Idle time of this machine's processors."""

from __future__ import annotations

import time
from collections import deque
from pathlib import Path

_SECONDS = 20
_SHARE = 0.3


class Idle:
    """Samples of the kernel's counters, from its creation on."""

    def __init__(self, counters: Path = Path("/proc/stat")) -> None:
        self._counters = counters
        self._samples: deque[tuple[float, int, int]] = deque()

    def has_room(self) -> bool:
        """Take a sample. Return True if the processors have lately had time for one more job."""
        now, ticks = time.monotonic(), [*map(int, self._counters.read_text().split()[1:9])]
        self._samples.append((now, ticks[3], sum(ticks)))
        while len(self._samples) > 1 and now - self._samples[1][0] >= _SECONDS:
            self._samples.popleft()
        since, idle, total = self._samples[0]
        return now - since >= _SECONDS and ticks[3] - idle > _SHARE * (sum(ticks) - total)
