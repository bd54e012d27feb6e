"""Logs of the last updates, as files in the data directory."""

import json
import threading
import time
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import IO, Any

from metalswarm.actions import Action, Verb
from metalswarm.logs.update_log import Operation
from metalswarm.masking import masked
from metalswarm.stored.migrations.lines import progress_to_format_3

# Enough to know how long an installation usually takes after some small updates.
_KEPT = 20


@dataclass
class UpdateLog:
    """Writer for the operations of one process, which begins a new file with the first of them."""

    _lock: threading.Lock = field(default_factory=threading.Lock)
    _file: IO[str] | None = None

    @contextmanager
    def operation(self, folder: Path, urn: str, subject: str, action: str) -> Iterator[None]:
        """Log an operation while the block runs.

        :param folder: of the stack's logs.
        """
        with self._lock:
            if self._file is None:
                self._file = _begin(folder)
        self._write(urn, begins=action, subject=subject)
        try:
            yield
        except BaseException as error:
            self._write(urn, ends=masked(str(error)).partition("\n")[0] or type(error).__name__)
            raise
        self._write(urn, ends="")

    def progress(self, urn: str | None, line: str) -> None:
        """Log a progress line of an operation."""
        if urn and self._file:
            self._write(urn, says=masked(line))

    def record(self, urn: str | None, action: Action) -> None:
        """Log an action of an operation."""
        if urn and self._file:
            self._write(urn, does=action.verb, subject=action.subject, name=action.name)

    def _write(self, urn: str, **what: str) -> None:
        line = json.dumps({"at": round(time.time(), 3), "urn": urn, **what}) + "\n"
        with self._lock:
            assert self._file is not None
            self._file.write(line)
            self._file.flush()


def _begin(folder: Path) -> IO[str]:
    """Create the log of an update, and delete the oldest ones."""
    folder.mkdir(parents=True, exist_ok=True)
    for old in _files(folder)[_KEPT - 1 :]:
        old.unlink(missing_ok=True)
    path = folder / f"{time.time_ns()}.jsonl"
    path.touch(mode=0o600)
    return path.open("a", encoding="utf-8")


def _files(folder: Path) -> list[Path]:
    """Return the logs, the newest first."""
    return sorted(folder.glob("*.jsonl"), reverse=True)


def read_logs(folder: Path, *, newest: int = _KEPT) -> list[tuple[Operation, ...]]:
    """Return the operations of the newest logged updates, the last one first."""
    return [read_log(path.read_text(encoding="utf-8").splitlines()) for path in _files(folder)[:newest]]


def read_log(lines: Iterable[str]) -> tuple[Operation, ...]:
    """Return the operations in the lines of a log, in the order in which they began."""
    found: list[dict[str, Any]] = []
    last: dict[str, dict[str, Any]] = {}
    for line in lines:
        try:
            entry: dict[str, Any] = json.loads(line)
        except ValueError:
            continue  # The line is being written, or its writer was killed.
        urn, at = entry["urn"], entry["at"]
        if "begins" in entry:
            last[urn] = {
                "urn": urn,
                "subject": entry["subject"],
                "action": entry["begins"],
                "began": at,
                "progress": [],
            }
            found.append(last[urn])
        elif urn not in last:
            continue  # format 2 lacks the beginning of some operations
        elif "says" in entry:
            last[urn]["progress"].append((at, progress_to_format_3(entry["says"])))
        elif "does" in entry:
            action = Action(Verb(entry["does"]), entry["subject"], entry["name"])
            last[urn]["actions"] = (*last[urn].get("actions", ()), action)
        else:
            last[urn] |= {"ended": at, "error": entry["ends"]}
    return tuple(Operation(**{**one, "progress": tuple(one["progress"])}) for one in found)
