"""The restore of volumes. It ends like a move, so the next update finishes an interrupted one."""

from collections.abc import Callable, Collection, Mapping, Sequence
from contextlib import ExitStack
from dataclasses import replace
from pathlib import PurePosixPath

from metalswarm.advice import on_host
from metalswarm.compose.services.volumes import is_pin
from metalswarm.context import Context
from metalswarm.errors import HostError, HostFault, PlanRefused
from metalswarm.model.volume import Binding
from metalswarm.settings.sections.requirements import spell_size
from metalswarm.volumes.backups.pins import Pin
from metalswarm.volumes.backups.repositories import fetch
from metalswarm.volumes.decisions.snapshots import Snapshot
from metalswarm.volumes.inspecting.review import Review, refuse
from metalswarm.volumes.move import await_running, clean_up, finish_moves, stop_services
from metalswarm.volumes.records.observe import SwarmVolumes
from metalswarm.volumes.records.record import Record
from metalswarm.volumes.restoring.restore_plan import FromBackup, FromCopy, Source
from metalswarm.volumes.spec import Group
from metalswarm.volumes.stock.census_spec import Copy, Marker
from metalswarm.volumes.stock.copies import Volume
from metalswarm.volumes.stock.transfer import Paths, Transfer, end_transfer

# Not `incoming`, which may have the complete copy of an interrupted move.
_DIRECTORY = "incoming-restore"


def check_replaceable(record: Record, now: Review, volumes: Collection[str]) -> None:
    """Refuse unless the volumes are where the swarm expects them, and a restore can stop all their writers."""
    refuse(record.ctx, [doubt for name, doubt in now.doubts.items() if name in volumes and not doubt.missing])
    for name in volumes:
        _check_answers(now, name)
        if consent := now.consent_to_loss(name):  # an update would give up the data that the user wants back
            cure = f"remove `{consent}` from `limits.abandon` in the stack file, and run the same command again"
            raise _refusal(name, f"{now.unsettled(name)}, and the settings give it up", cure)
        if now.seen.bindings[name].is_moving or now.unsettled(name) or now.seen.unconstrained(now.group_of(name), name):
            raise _refusal(name, now.unsettled(name) or "is being moved, or is not bound", "run `pulumi up --refresh`")
        _check_writers(record, now.seen, name, now.seen.bound_to(volumes))


def _check_answers(now: Review, name: str) -> None:
    host = now.seen.bindings[name].host
    if not now.census.is_running(host):
        cure = f"bring {host} back; or run `metalswarm heal {host}`"
        raise _refusal(name, f"is on {host}, which does not answer", cure)


def _check_writers(record: Record, seen: SwarmVolumes, name: str, stopping: Collection[str]) -> None:
    host = seen.bindings[name].host
    cure = f"stop these containers on {host}"
    if not is_pin(name):
        writers = {*Volume(record.ctx, host, name).writers().values()}
    elif seen.writers_of(name):
        writers = Pin(record, host, name).writers()
        cure = f"restore the whole Docker stack by its name; or {cure}"
    else:
        raise _refusal(name, "has no service that names its directories", "deploy its service with `replicas: 0`")
    if others := sorted(writers - {*stopping}):
        raise _refusal(name, f"is also written by {', '.join(others)}", cure)


def _refusal(name: str, why: str, cure: str) -> PlanRefused:
    return PlanRefused(f"volume {name} is not restored: it {why}", next_step=cure)


def restore_in_place(record: Record, now: Review, sources: Mapping[str, Source], check: Callable[[], None]) -> None:
    """Replace the data of volumes in one switch. Their hosts keep the present data.

    :param sources: by volume.
    :param check: raises if the services must not stop now.
    """
    copies = {name: _prepare(record, now, name, source) for name, source in sources.items()}
    check()
    seen = record.look()
    switched = {name: _switched(now.seen.bindings[name], seen, name, copy) for name, copy in copies.items()}
    try:
        record.write({name: replace(seen.bindings[name], stopped=switched[name].stopped) for name in sources})
        _stop_writers(record, sources)
        record.write(switched)
        finish_moves(record)
    except Exception:
        clean_up(record, discard=False)
        raise
    for host, volumes in by_host(seen, sources).items():
        await_running(record, seen.bound_to(volumes), host)
    _check_finished(record.look(), sources)


def by_host(seen: SwarmVolumes, volumes: Collection[str]) -> dict[str, list[str]]:
    hosts = sorted({seen.bindings[name].host for name in volumes})
    return {host: [name for name in volumes if seen.bindings[name].host == host] for host in hosts}


def _switched(before: Binding, seen: SwarmVolumes, name: str, copy: str) -> Binding:
    node = seen.node_of(before.host)
    if node is None or seen.bindings.get(name) != before:
        raise PlanRefused(
            f"the volumes of {before.host} have changed meanwhile", next_step="run the same command again"
        )
    return replace(before, node=node.id, source=before.host, copy=copy, stopped=tuple(seen.bound_to([name])))


def _stop_writers(record: Record, restored: Collection[str]) -> None:
    ctx, seen = record.ctx, record.look()
    for host, volumes in by_host(seen, restored).items():
        stop_services(record, seen, [Volume(ctx, host, name) for name in volumes])
        for name in filter(is_pin, volumes):
            Pin(record, host, name).await_unused(ctx.fleet.deadlines.drain)


def _check_finished(seen: SwarmVolumes, volumes: Collection[str]) -> None:
    for name in volumes:
        if seen.bindings[name].is_moving:
            raise HostError(
                f"stopped answering during the restore of volume {name}",
                fault=HostFault.UNREACHABLE,
                host=seen.bindings[name].host,
                next_step="bring the host back, and run `pulumi up --refresh`, which finishes the restore",
            )


def _prepare(record: Record, now: Review, name: str, source: Source) -> str:
    """Put the new data beside the present data, while the services run. Return the ID of that copy."""
    binding = now.seen.bindings[name]
    directory, marker = _bring(record.ctx, now.group_of(name), name, binding.host, source)
    present = now.census.usable(name, binding.host)
    is_empty = present is not None and not present.filled
    if is_pin(name):
        pin = Pin(record, binding.host, name)
        pin.plan_exchange(directory)
        is_empty = not pin.paths
    if not source.undoes:
        marker = replace(marker, replaced=binding.copy, replaced_empty=is_empty)
    Volume(record.ctx, binding.host, name).mark(directory, marker)
    return marker.id


def _bring(ctx: Context, group: Group, name: str, host: str, source: Source) -> tuple[str, Marker]:
    """Return the directory on the host that has the data of a source, and its future marker."""
    if isinstance(source, FromCopy) and source.copy.host == host:
        # It keeps its name until the switch, because `volume prune` deletes incoming copies.
        marker = source.copy.marker or Marker()
        return source.copy.directory, marker if source.undoes else marker.fork()
    volume = Volume(ctx, host, name)
    path = volume.create(group.labels_of(name), _DIRECTORY)
    if isinstance(source, FromBackup):
        _fetch(ctx, host, source.snapshots)
        return _DIRECTORY, source.snapshots[0].marker()
    volume.delete(_DIRECTORY)  # it may have the files of an interrupted restore
    volume.create(group.labels_of(name), _DIRECTORY)
    if isinstance(source, FromCopy):
        _transfer(ctx, source.copy, volume, path)
        return _DIRECTORY, replace((source.copy.marker or Marker()).fork(), origin=source.copy.host)
    return _DIRECTORY, Marker().successor()


def _transfer(ctx: Context, copy: Copy, target: Volume, path: str) -> None:
    original, host = Volume(ctx, copy.host, copy.volume), target.ssh.access.host
    needed = original.measure(copy.directory).size
    if needed > target.free():
        raise _refusal(copy.volume, f"needs {spell_size(needed)} on {host}", f"free that space on {host}")
    ctx.run.progress(f"{host}: copying {copy.volume}/{copy.directory} from {copy.host}")
    source = PurePosixPath(original.inspect()["Mountpoint"]).with_name(copy.directory)
    with ExitStack() as ends:
        for ssh in (original.ssh, target.ssh):
            end_transfer(ssh)
            ends.callback(end_transfer, ssh)
        transfer = Transfer(ctx, original.ssh, target.ssh, {copy.volume: Paths(str(source), path)})
        transfer.open()
        transfer.copy_live()
        transfer.copy_rest()


def restore_beside(record: Record, now: Review, backups: Mapping[str, FromBackup]) -> dict[str, str]:
    """Restore each backup into a new volume on the host of its own one. Return the new names, by volume."""
    ctx, new_names = record.ctx, {name: backup.volume_name for name, backup in backups.items()}
    for name, new_name in new_names.items():
        _check_answers(now, name)
        if now.seen.bindings[name].is_moving:  # the download would replace the copy that it switches to
            raise _refusal(name, "has an unfinished restore or move", "run `pulumi up --refresh`")
        host = now.seen.bindings[name].host
        if (taken := now.census.usable(new_name, host)) and taken.filled:
            cure = f"use that volume; or delete it with {on_host(host, f'docker volume rm {new_name}')}"
            raise _refusal(name, f"was restored as {new_name} on {host} before", cure)
    for name, backup in backups.items():
        host = now.seen.bindings[name].host
        directory, _ = _bring(ctx, now.group_of(name), name, host, backup)
        Volume(ctx, host, name).split_off(directory, new_names[name])
    return new_names


def download(record: Record, group: Group, snapshots: Sequence[Snapshot], host: str) -> str:
    """Put a backup on the host that takes over a volume. Return the ID of the copy."""
    name = snapshots[0].volume
    directory, marker = _bring(record.ctx, group, name, host, FromBackup(snapshots))
    if is_pin(name):
        Pin(record, host, name).plan_exchange(directory)
    Volume(record.ctx, host, name).mark(directory, replace(marker, replaced=record.look().bindings[name].copy))
    return marker.id


def _fetch(ctx: Context, host: str, snapshots: Sequence[Snapshot]) -> None:
    """Download a backup from the first place that works."""
    for snapshot in snapshots:
        ctx.run.progress(f"{host}: restoring volume {snapshot.volume} to {snapshot.time} from {snapshot.place}")
        try:
            fetch(ctx, host, snapshot, _DIRECTORY)
            return
        except HostError as error:
            if snapshot is snapshots[-1] or error.fault is not HostFault.COMMAND:
                raise
            ctx.run.progress(f"{host}: {error.what}: {error.seen}")
