"""The document for Swarm while it is translated from Compose's reading, with all that the user must be told."""

import re
from collections.abc import Collection, Mapping
from dataclasses import dataclass, field
from typing import Any

from metalswarm.compose.meaning import Implied
from metalswarm.compose.services.volumes import Consumer, consumer_in, mounts_in
from metalswarm.compose.source import Fault
from metalswarm.compose.syntax.service import ServiceSettings
from metalswarm.model.volume import Mount
from metalswarm.settings.values.keys import Path

LARGEST_CONFIG = 1000 * 1024
TOO_LARGE = f"a config holds less than {LARGEST_CONFIG // 1024} KiB"
MOST_FILES = 50
"""Number of files in a directory that becomes configs."""


@dataclass(frozen=True)
class LocalFile:
    """A file on this machine."""

    content: bytes = field(repr=False)
    is_executable: bool = False
    is_private: bool = False


@dataclass(frozen=True)
class Local:
    """A file or directory on this machine that a Compose file names.

    :ivar path: relative to the project's folder, or absolute.
    :ivar files: by their path below the directory; a single file has an empty one.
    :ivar error: why it was not read.
    """

    path: str
    files: Mapping[str, LocalFile] = field(default_factory=dict)
    is_directory: bool = False
    error: str = ""
    is_missing: bool = False


@dataclass
class Translated:
    """A Docker stack in translation.

    :ivar read: Compose's reading.
    :ivar local: files and directories by their path in `read`.
    :ivar attached: content of secrets and configs, by their path in `document`.
    :ivar ignored: keys without an equivalent that a service can run without, with the services that have them.
    :ivar suggested: names of the volumes that refusals suggest, by the local path that each replaces.
    :ivar may_end: services that look like setup steps, but stay services.
    """

    stack: str
    read: Mapping[str, Any] = field(repr=False)
    local: Mapping[str, Local] = field(repr=False)
    document: dict[str, dict[str, Any]] = field(default_factory=dict, repr=False)
    attached: dict[str, bytes] = field(default_factory=dict, repr=False)
    ignored: dict[str, list[str]] = field(default_factory=dict)
    suggested: dict[str, str] = field(default_factory=dict, repr=False)
    notes: list[str] = field(default_factory=list)
    faults: list[Fault] = field(default_factory=list, repr=False)
    may_end: list[str] = field(default_factory=list)
    implied: list[Implied] = field(default_factory=list, repr=False)

    @property
    def external_volumes(self) -> set[str]:
        """Names in Docker of the volumes that the stack does not create."""
        volumes = self.document.get("volumes", {})
        return {entry.get("name", name) for name, entry in volumes.items() if entry.get("external")}

    def refuse(self, path: Path, what: str, allowed: str, value: Any = ...) -> None:
        self.faults.append(Fault(path, what, allowed, value))

    def ignore(self, key: str, owner: str) -> None:
        if owner not in (owners := self.ignored.setdefault(key, [])):
            owners.append(owner)

    def section(self, kind: str) -> dict[str, Any]:
        return self.document.setdefault(kind, {})


@dataclass(frozen=True)
class Service(ServiceSettings):
    """A service in translation.

    :ivar read: Compose's reading of it.
    :ivar settings: for Swarm.
    """

    stack: Translated
    name: str
    read: Mapping[str, Any] = field(repr=False)
    settings: dict[str, Any] = field(default_factory=dict, repr=False)

    @property
    def mounts(self) -> list[Mount]:
        return mounts_in(self.stack.stack, self.stack.document, self.settings)

    @property
    def consumer(self) -> Consumer:
        """The service's data, as far as it is translated."""
        return consumer_in(self.stack.stack, self.stack.document, self.name)

    def free_name(self, purpose: str, taken: Collection[str]) -> str:
        """Return a name for a new object of this service."""
        first = name = re.sub(r"[^A-Za-z0-9]+", "-", f"{self.name}-{purpose}").strip("-")
        count = 1
        while name in taken:
            count += 1
            name = f"{first}-{count}"
        return name

    def new_volume(self, purpose: str) -> str:
        """Add a volume to the stack, and return its name in the document."""
        volumes = self.stack.section("volumes")
        name = self.free_name(purpose, volumes)
        volumes[name] = {}
        return name

    def at(self, *path: str) -> dict[str, Any]:
        """Return a map of its settings for Swarm; a missing one is added."""
        found = self.settings
        for key in path:
            found = found.setdefault(key, {})
        return found

    def add(self, key: str, entry: Any) -> None:
        self.settings.setdefault(key, []).append(entry)

    def refuse(self, key: str, what: str, allowed: str, value: Any = ...) -> None:
        self.stack.refuse(("services", self.name, *key.split(".")), what, allowed, value)

    def ignore(self, key: str) -> None:
        self.stack.ignore(key, self.name)

    def note(self, text: str) -> None:
        self.stack.notes.append(text)
