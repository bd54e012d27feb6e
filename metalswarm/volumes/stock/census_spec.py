"""Copies of volumes as their hosts report them, and the marker that says where each copy came from."""

import secrets
from collections.abc import Collection, Mapping
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from enum import StrEnum
from functools import cached_property

from metalswarm.grouping import grouped
from metalswarm.settings.sections.requirements import spell_size


class Kind(StrEnum):
    """Name of a copy's directory, up to the first hyphen. Docker mounts only `_data`."""

    DATA = "_data"
    INCOMING = "incoming"  # a move or a restore writes it
    STALE = "stale"  # a move has left it behind
    ABANDONED = "abandoned"  # given up by `limits.abandon`
    KEPT = "kept"  # a restore has replaced it, or it was in the way of a move


DATA = Kind.DATA
UNREACHABLE = "unreachable"
LOST = "declared lost"


def series_of(copy: str) -> str:
    """Return the part of a copy's ID that moves keep. It names the backups of this data."""
    return copy.partition(".")[0]


@dataclass(frozen=True)
class Marker:
    """Identity of a copy, in a file beside its directory.

    :ivar lineage: IDs of the copies that it came from, then its own. The first one identifies the data.
    :ivar origin: host from which the last move brought it.
    :ivar replaced: ID of the copy whose place this data took in a restore.
    :ivar replaced_empty: that copy had no files, so none was kept.
    """

    lineage: tuple[str, ...] = ()
    origin: str = ""
    replaced: str = ""
    replaced_empty: bool = False

    @property
    def id(self) -> str:
        return self.lineage[-1]

    def successor(self, origin: str = "") -> Marker:
        """Return the marker of a copy that starts with all data of this one. That of `Marker()` is new data."""
        series = f"{series_of(self.id)}." if self.lineage else ""
        return replace(self, lineage=(*self.lineage, series + secrets.token_hex(6)), origin=origin or self.origin)

    def fork(self) -> Marker:
        """Return the marker of an older copy that is used again. Backups of the later copies are not its own."""
        return Marker((*self.lineage, secrets.token_hex(6)), self.origin)


@dataclass(frozen=True)
class Usage:
    """Bytes of a copy on the disk, and its last write in seconds since 1970."""

    size: int
    written: int

    @property
    def time(self) -> str:
        return f"{datetime.fromtimestamp(self.written, UTC):%Y-%m-%d %H:%M:%S} UTC"

    def __str__(self) -> str:
        return f"{spell_size(self.size)}, last write {self.time}"


@dataclass(frozen=True)
class Copy:
    """A directory with the data of a volume.

    :ivar filled: the directory is not empty, or it stands for the bind mounts of a pinned service.
    :ivar marker: None if the copy was made by Docker, by hand, or by release 0.3.
    :ivar has_marker_file: even if that names no ID, as during a move. Release 0.3 wrote no such file.
    """

    host: str
    volume: str
    directory: str = DATA
    filled: bool = True
    marker: Marker | None = None
    has_marker_file: bool = field(default=False, compare=False)

    @property
    def kind(self) -> Kind:
        kind = Kind(self.directory.partition("-")[0])
        return Kind.KEPT if kind is DATA and self.directory != DATA else kind  # such as `_data-backup`, made by hand

    @property
    def id(self) -> str:
        return self.marker.id if self.marker else ""

    def comes_from(self, id_: str) -> bool:
        """Return True if this is the copy with that ID, or has started with all of its data."""
        return self.marker is not None and id_ in self.marker.lineage


@dataclass(frozen=True)
class Anonymous:
    """An anonymous volume that the container of a task writes.

    :ivar path: in the container.
    :ivar id: its name in Docker.
    """

    host: str
    service: str
    task: str
    path: str
    id: str

    @property
    def short_id(self) -> str:
        """Its name in `limits.abandon`."""
        return self.id[:12]


@dataclass(frozen=True)
class Stock:
    """The named volumes of one host.

    :ivar remote: those with another driver or with mount options, whose data is not in Docker's directory.
    :ivar running: its Docker Engine answers.
    :ivar in_swarm: its engine has not left its swarm.
    :ivar closed: volumes without `_data`, with which no container starts.
    :ivar devices: path of each remote volume whose data is on this host after all.
    :ivar mounts: remote volumes of Docker's own driver, whose mount options are in Docker's directory.
    :ivar taken: anonymous volumes whose directory belongs to a named volume now.
    """

    copies: tuple[Copy, ...] = ()
    remote: frozenset[str] = frozenset()
    running: bool = True
    in_swarm: bool = False
    closed: frozenset[str] = frozenset()
    devices: Mapping[str, str] = field(default_factory=dict)
    mounts: frozenset[str] = frozenset()
    taken: frozenset[str] = frozenset()


@dataclass(frozen=True)
class Census:
    """Answers of hosts.

    :ivar stocks: by host. Nothing is known about any other host.
    :ivar silent: why a host has not answered.
    """

    stocks: Mapping[str, Stock] = field(default_factory=dict)
    silent: Mapping[str, str] = field(default_factory=dict)

    @property
    def volumes(self) -> list[str]:
        return sorted(self._copies)

    def copies(self, volume: str, *kinds: Kind) -> list[Copy]:
        """Return the copies of a volume, by host; default: all kinds."""
        return [one for one in self._copies.get(volume, ()) if not kinds or one.kind in kinds]

    def usable(self, volume: str, host: str) -> Copy | None:
        """Return the copy that containers on a host mount."""
        return next((one for one in self.copies(volume, DATA) if one.host == host), None)

    def marked_on(self, host: str) -> dict[str, Copy]:
        """Return the usable copies on a host that have data and were once bound, by volume."""
        copies = self.stocks[host].copies if host in self.stocks else ()
        return {one.volume: one for one in copies if one.kind is DATA and one.filled and one.marker}

    def is_remote(self, volume: str, hosts: Collection[str]) -> bool:
        return any(volume in self.stocks[host].remote for host in hosts if host in self.stocks)

    def is_running(self, host: str) -> bool:
        return host in self.stocks and self.stocks[host].running

    def superseding(self, copy: Copy) -> Copy | None:
        """Return the copy that proves another one to be outdated.

        A move renames its source before the target can be used, so a stale copy has no write that its successors lack.
        """
        usable = (one for one in self.copies(copy.volume, DATA) if one.filled or not copy.filled)
        return next((one for one in usable if copy.kind is Kind.STALE and one.comes_from(copy.id)), None)

    def stranded(self, volume: str) -> dict[str, Copy]:
        """Return, by host, each source of a move that was interrupted after its renaming, before that of its target."""
        found = {}
        for copy in self.copies(volume, Kind.STALE):
            later = {one.kind for one in self.copies(volume) if one != copy and one.comes_from(copy.id)}
            if copy.directory == Kind.STALE and copy.filled and later == {Kind.INCOMING}:
                found[copy.host] = copy
        return found

    @cached_property
    def _copies(self) -> dict[str, list[Copy]]:
        return grouped((copy.volume, copy) for host in sorted(self.stocks) for copy in self.stocks[host].copies)
