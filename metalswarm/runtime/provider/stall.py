"""A file by which the provider process reports failed deletions to the program.

With continue-on-error, the engine (3.259) never answers the registration of a resource whose old version could not be
deleted. The program would wait forever. So the provider waits until no operation runs, then writes a file into the
project's ignored folder. The file is named after the stack, which allows only one update at a time.
"""

import json
import os
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

# The engine needs only milliseconds between the end of one operation and the start of the next.
_QUIET_SECONDS = 3.0
_TICK_SECONDS = 0.25


def note_path(owner: str) -> Path:
    """Return the path of the file.

    :param owner: `project/stack`.
    """
    return Path.cwd() / ".metalswarm" / "run" / f"stalled-{owner.replace('/', '.')}.json"


def read_note(path: Path) -> dict[str, str] | None:
    """Return the resource at which each host is stuck; None while other operations run."""
    try:
        return dict(json.loads(path.read_text(encoding="utf-8")))
    except FileNotFoundError:
        return None


class Stalls:
    """A counter of operations that writes the file when a host is stuck and no operation runs.

    :param quiet: seconds without any operation after which the file is written.
    """

    def __init__(self, *, quiet: float = _QUIET_SECONDS) -> None:
        self._quiet = quiet
        self._lock = threading.Lock()
        self._running = 0
        self._begun = 0
        self._stuck: dict[str, str] = {}
        self._watching = False

    @contextmanager
    def operation(self) -> Iterator[None]:
        """Count an operation while the block runs."""
        with self._lock:
            self._running += 1
            self._begun += 1
        try:
            yield
        finally:
            with self._lock:
                self._running -= 1

    def stuck(self, host: str, link: str, *, note: Path) -> None:
        """Record that the old version of `link` could not be deleted. The new one will not be created in this run.

        :param note: file to write once no other operation runs.
        """
        with self._lock:
            self._stuck[host] = link
            if self._watching:
                return
            self._watching = True
        threading.Thread(target=self._watch, args=(note,), name="stalls", daemon=True).start()

    def _watch(self, note: Path) -> None:
        tick = threading.Event()
        quiet, begun = 0.0, -1
        while quiet < self._quiet:
            tick.wait(_TICK_SECONDS)
            with self._lock:
                still = self._running == 0 and self._begun == begun
                begun = self._begun
            quiet = quiet + _TICK_SECONDS if still else 0.0
        note.parent.mkdir(parents=True, exist_ok=True)
        fresh = note.with_suffix(f".{os.getpid()}")
        with self._lock:
            fresh.write_text(json.dumps(self._stuck), encoding="utf-8")
        fresh.replace(note)
