"""Trials of changes: one host gets a change alone, and the others follow after it has passed its health check."""

import threading
from collections.abc import Collection
from enum import StrEnum
from pathlib import Path
from typing import NamedTuple


class Layer(StrEnum):
    """Layer of a host that an operation changes. The layer that drained a host also reactivates it."""

    INSTALL = "install"
    SYSTEM = "system"
    HOOK = "hook"
    ENGINE = "engine"
    CONSUL = "consul"
    SWARM = "swarm"


class Edit(NamedTuple):
    """A change that several hosts may get.

    :ivar content: differs between hosts that get different settings, so that each variant has a trial of its own.
    :ivar checks: what the host's health check covers. A host without containers proves nothing for one with them.
    """

    layer: Layer
    content: str = ""
    checks: str = ""


class Mark(NamedTuple):
    """A layer of a host that later runs must treat as unchecked."""

    host: str
    layer: str

    @classmethod
    def parse(cls, name: str) -> Mark:
        host, _, layer = name.rpartition(".")
        return cls(host, layer)

    def __str__(self) -> str:
        return f"{self.host}.{self.layer}"


class Trials:
    """Edits that have worked in this run, and hosts that were changed and have not passed their check since."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._proven: set[Edit] = set()
        # By host and layer. None for the edit of an earlier run.
        self._unchecked: dict[tuple[str, str], Edit | None] = {}
        self._folder: Path | None = None
        self._serving: Collection[str] = ()
        # False for a mark that this run has ended, so that an older copy does not bring it back.
        self._marks: dict[Mark, bool] = {}

    def resume(self, folder: Path, hosts: Collection[str]) -> None:
        """Keep the unchecked hosts in a folder. Without it, each repetition of a failed run would break another host.

        :param hosts: those that may hold up a rollout.
        """
        with self._lock:
            self._folder, self._serving = folder, hosts
        self.adopt([Mark.parse(path.name) for path in folder.glob("*")])

    def adopt(self, marks: Collection[Mark]) -> None:
        """Take over the marks of earlier runs."""
        with self._lock:
            for mark in {*marks} - self._marks.keys():
                self._marks[mark] = True
                if mark.host in self._serving:
                    self._unchecked[mark] = None

    def marks(self) -> list[Mark]:
        """Return the marks that later runs must find."""
        with self._lock:
            return [mark for mark, is_open in self._marks.items() if is_open]

    def ahead(self, host: str, edit: Edit, *, changing: Collection[str]) -> list[str]:
        """Return the hosts that must pass their check before this one gets the edit.

        :param changing: hosts that are being changed and have not failed.
        """
        with self._lock:
            found = {name: one for (name, layer), one in self._unchecked.items() if layer == edit.layer}
            if host in found:  # the edit may repair it
                return []
            proven = self._proven if edit in self._proven else ()
            return sorted(name for name, one in found.items() if name not in changing or one not in proven)

    def begin(self, host: str, edit: Edit) -> None:
        """Record that a host gets an edit."""
        with self._lock:
            if self._folder:
                self._folder.mkdir(parents=True, exist_ok=True)
                (self._folder / f"{host}.{edit.layer}").touch()
            self._unchecked[host, edit.layer] = edit
            self._marks[Mark(host, edit.layer)] = True

    def end(self, host: str, layers: Collection[Layer], *, proven: bool) -> None:
        """Let a host no longer hold up the others.

        :param proven: it has got its edits and passed its check.
        """
        with self._lock:
            for layer in layers:
                if (edit := self._unchecked.pop((host, layer), None)) and proven:
                    self._proven.add(edit)
                self._end_mark(Mark(host, layer))

    def end_with_run(self, host: str, layers: Collection[Layer]) -> None:
        """Let a host hold up the others only in this run: its edits have failed, and left it as it was."""
        with self._lock:
            for layer in layers:
                self._end_mark(Mark(host, layer))

    def _end_mark(self, mark: Mark) -> None:
        if self._folder and self._marks.get(mark):
            (self._folder / str(mark)).unlink(missing_ok=True)
        self._marks[mark] = False

    def is_unchecked(self, host: str, layer: Layer) -> bool:
        with self._lock:
            return (host, layer) in self._unchecked

    def is_inherited(self, host: str, layer: Layer) -> bool:
        """Return True if an earlier run left the host unchecked, and this run has not changed it."""
        with self._lock:
            return (host, layer) in self._unchecked and self._unchecked[host, layer] is None

    def has_begun(self, layer: Layer) -> bool:
        """Return True if this run has changed that layer of any host."""
        with self._lock:
            return any(edit and edit.layer is layer for edit in (*self._proven, *self._unchecked.values()))
