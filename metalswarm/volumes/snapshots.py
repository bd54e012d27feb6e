"""Backups of volumes, and which of them belong to the current copy. No I/O.

Each backup belongs to a *series*: the part of its copy's ID before the dot. A move keeps the series. A restore, an
older copy and an empty volume each begin a new one, so a host that returns adds nothing to the current series.
"""

from __future__ import annotations

import json
import secrets
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from datetime import UTC, datetime

from metalswarm.volumes.census_spec import Marker, series_of

__all__ = ["Catalog", "Snapshot", "read_snapshots", "restored_from"]


@dataclass(frozen=True, order=True)
class Snapshot:
    """A backup of one volume in one repository. All repositories have the same time for it.

    :ivar taken: seconds since 1970.
    :ivar place: the keeper, or the server of the URL.
    """

    taken: int
    volume: str
    series: str
    place: str
    id: str

    @property
    def time(self) -> str:
        return f"{datetime.fromtimestamp(self.taken, UTC):%Y-%m-%dT%H:%M:%SZ}"

    @property
    def name(self) -> str:
        """The time alone is not unique: a host that has returned takes its backups at the same moments."""
        return f"{self.series.partition('_')[0]}_{self.taken}"

    def marker(self) -> Marker:
        """Return the marker of a restored copy. Its series ends with the name of this backup."""
        return Marker((f"{secrets.token_hex(6)}_{self.name}",), f"backup {self.time}")


def restored_from(copy: str) -> int | None:
    """Return the time of the backup with which a copy's series began; None if it began otherwise."""
    _, separator, taken = series_of(copy).rpartition("_")
    return int(taken) if separator and taken.isdigit() else None


def read_snapshots(place: str, text: str) -> Iterator[Snapshot]:
    """Read restic's list. The host name of a snapshot is `VOLUME.SERIES` for each of its volumes, joined by `+`."""
    for entry in json.loads(text) or ():
        for part in entry.get("hostname", "").split("+"):
            volume, _, series = part.rpartition(".")
            if any(path.endswith(f"/{volume}/staging") for path in entry["paths"]):
                yield Snapshot(
                    int(datetime.fromisoformat(entry["time"]).timestamp()), volume, series, place, entry["id"]
                )


@dataclass(frozen=True)
class Catalog:
    """The repositories of a cluster.

    :ivar snapshots: the oldest first.
    :ivar asked: for each place that has answered, the host that has listed it.
    :ivar silent: why each other place has not answered.
    :ivar faults: of the places that have answered.
    """

    snapshots: tuple[Snapshot, ...] = ()
    asked: Mapping[str, str] = field(default_factory=dict)
    silent: Mapping[str, str] = field(default_factory=dict)
    faults: Mapping[str, str] = field(default_factory=dict)

    def of(self, volume: str) -> list[Snapshot]:
        return [one for one in self.snapshots if one.volume == volume]

    def current(self, volume: str, copy: str) -> list[Snapshot]:
        """Return the backups of a copy's series. Until it has one, return the backup from which it was restored."""
        series, every = series_of(copy), self.of(volume)
        own = [one for one in every if one.series == series]
        return own or [one for one in every if series.partition("_")[2] in (one.name, str(one.taken))]

    @property
    def gaps(self) -> list[str]:
        return [f"the backups on {place} cannot be listed: {why}" for place, why in self.silent.items()]
