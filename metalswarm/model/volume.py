"""Volumes: a service's mount of one, and the binding of one to its host."""

from __future__ import annotations

import json
from collections.abc import Mapping
from dataclasses import dataclass, field, fields

from metalswarm.model.entries import Entry, part
from metalswarm.model.labels import SHARED, VOLUME_LABEL


@dataclass(frozen=True)
class Mount:
    """A mount of a service, from a Compose file or from the API.

    :ivar source: name of the volume in Docker, or path on the host; empty for an anonymous volume.
    """

    kind: str
    source: str
    target: str
    read_only: bool = False
    driver: str = "local"
    options: Mapping[str, str] = field(default_factory=dict)
    labels: Mapping[str, str] = field(default_factory=dict)

    @classmethod
    def of(cls, entry: Entry) -> Mount:
        driver = part(entry, "VolumeOptions", "DriverConfig")
        return cls(
            entry.get("Type") or "bind",
            entry.get("Source") or "",
            entry.get("Target") or "",
            bool(entry.get("ReadOnly")),
            driver.get("Name") or "local",
            part(driver, "Options"),
            part(entry, "VolumeOptions", "Labels"),
        )

    @property
    def is_plain_volume(self) -> bool:
        """True for a volume with a fixed name and without mount options."""
        return self.kind == "volume" and bool(self.source) and not self.options and "{{" not in self.source

    @property
    def is_anonymous(self) -> bool:
        return self.kind == "volume" and not self.source

    @property
    def is_shared(self) -> bool:
        return self.labels.get(SHARED) == "true"


@dataclass(frozen=True)
class Binding:
    """The record of one volume, in a label of the swarm. A single write of it switches the current copy.

    :ivar host: has the current copy.
    :ivar node: ID of that host's node. With another ID, the host may have been reinstalled.
    :ivar stale: hosts on which version 0.3 has left an outdated or incomplete copy.
    :ivar target: host to which a move has begun, until the switch.
    :ivar source: host from which the volume came, from the switch until `host` has renamed its directory.
    :ivar stopped: services that a move stops, until they have a task again.
    :ivar copy: ID in the marker of the current copy; empty if it has none yet.
    :ivar abandoned: hosts whose copy is given up, until they answer and it is set aside.
    """

    host: str
    node: str = ""
    stale: tuple[str, ...] = ()
    target: str = ""
    source: str = ""
    stopped: tuple[str, ...] = ()
    copy: str = ""
    abandoned: tuple[str, ...] = ()

    @classmethod
    def of(cls, entry: Entry) -> Binding:
        values: Entry = {key: tuple(value) if isinstance(value, list) else value for key, value in entry.items()}
        return cls(**{member.name: values[member.name] for member in fields(cls) if member.name in values})

    @property
    def is_moving(self) -> bool:
        return bool(self.target or self.source or self.stopped)


def bindings_in(labels: Mapping[str, str]) -> dict[str, Binding]:
    """Read the bindings in a swarm's labels, by volume. Unlike the labels of a node, they outlast its removal."""
    return {
        key.removeprefix(VOLUME_LABEL): Binding.of(json.loads(value))
        for key, value in labels.items()
        if key.startswith(VOLUME_LABEL)
    }
