"""Lock files by which the program and the provider process each notice that the other has died.

The engine (3.259) never answers a registration whose provider died while it deleted the old resource. See
`stall` for failed deletions. The provider therefore holds a lock until it ends; the kernel releases the lock
in any case.

If the program dies, the engine starts no new operations, but does not cancel the running ones. Those that wait for
other hosts would wait until their deadlines. So the program holds a lock while it waits for its resources.
"""

import fcntl
import os
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import IO

from metalswarm.local.local_files import is_locked
from metalswarm.local.local_processes import identity_of
from metalswarm.paths import path_exists
from metalswarm.runtime.command.cli_process import find_cli
from metalswarm.runtime.provider.session import Session

_LOOK_SECONDS = 0.5
_PROGRAM_DIED = (
    "the program ended too early: it was killed, or this machine ran out of memory. Running operations are cancelled\n"
    "  next: run the same command again; it continues"
)


def has_died(path: Path) -> bool:
    """Return True if a process has locked the file, and has ended without deleting it."""
    # The process may create or delete the file between two of these checks.
    return path_exists(path) and not is_locked(path) and path_exists(path)


@contextmanager
def holding(path: Path) -> Iterator[None]:
    """Hold the lock of a new file while the block runs, then delete the file."""
    with _create_locked(path):
        try:
            yield
        finally:
            path.unlink(missing_ok=True)


def follow_program(session: Session, path: Path) -> None:
    """Cancel the operations of this process, as Ctrl-C does, if the program dies while it holds the lock of `path`."""

    def watch() -> None:
        cancelled = session.cancel_event()
        while not cancelled.wait(_LOOK_SECONDS):
            # After Ctrl-C, the program may end just before the engine cancels this process.
            if has_died(path) and not cancelled.wait(_LOOK_SECONDS):
                session.warn(_PROGRAM_DIED)
                cancelled.set()

    session.at_exit(lambda: path.unlink(missing_ok=True), first=True)
    threading.Thread(target=watch, name="program-watch", daemon=True).start()


def _create_locked(path: Path, content: str = "") -> IO[bytes]:
    fresh = path.with_suffix(f".{os.getpid()}")
    held = fresh.open("wb")
    held.write(content.encode())
    held.flush()
    fcntl.flock(held, fcntl.LOCK_EX | fcntl.LOCK_NB)
    fresh.replace(path)  # the file is locked before it is visible
    return held


class Presence:
    """The provider's lock, held from the first change until this process ends. The next program deletes the file."""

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
            cli = find_cli()  # for `status --watch`
            self._held = _create_locked(path, identity_of(cli.pid) if cli else "")
            session = self._session
            session.at_exit(lambda: path.unlink(missing_ok=True) if session.is_stopped() else None, first=True)
