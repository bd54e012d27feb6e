"""The choice of the data that `metalswarm volume restore` puts back, and its summary. No I/O."""

from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass
from datetime import datetime

from metalswarm.errors import InputError, PlanRefused
from metalswarm.swarm.tasks.jobs import can_retire
from metalswarm.volumes.decisions.snapshots import Catalog, Snapshot
from metalswarm.volumes.records.observe import SwarmVolumes
from metalswarm.volumes.stock.census_spec import Census, Copy, Kind, series_of

# Hosts take their backups independently, so those of one run can be minutes apart.
_SAME_RUN_SECONDS = 600


@dataclass(frozen=True)
class FromBackup:
    """One backup, from each place that has it.

    :ivar former: it is not of the volume's current series.
    :ivar following: time of a backup that is much closer to the wanted time, but after it.
    :ivar whose: its owner, unless that is this cluster.
    """

    snapshots: Sequence[Snapshot]
    former: bool = False
    following: str = ""
    whose: str = ""
    undoes = False

    @property
    def volume_name(self) -> str:
        """Name of the new volume that `--beside` creates."""
        snapshot = self.snapshots[0]
        return f"{snapshot.volume}-{snapshot.time.replace('-', '').replace(':', '')}"

    def __str__(self) -> str:
        series = f" (data of {self.whose})" if self.whose else " (former data)" * self.former
        hint = f"; the next one is of {self.following}" if self.following else ""
        return f"the backup of {self.snapshots[0].time}{series}{hint}"


@dataclass(frozen=True)
class FromCopy:
    """A copy that was set aside.

    :ivar undoes: the last restore has replaced it, so its series of backups continues.
    """

    copy: Copy
    undoes: bool = False

    def __str__(self) -> str:
        return f"the copy {_spell(self.copy)}"


@dataclass(frozen=True)
class Empty:
    undoes = True

    def __str__(self) -> str:
        return "an empty volume, as before the restore"


Source = FromBackup | FromCopy | Empty


def read_time(text: str) -> int | None:
    """Return `--time` in seconds since 1970; None for `latest`."""
    if text == "latest":
        return None
    allowed = "latest, or a time with its zone, like 2026-12-27T19:00:03Z or 2026-12-27T20:30+01:00"
    try:
        moment = datetime.fromisoformat(text)
    except ValueError:
        raise InputError([f"--time = {text}: is not a time; allowed: {allowed}"]) from None
    if moment.tzinfo is None:
        raise InputError([f"--time = {text}: has no time zone; allowed: {allowed}"])
    return int(moment.timestamp())


def backup_at(catalog: Catalog, volume: str, copy: str, moment: int | None) -> FromBackup:
    """Return the newest backup at or before a moment; without one, the latest backup of the current data.

    Only its exact time selects a backup that may be another cluster's.

    :param copy: ID of the current copy.
    """
    own, current = catalog.own(volume, copy), catalog.current(volume, copy)
    exact = [snapshot for snapshot in catalog.of(volume) if snapshot.taken == moment]
    every = own if not exact or {*exact} & {*own} else exact
    candidates = current if moment is None else _candidates(every, current, series_of(copy), moment)
    if not candidates:
        raise _not_found(catalog, volume, own, _other_backup(catalog, volume, own, moment))
    snapshots = _newest(catalog, candidates, moment)
    newest = snapshots[-1]
    whose = "" if newest in own else catalog.whose(newest)
    return FromBackup(snapshots, newest not in current, _just_missed(every, newest, moment), whose)


def backup_from(catalog: Catalog, owner: str, volume: str, moment: int | None) -> FromBackup:
    """Return the newest backup of another cluster at or before a moment."""
    check_owner(catalog, owner)
    every = catalog.of_owner(owner, volume)
    candidates = [snapshot for snapshot in every if moment is None or snapshot.taken <= moment]
    if not candidates:
        cure = f"run `metalswarm volume snapshots --from {owner}`, and use one of its times in `--time`"
        raise _not_found(catalog, volume, every, cure)
    snapshots = _newest(catalog, candidates, moment)
    return FromBackup(snapshots, True, _just_missed(every, snapshots[-1], moment), owner)


def check_owner(catalog: Catalog, owner: str) -> None:
    if owner not in catalog.foreign_owners:
        allowed = ", ".join(catalog.foreign_owners) or "none"
        raise InputError(
            [f"--from = {owner}: is no other cluster with backups here; allowed: {allowed}", *catalog.gaps]
        )


def _not_found(catalog: Catalog, volume: str, every: Sequence[Snapshot], cure: str) -> PlanRefused:
    listed = f"its backups are from {every[0].time} to {every[-1].time}" if every else "there is none"
    return PlanRefused(
        f"volume {volume} cannot be restored: no such backup of its data was found",
        seen="; ".join([listed, *catalog.gaps]),
        next_step=cure,
    )


def _other_backup(catalog: Catalog, volume: str, own: Sequence[Snapshot], moment: int | None) -> str:
    """Return the advice if this cluster has no backup for a moment. It names the newest one of another owner."""
    cure = f"run `metalswarm volume snapshots {volume}`, and use one of its times in `--time`"
    others = {snapshot for snapshot in catalog.snapshots if snapshot.volume == volume}.difference(own)
    newest = max((snapshot for snapshot in others if moment is None or snapshot.taken <= moment), default=None)
    if newest is None:
        return cure
    source = f"--from {catalog.writer(newest)} " if catalog.is_foreign(newest) else ""
    return f"{cure}. To restore the data of {catalog.whose(newest)}, use `{source}--time {newest.time}`"


def _newest(catalog: Catalog, candidates: Sequence[Snapshot], moment: int | None) -> list[Snapshot]:
    """Return the last candidate, from each place that has it."""
    newest = candidates[-1]
    if catalog.silent and newest.taken != moment:
        raise PlanRefused(
            f"the latest backup of volume {newest.volume} is unknown, because a repository does not answer",
            seen="; ".join(catalog.gaps),
            next_step=f"to restore the newest backup in the other repositories, use `--time {newest.time}`",
        )
    return [snapshot for snapshot in candidates if snapshot.name == newest.name]


def _candidates(every: Sequence[Snapshot], current: Sequence[Snapshot], series: str, moment: int) -> list[Snapshot]:
    """Prefer the current series unless a time is exact, because a replaced host may have continued a former one."""
    earlier = [snapshot for snapshot in every if snapshot.taken <= moment]
    if exact := [snapshot for snapshot in earlier if snapshot.taken == moment]:
        return [snapshot for snapshot in exact if snapshot in current] or exact
    return [snapshot for snapshot in earlier if snapshot.series == series] or earlier


def _just_missed(every: Sequence[Snapshot], chosen: Snapshot, moment: int | None) -> str:
    if moment is None:
        return ""
    end = moment + min(_SAME_RUN_SECONDS, moment - chosen.taken)
    return next((later.time for later in every if later.series == chosen.series and moment < later.taken < end), "")


def before_restore(census: Census, volume: str, host: str) -> FromCopy | Empty:
    """Return the data that the last restore of a volume has replaced."""
    current, copies = census.usable(volume, host), _set_aside(census, volume)
    marker = current.marker if current else None
    why = "its data has no record of a restore"
    if marker and marker.replaced:
        if replaced := [copy for copy in copies if copy.id == marker.replaced]:
            return FromCopy(replaced[0], undoes=True)
        if marker.replaced_empty and not census.silent:
            return Empty()
        why = "the replaced data is on no host that answers"
    cure = f"run `metalswarm volume snapshots {volume}`, and use one of its times in `--time`"
    if copies:
        cure = f"run `metalswarm volume ls {volume}`, and name one of its copies, like `--copy {_spell(copies[0])}`"
    raise PlanRefused(f"no restore of volume {volume} can be undone: {why}", next_step=cure)


def named_copies(census: Census, volumes: Collection[str], names: Collection[str]) -> dict[str, FromCopy]:
    """Return the copy of each volume that `--copy` names."""
    chosen = {}
    for volume in volumes:
        copies = _set_aside(census, volume)
        matches = [copy for copy in copies if _spell(copy) in names]
        if len(matches) != 1:
            allowed = ", ".join(map(_spell, copies)) or "none"
            raise InputError([f"--copy = {', '.join(names)}: must name one copy of {volume}; allowed: {allowed}"])
        chosen[volume] = FromCopy(matches[0])
    if unused := sorted({*names} - {_spell(source.copy) for source in chosen.values()}):
        raise InputError([f"--copy = {unused[0]}: is no copy of {', '.join(volumes)}; allowed: one for each volume"])
    return chosen


def _set_aside(census: Census, volume: str) -> list[Copy]:
    return census.copies(volume, Kind.KEPT, Kind.ABANDONED, Kind.STALE)


def _spell(copy: Copy) -> str:
    return f"{copy.host}/{copy.directory}"


def volumes_by_stack(seen: SwarmVolumes, excluded: Collection[str]) -> dict[str, list[str]]:
    """Return the volumes with backups that the services of each Docker stack write."""
    volumes: dict[str, set[str]] = {}
    for service in seen.consumers:
        saved = {name for name in service.written if name in seen.bindings and name not in excluded}
        volumes.setdefault(seen.by_name[service.name].stack, set()).update(saved)
    return {stack: sorted(names) for stack, names in volumes.items() if stack and names}


def describe_effects(seen: SwarmVolumes, volumes: Collection[str], excluded: Collection[str]) -> Iterator[str]:
    """Name the services that stop, and the volumes of the same Docker stacks that stay as they are."""
    bound = seen.bound_to(volumes)
    jobs = [name for name in bound if seen.by_name[name].is_job]
    if services := [name for name in bound if name not in jobs]:
        yield f"these services stop and start again: {', '.join(services)}"
    for job in jobs:
        if not can_retire(seen.by_name[job], seen.tasks_of(job), seen.nodes):
            yield f"job {job} MAY RUN AGAIN on the restored data, because it has not ended or was deployed by hand"
    for stack, names in volumes_by_stack(seen, excluded).items():
        others = [name for name in names if name not in volumes]
        if others and others != names:
            yield f"not restored, although stack {stack} writes them too: {', '.join(others)}"
