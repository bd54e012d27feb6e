"""The restore of a dead host's volumes on another host. The next update finishes an interrupted one."""

from collections.abc import Mapping

from metalswarm.actions import Action, Verb
from metalswarm.cluster.eviction import undo_heal
from metalswarm.errors import PlanRefused
from metalswarm.machine.fencing import ensure_off
from metalswarm.model.node import Node
from metalswarm.model.volume import Binding
from metalswarm.settings.sections.limits import Limits
from metalswarm.volumes.backups.repositories import read_catalog
from metalswarm.volumes.decisions.snapshots import Catalog, Snapshot
from metalswarm.volumes.move import await_running, finish_moves
from metalswarm.volumes.records.hosts import RunNotes, loses_member
from metalswarm.volumes.records.record import Record
from metalswarm.volumes.restoring.restore import download
from metalswarm.volumes.spec import Group
from metalswarm.wait import Pending, wait_until


def prepare_restore(record: Record, times: Mapping[str, str]) -> dict[str, list[Snapshot]]:
    """Check the consent, then fence the hosts of the volumes. Return each backup, from all places that have it.

    :param times: of the backups that `limits.restore` names, by volume.
    """
    ctx, bindings = record.ctx, record.look().bindings
    hosts = sorted({bindings[name].host for name in times})
    for host in hosts:
        _await_down(record, host)
    catalog = read_catalog(ctx, record.cluster)
    chosen = {name: _consented_backup(ctx.fleet.limits, catalog, name, bindings[name]) for name in times}
    for host in hosts:
        ensure_off(ctx, host, leaves=loses_member(ctx, record.cluster, host))
    return chosen


def _consented_backup(limits: Limits, catalog: Catalog, volume: str, binding: Binding) -> list[Snapshot]:
    """Refuse an entry of `limits.restore` that may be left over from an earlier failure."""
    backups, time = catalog.current(volume, binding.copy), limits.restore_time(binding.host, volume)
    if not backups:
        raise PlanRefused(
            f"volume {volume} cannot be restored to {time}: no backup of its data was found",
            seen="; ".join(catalog.gaps),
            next_step=f"bring back {', '.join(sorted({binding.host, *catalog.silent}))}; or remove `limits.restore` "
            "from the stack file, so that the update shows the other choices",
        )
    prefix, newest = f"{binding.host}/{volume}@", backups[-1].time
    named = [backup for backup in backups if backup.time == time]
    if named and (time == newest or f"{prefix}{time}!" in limits.restore):
        return named
    entries = [*(entry for entry in limits.restore if not entry.startswith(prefix)), prefix + newest]
    raise PlanRefused(
        f"volume {volume} is not restored to {time}: its newest backup is from {newest}",
        seen="; ".join(catalog.gaps),
        next_step=f"set `limits.restore: [{', '.join(entries)}]` in the stack file. To restore an older backup on "
        "purpose, append `!` to its time",
    )


def restore_lost(record: Record, group: Group, times: Mapping[str, str], target: Node) -> None:
    """Restore volumes of a dead host on another one. Their services start when all of them are there.

    :param times: of the backups that `limits.restore` names, by volume.
    :raises PlanRefused: one is no backup of the current copy.
    """
    ctx, seen = record.ctx, record.look()
    chosen, after = prepare_restore(record, times), {}
    for name, snapshots in chosen.items():
        was, copy = seen.bindings[name], download(record, group, snapshots, target.host)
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
        is_ready = any(node.host == host and node.ready for node in record.ask(lambda api: api.nodes()))
        return Pending("its node is ready, so no backup replaces its data") if is_ready else True

    fleet = record.ctx.fleet
    facts = fleet.facts(host)
    step = f"bring {host} back into service, so that its volumes can move"
    if facts and facts.hold:
        step = undo_heal(fleet, facts)
    wait_until(
        "the swarm reports the host as down",
        probe,
        deadline=record.ctx.run.deadline(record.ctx.fleet.deadlines.down),
        next_step=step,
        host=host,
    )
