"""Binding of services to the hosts that have their data now. Nothing moves here, and no task restarts."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from contextlib import AbstractContextManager
from dataclasses import replace

from metalswarm.compose.volumes import VOLUME_LABEL, Consumer
from metalswarm.context import Context
from metalswarm.errors import PlanRefused
from metalswarm.locks import cluster_lock
from metalswarm.volumes.copies import Volume, find_copies, off_limits
from metalswarm.volumes.hosts import RunNotes, list_hosts
from metalswarm.volumes.move import finish_moves
from metalswarm.volumes.observe import Seen
from metalswarm.volumes.plan import Doubt, find_groups, give_up, is_abandoned, locate, locate_outside
from metalswarm.volumes.record import Record
from metalswarm.volumes.spec import Binding, Copy, Group

__all__ = ["bind", "bind_before_drain", "groups_of", "volumes_lock"]


def volumes_lock(ctx: Context, cluster: str, host: str = "") -> AbstractContextManager[None]:
    """Hold the lock for all changes of a cluster's volumes."""
    return cluster_lock("volume", cluster, host=host or cluster, deadline=ctx.run.deadline(ctx.fleet.deadlines.move))


def bind_before_drain(ctx: Context, cluster: str, host: str, swarm: str | None) -> None:
    """Bind the services of a cluster, so that those with data on a host wait for it. Waits for a move in progress.

    :param swarm: ID of the host's swarm.
    :raises PlanRefused: the host has one of several copies of a volume.
    """
    if cluster in ctx.fleet.clusters:
        with volumes_lock(ctx, cluster, host):
            bind(Record(ctx, cluster, swarm, (host,)), concerned=[host])


def groups_of(record: Record, seen: Seen, consumers: Collection[Consumer]) -> list[Group]:
    remote = record.ctx.shared(RunNotes).remote.get(record.cluster, ())
    return find_groups(consumers, seen.bindings, list_hosts(record.ctx, record.cluster, seen), remote)


def bind(record: Record, wanted: Collection[Consumer] | None = None, *, concerned: Collection[str] = ()) -> Seen:
    """Record where the existing volumes are, and constrain the services that run. Needs :func:`volumes_lock`.

    :param wanted: services that will be deployed, for which no doubt may remain; default: those that run.
    :param concerned: hosts about whose volumes no doubt may remain.
    :returns: the swarm afterwards.
    :raises PlanRefused: the current copy of such a volume is not known.
    """
    seen, abandon = record.look(), record.ctx.fleet.limits.abandon
    if any(one.is_moving for one in seen.bindings.values()):
        finish_moves(record)
        seen = record.look()
    groups = groups_of(record, seen, seen.own if wanted is None else wanted)
    if not groups:
        return seen
    of = {name: group for group in groups for name in group.volumes}
    missing = _confirm(record, seen, of, concerned if wanted is None else [node.host for node in seen.nodes])
    doubts = _search(record, seen, {name: of[name] for name in of if name in missing or name not in seen.bindings})
    record.label()
    _constrain(record, record.look())
    for name, doubt in doubts.items():
        if wanted is not None or not {*concerned}.isdisjoint(doubt.hosts):
            raise PlanRefused(
                f"{of[name].describe([name])} {doubt.why}",
                next_step=f"{doubt.cure}. {give_up(abandon, doubt.others, [name])}",
            )
    return record.look()


def _confirm(record: Record, seen: Seen, groups: Mapping[str, Group], hosts: Collection[str]) -> set[str]:
    """Compare bindings with the disks of `hosts`, and of hosts without the label. Return the missing volumes."""
    nodes = {
        name: node
        for name, one in seen.bindings.items()
        if name in groups and not one.source and (node := seen.node_of(one.host))
        if one.host in hosts or one.node != node.id or f"{VOLUME_LABEL}{name}" not in node.labels
    }
    copies = find_copies(record.ctx, {node.host for node in nodes.values()}, nodes)
    missing, changed = set(), dict[str, Binding | None]()
    for name, node in nodes.items():
        binding, copy = seen.bindings[name], copies[name][node.host]
        if copy is Copy.ABSENT and not (groups[name].consumers or binding.stale or seen.bound_to([name])):
            changed[name] = None  # deleted by the user
        elif copy is Copy.STALE or (copy is Copy.ABSENT and binding.node != node.id and groups[name].consumers):
            missing.add(name)
        elif copy is not Copy.UNKNOWN and binding.node != node.id:
            changed[name] = replace(binding, node=node.id)
    record.write(changed)
    return missing


def _search(record: Record, seen: Seen, groups: Mapping[str, Group]) -> dict[str, Doubt]:
    """Look for volumes on all hosts, and record those that exist. Return the doubts by volume."""
    ctx, doubts = record.ctx, {}
    members = list_hosts(ctx, record.cluster, seen)
    hosts = {host.name: host for host in members if host.node}
    # A deployment waits for the hosts that are about to join.
    outside = [host for host in members if host.keeps and not (host.node or host.comes or off_limits(ctx, host.name))]
    for name, copies in find_copies(ctx, hosts, groups).items():
        group, binding = groups[name], seen.bindings.get(name)
        writers = {one.name for one in seen.consumers if name in one.written}
        used = seen.used_on(writers & {one.name for one in group.consumers} or writers)
        if Copy.REMOTE in copies.values() and not binding and not any(copies[host] is Copy.DATA for host in used):
            ctx.shared(RunNotes).remote.setdefault(record.cluster, set()).add(name)
            continue
        # A silent host is no obstacle if the settings exclude it, and the services did not run there.
        excluded = {host for host in hosts if off_limits(ctx, host) or not hosts[host].fits(group.consumers)} - used
        asked = {host: copy for host, copy in copies.items() if copy is not Copy.UNKNOWN or host not in excluded}
        found = locate(name, binding, asked, used, ctx.fleet.limits.abandon)
        if found is None and not binding:
            fitting = [host.name for host in outside if host.fits(group.consumers)]
            found = locate_outside(name, find_copies(ctx, fitting, [name])[name], ctx.fleet.limits.abandon)
        if isinstance(found, Doubt):
            doubts[name] = found
            continue
        if found is None and binding:
            found = binding.host
            ctx.run.progress(f"{found}: {group.describe([name])} starts empty (limits.abandon)")
            Volume(ctx, found, name).clear()
        if found and (node := seen.node_of(found)):
            stale = {host for host, copy in copies.items() if copy in (Copy.DATA, Copy.STALE)}
            stale.update(binding.stale if binding else ())
            record.write({name: Binding(found, node.id, tuple(sorted(stale - {found})))})
            ctx.run.progress(f"{found}: {group.describe([name])} is bound to this host")
    return doubts


def _constrain(record: Record, seen: Seen) -> None:
    """Bind each service to those of its volumes that are on its host. The next deployment gathers the others."""
    abandon = record.ctx.fleet.limits.abandon
    for consumer in seen.own:
        hosts = seen.running_on(consumer.name)
        volumes = [
            name
            for name in consumer.volumes
            if not consumer.obstacle and name in seen.bindings and consumer.name not in seen.bound_to([name])
            if all(host == seen.bindings[name].host or is_abandoned(abandon, host, [name]) for host in hosts)
        ]
        if volumes:
            record.constrain(consumer.name, volumes=volumes)
