"""A lock file by which the program notices that the provider process has died.

The engine (3.259) never answers a registration whose provider died while it deleted the old resource. See
`stall` for failed deletions. The provider therefore holds a lock until it ends; the kernel releases the lock
in any case.
"""

from __future__ import annotations

import fcntl
import os
import threading
from pathlib import Path
from typing import IO

from metalswarm.local_files import is_locked
from metalswarm.runtime.provider.session import Session

__all__ = ["Presence", "has_died"]


def has_died(path: Path) -> bool:
    """Return True if a provider process made changes in this run and has ended without being asked to."""
    return path.exists() and not is_locked(path)


class Presence:
    """The lock, held from the first change until this process ends. The next program deletes the file."""

    def __init__(self, session: Session) -> None:
        self._session = session
        self._lock = threading.Lock()
        self._held: IO[bytes] | None = None

    def announce(self, path: Path) -> None:
        """Take the lock before a change. Previews change nothing, so they never take the lock of an update."""
        with self._lock:
            if self._held is not None:
                return
            path.parent.mkdir(parents=True, exist_ok=True)
            fresh = path.with_suffix(f".{os.getpid()}")
            held = fresh.open("wb")
            fcntl.flock(held, fcntl.LOCK_EX | fcntl.LOCK_NB)
            fresh.replace(path)  # the file is locked before it is visible
            self._held = held
            session = self._session
            session.at_exit(lambda: path.unlink(missing_ok=True) if session.is_stopped() else None, first=True)
