"""Which backups a repository lacks, and the refusal to lose them. No I/O."""

from collections import defaultdict
from collections.abc import Collection, Iterable, Sequence

from metalswarm.settings.sections.limits import Limits
from metalswarm.settings.sections.volume_backups import VolumeBackups
from metalswarm.volumes.decisions.snapshots import Catalog, Snapshot

_DAY = 86400
_ALL_ARE_KEPT = 2 * _DAY


def lacking(offered: Iterable[Snapshot], kept: Iterable[Snapshot], wanted: VolumeBackups) -> list[Snapshot]:
    """Return the offered backups that are not among the kept ones, without those that retention has deleted there."""
    times: dict[tuple[str, str], set[int]] = defaultdict(set)
    for snapshot in kept:
        times[snapshot.volume, snapshot.series].add(snapshot.taken)

    def is_needed(snapshot: Snapshot) -> bool:
        series = times[snapshot.volume, snapshot.series]
        return snapshot.taken not in series and not _has_expired(snapshot.taken, series, wanted)

    return sorted(filter(is_needed, offered))


def _has_expired(taken: int, series: Collection[int], wanted: VolumeBackups) -> bool:
    """Like restic, count back from the newest backup of the series, and keep the last one of each day."""
    age = max(series, default=taken) - taken
    if not wanted.prune or age <= _ALL_ARE_KEPT:
        return False
    return age > wanted.keep * _DAY or any(other > taken and other // _DAY == taken // _DAY for other in series)


def plan_fill(catalog: Catalog, keeper: str, wanted: VolumeBackups) -> dict[str, list[Snapshot]]:
    """Return the backups that a keeper lacks, by the place that supplies them. Each comes from one place only."""
    kept = [snapshot for snapshot in catalog.snapshots if snapshot.place == keeper]
    sources = {}
    for place in sorted(catalog.asked):
        offered = (snapshot for snapshot in catalog.snapshots if snapshot.place == place)
        if needed := lacking(offered, kept, wanted):
            sources[place] = needed
            kept += needed
    return sources


def describe_backups(snapshots: Sequence[Snapshot]) -> str:
    volumes = ", ".join(sorted({snapshot.volume for snapshot in snapshots}))
    return f"{len(snapshots)} backup{'s' * (len(snapshots) != 1)} of {volumes}"


def consent_to_drop(limits: Limits, hosts: Iterable[str]) -> str:
    """Return the last sentence of an advice."""
    names = ", ".join(sorted({*limits.drop_backups, *hosts}))
    return f"To give up these backups, set `limits.drop_backups: [{names}]` in the stack file"
