"""Backups of volumes, and which of them belong to the current copy. No I/O.

Each backup belongs to a *series*: the part of its copy's ID before the dot. A move keeps the series. A restore, an
older copy and an empty volume each begin a new one, so a host that returns adds nothing to the current series.

Several clusters may write to one repository, so a backup names its *owner*. A backup of release 0.5 or earlier names
none, and belongs to the cluster that has continued its series.
"""

import json
import secrets
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, field
from datetime import UTC, datetime
from functools import cached_property

from metalswarm.volumes.stock.census_spec import Marker, series_of

_OWNER_TAG, _INHERITED_TAG = "metalswarm=", "metalswarm-inherited"
_ACTIVE_SECONDS = 8 * 86400


def owner_of(stack: str, cluster: str) -> str:
    """Return `project/stack/cluster`, the name of a cluster in its backups."""
    return f"{stack}/{cluster}"


@dataclass(frozen=True, order=True)
class Snapshot:
    """A backup of one volume in one repository. All repositories have the same time for it.

    :ivar taken: seconds since 1970.
    :ivar place: the keeper, or the server of the URL.
    :ivar owner: empty for release 0.5 and earlier.
    :ivar inherited: the volume was on its host before the owner's backups were, so it may be another stack's.
    """

    taken: int
    volume: str
    series: str
    place: str
    id: str
    owner: str = ""
    inherited: bool = False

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
        tags = entry.get("tags") or ()
        owner = next((tag.removeprefix(_OWNER_TAG) for tag in tags if tag.startswith(_OWNER_TAG)), "")
        for part in entry.get("hostname", "").split("+"):
            volume, _, series = part.rpartition(".")
            if any(path.endswith(f"/{volume}/staging") for path in entry["paths"]):
                taken = int(datetime.fromisoformat(entry["time"]).timestamp())
                yield Snapshot(taken, volume, series, place, entry["id"], owner, _INHERITED_TAG in tags)


@dataclass(frozen=True)
class Catalog:
    """The repositories of a cluster.

    :ivar snapshots: of all owners, the oldest first.
    :ivar asked: for each place that has answered, the host that has listed it.
    :ivar silent: why each other place has not answered.
    :ivar faults: of the places that have answered.
    :ivar owner: this cluster.
    :ivar siblings: the other clusters of its stack.
    """

    snapshots: tuple[Snapshot, ...] = ()
    asked: Mapping[str, str] = field(default_factory=dict)
    silent: Mapping[str, str] = field(default_factory=dict)
    faults: Mapping[str, str] = field(default_factory=dict)
    owner: str = ""
    siblings: frozenset[str] = frozenset()

    def writer(self, snapshot: Snapshot) -> str:
        """Return the owner of a backup; empty if it is unknown."""
        return snapshot.owner or self._claims.get((snapshot.volume, snapshot.series), "")

    @cached_property
    def _claims(self) -> dict[tuple[str, str], str]:
        """The cluster that has continued each series. If several have, this cluster still lists its earlier backups."""
        inherited = {(snapshot.owner, snapshot.series) for snapshot in self.snapshots if snapshot.inherited}
        return {
            (snapshot.volume, snapshot.series): snapshot.owner
            for snapshot in sorted(self.snapshots, key=lambda snapshot: snapshot.owner == self.owner)
            if snapshot.owner and (snapshot.owner, snapshot.series) not in inherited
        }

    def is_foreign(self, snapshot: Snapshot) -> bool:
        """Return True for a backup of another stack, or of another cluster that this stack still has."""
        writer = self.writer(snapshot)
        return writer in self.siblings or (writer != "" and writer.rpartition("/")[0] != self.owner.rpartition("/")[0])

    @property
    def foreign_owners(self) -> list[str]:
        return sorted({self.writer(snapshot) for snapshot in self.snapshots if self.is_foreign(snapshot)})

    def of(self, volume: str) -> list[Snapshot]:
        """Return the backups of a volume, without those that are known to be foreign."""
        return [snapshot for snapshot in self.snapshots if snapshot.volume == volume and not self.is_foreign(snapshot)]

    def of_owner(self, owner: str, volume: str) -> list[Snapshot]:
        return [snapshot for snapshot in self.snapshots if snapshot.volume == volume and self.writer(snapshot) == owner]

    def own(self, volume: str, copy: str) -> list[Snapshot]:
        """Return the backups of a volume that are this cluster's, as far as the repository shows."""
        every, current = self.of(volume), self.current(volume, copy)
        unknown = {snapshot for snapshot in every if not self.writer(snapshot)}.difference(current)
        accepted = {*current, *(unknown if self._was_alone(current, unknown, series_of(copy)) else ())}
        return [snapshot for snapshot in every if snapshot in accepted or self.writer(snapshot) == self.owner]

    def _was_alone(self, current: Collection[Snapshot], unknown: Collection[Snapshot], series: str) -> bool:
        """Return True if the current series began before backups had owners, and no other series ran beside it.

        The series that it was restored from may have, on a host that returned.
        """
        began = min((snapshot.taken for snapshot in current if not snapshot.owner), default=None)
        if began is None or self.foreign_owners:
            return False
        restored = series.split("_")[1:2]
        return all(snapshot.taken < began or snapshot.series.split("_")[:1] == restored for snapshot in unknown)

    def whose(self, snapshot: Snapshot) -> str:
        """Describe the owner of a backup that is not known to be this cluster's."""
        return self.writer(snapshot) or "an unknown stack of release 0.5 or earlier"

    def other_writers(self, copies: Collection[str], now: float) -> dict[str, Snapshot]:
        """Return the last backup of each other cluster that has written in the last days, by :meth:`whose`.

        :param copies: IDs of the bound copies, whose hosts may still have the scripts of an earlier release.
        """
        bound = {series_of(copy) for copy in copies}
        # Until then, a backup without an owner may be of this cluster's former data.
        named_since = min((snapshot.taken for snapshot in self.snapshots if snapshot.owner == self.owner), default=now)

        def is_of_another(snapshot: Snapshot) -> bool:
            if self.writer(snapshot):
                return self.is_foreign(snapshot)
            return snapshot.series not in bound and snapshot.taken > named_since

        recent = (snapshot for snapshot in self.snapshots if snapshot.taken > now - _ACTIVE_SECONDS)
        return {self.whose(snapshot): snapshot for snapshot in recent if is_of_another(snapshot)}

    def current(self, volume: str, copy: str) -> list[Snapshot]:
        """Return the backups of a copy's series. Until it has one, return the backup from which it was restored."""
        series, every = series_of(copy), self.of(volume)
        own = [one for one in every if one.series == series]
        return own or [one for one in every if series.partition("_")[2] in (one.name, str(one.taken))]

    @property
    def gaps(self) -> list[str]:
        return [f"the backups on {place} cannot be listed: {why}" for place, why in self.silent.items()]
