"""The restore of volumes from backups. It ends like a move, so the next update finishes an interrupted one."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import replace

from metalswarm.errors import HostError, HostFault, PlanRefused
from metalswarm.volumes.copies import Volume
from metalswarm.volumes.move import await_running, clean_up, finish_moves, stop_services
from metalswarm.volumes.record import Record
from metalswarm.volumes.repositories import fetch, read_catalog
from metalswarm.volumes.review import Review, refuse
from metalswarm.volumes.snapshots import Catalog, Snapshot
from metalswarm.volumes.spec import Group

__all__ = ["choose_backup", "download", "restore_in_place"]

# Not `incoming`, which may have the complete copy of an interrupted move.
_DIRECTORY = "incoming-restore"


def restore_in_place(record: Record, now: Review, volumes: Sequence[str], time: str, check: Callable[[], None]) -> str:
    """Replace the data of volumes of one host, which keeps the present data. Return the host.

    :param time: of the backup, or `latest`.
    :param check: raises if the services must not stop now.
    """
    ctx, before = record.ctx, {name: now.seen.bindings[name] for name in volumes}
    host = before[volumes[0]].host
    refuse(ctx, [doubt for name, doubt in now.doubts.items() if name in volumes and not doubt.missing])
    for name in volumes:
        _check_replaceable(record, now, name, host)
    catalog, chosen = read_catalog(ctx, record.cluster), {}
    for name in volumes:
        own = catalog.current(name, before[name].copy)
        if own and time == "latest" and catalog.silent:
            raise PlanRefused(
                f"the latest backup of volume {name} is unknown, because a repository does not answer",
                seen="; ".join(catalog.gaps),
                next_step=f"to restore the newest backup in the other repositories, use `--time {own[-1].time}`",
            )
        wanted = own[-1].time if own and time == "latest" else time
        among = own if any(one.time == wanted for one in own) else catalog.of(name)
        chosen[name] = choose_backup(catalog, name, among, wanted, "`--time`")
    copies = {name: download(record, now.group_of(name), snapshots, host) for name, snapshots in chosen.items()}
    check()
    seen = record.look()
    if not (node := seen.node_of(host)) or any(seen.bindings.get(name) != one for name, one in before.items()):
        raise PlanRefused(f"the volumes of {host} have changed meanwhile", next_step="run the same command again")
    services = tuple(seen.bound_to(volumes))
    stopped = {name: replace(one, stopped=services) for name, one in before.items()}
    try:
        record.write(stopped)
        stop_services(record, seen, [Volume(ctx, host, name) for name in volumes])
        record.write(
            {name: replace(one, node=node.id, source=host, copy=copies[name]) for name, one in stopped.items()}
        )
        finish_moves(record)
    except Exception:
        clean_up(record, discard=False)
        raise
    await_running(record, services, host)
    return host


def _check_replaceable(record: Record, now: Review, name: str, host: str) -> None:
    binding, seen = now.seen.bindings[name], now.seen
    if binding.host != host:
        why, cure = f"is on {binding.host}, and the other volumes are on {host}", "restore it with its own command"
    elif not now.census.is_running(host):
        why, cure = f"is on {host}, which does not answer", f"bring it back; or run `metalswarm heal {host}`"
    elif binding.is_moving or now.unsettled(name) or seen.unconstrained(now.group_of(name), name):
        why, cure = now.unsettled(name) or "is being moved, or is not bound", "run `pulumi up --refresh`"
    elif others := {*Volume(record.ctx, host, name).writers().values()} - {*seen.bound_to([name])}:
        why, cure = f"is also written by {', '.join(sorted(others))}", f"stop these containers on {host}"
    else:
        return
    raise PlanRefused(f"volume {name} is not restored: it {why}", next_step=cure)


def choose_backup(catalog: Catalog, volume: str, among: Sequence[Snapshot], time: str, setting: str) -> list[Snapshot]:
    """Return the backup of a time, from each place that has it."""
    if found := [one for one in among if one.time == time]:
        return found
    raise PlanRefused(
        f"volume {volume} cannot be restored to {time}: no such backup of its data was found",
        seen="; ".join([f"the newest one is from {among[-1].time}" if among else "there is none", *catalog.gaps]),
        next_step=f"run `metalswarm volume snapshots {volume}`, and use one of its times in {setting}",
    )


def download(record: Record, group: Group, snapshots: Sequence[Snapshot], host: str) -> str:
    """Put a backup beside the volume's data, from the first place that works. Return the ID of the copy."""
    ctx, name = record.ctx, snapshots[0].volume
    volume, marker = Volume(ctx, host, name), snapshots[0].marker()
    volume.create(group.labels_of(name), _DIRECTORY)
    for snapshot in snapshots:
        ctx.run.progress(f"{host}: restoring volume {name} to {snapshot.time} from {snapshot.place}")
        try:
            fetch(ctx, host, snapshot, _DIRECTORY)
            break
        except HostError as error:
            if snapshot is snapshots[-1] or error.fault is not HostFault.COMMAND:
                raise
            ctx.run.progress(f"{host}: {error.what}: {error.seen}")
    volume.mark(_DIRECTORY, marker)
    return marker.id
