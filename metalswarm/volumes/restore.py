"""The restore of volumes from backups. It ends like a move, so the next update finishes an interrupted one."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace

from metalswarm.actions import Action, Verb
from metalswarm.errors import HostError, HostFault, PlanRefused
from metalswarm.swarm.placement import NodeCandidate
from metalswarm.volumes.copies import Volume
from metalswarm.volumes.hosts import RunNotes
from metalswarm.volumes.move import await_running, clean_up, finish_moves, stop_services
from metalswarm.volumes.record import Record
from metalswarm.volumes.repositories import fetch, read_catalog
from metalswarm.volumes.review import Review, refuse
from metalswarm.volumes.snapshots import Catalog, Snapshot
from metalswarm.volumes.spec import Binding, Group
from metalswarm.wait import Pending, wait_until

__all__ = ["restore_in_place", "restore_lost"]

# Not `incoming`, which may have the complete copy of an interrupted move.
_DIRECTORY = "incoming-restore"


def restore_lost(record: Record, group: Group, times: Mapping[str, str], target: NodeCandidate) -> None:
    """Restore volumes of a dead host on another one. Their services start when all of them are there.

    :param times: of the backups that `limits.restore` names, by volume.
    :raises PlanRefused: one is no backup of the current copy.
    """
    ctx, seen = record.ctx, record.look()
    for host in sorted({seen.bindings[name].host for name in times}):
        _await_down(record, host)
    catalog, after = read_catalog(ctx, record.cluster), {}
    chosen = {
        name: _choose(catalog, name, catalog.current(name, seen.bindings[name].copy), time, "`limits.restore`")
        for name, time in times.items()
    }
    for name, snapshots in chosen.items():
        was, copy = seen.bindings[name], _download(record, group, snapshots, target.host)
        abandoned = tuple(sorted({*was.abandoned, was.host} - {target.host}))
        services = tuple(seen.bound_to([name]))
        after[name] = Binding(target.host, target.id, source=was.host, stopped=services, copy=copy, abandoned=abandoned)
    for name, time in times.items():
        ctx.run.record(Action(Verb.RESTORE_VOLUME, record.cluster, name))
        ctx.shared(RunNotes).warn(f"{target.host}: volume {name} is restored to {time}; later writes are lost")
    # First, or the dead host could return after a kill and take writes that the restored copy lacks.
    record.label(without=times)
    record.write(after)
    for consumer in group.consumers:  # the old placement may name the dead host
        if consumer.name in seen.bound_to(times):
            record.constrain(consumer.name, own=consumer.constraints)
    finish_moves(record)
    await_running(record, seen.bound_to(times), target.host)


def _await_down(record: Record, host: str) -> None:
    """Refuse a host that is only on hold, or whose SSH server has failed. It still has the latest writes."""

    def probe() -> bool | Pending:
        own = {node.id for node in record.look().nodes if node.host == host}
        nodes = record.ask(lambda api: api.nodes())
        is_ready = any(node["ID"] in own and node["Status"]["State"] == "ready" for node in nodes)
        return Pending("its node is ready, so no backup replaces its data") if is_ready else True

    wait_until(
        "the swarm reports the host as down",
        probe,
        deadline=record.ctx.run.deadline(record.ctx.fleet.deadlines.down),
        next_step=f"bring {host} back into service, so that its volumes can move; or power it off",
        host=host,
    )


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
        chosen[name] = _choose(catalog, name, among, wanted, "`--time`")
    copies = {name: _download(record, now.group_of(name), snapshots, host) for name, snapshots in chosen.items()}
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


def _choose(catalog: Catalog, volume: str, among: Sequence[Snapshot], time: str, setting: str) -> list[Snapshot]:
    """Return the backup of a time, from each place that has it."""
    if found := [one for one in among if one.time == time]:
        return found
    raise PlanRefused(
        f"volume {volume} cannot be restored to {time}: no such backup of its data was found",
        seen="; ".join([f"the newest one is from {among[-1].time}" if among else "there is none", *catalog.gaps]),
        next_step=f"run `metalswarm volume snapshots {volume}`, and use one of its times in {setting}",
    )


def _download(record: Record, group: Group, snapshots: Sequence[Snapshot], host: str) -> str:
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
