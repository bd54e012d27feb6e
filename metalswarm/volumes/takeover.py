"""The restore of a dead host's volumes on another host. The next update finishes an interrupted one."""

from __future__ import annotations

from collections.abc import Mapping

from metalswarm.actions import Action, Verb
from metalswarm.swarm.placement import NodeCandidate
from metalswarm.volumes.hosts import RunNotes
from metalswarm.volumes.move import await_running, finish_moves
from metalswarm.volumes.record import Record
from metalswarm.volumes.repositories import read_catalog
from metalswarm.volumes.restore import choose_backup, download
from metalswarm.volumes.spec import Binding, Group
from metalswarm.wait import Pending, wait_until

__all__ = ["restore_lost"]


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
        name: choose_backup(catalog, name, catalog.current(name, seen.bindings[name].copy), time, "`limits.restore`")
        for name, time in times.items()
    }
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
