"""Placing of a group of volumes on one host that fits, or the refusal to lose them."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from metalswarm.actions import Action, Verb
from metalswarm.context import Context
from metalswarm.volumes.copies import Volume, find_copies, off_limits
from metalswarm.volumes.hosts import is_busy, list_hosts
from metalswarm.volumes.move import await_running, find_obstacle, move
from metalswarm.volumes.observe import Seen
from metalswarm.volumes.plan import choose_hosts, is_abandoned, refusal
from metalswarm.volumes.record import Record
from metalswarm.volumes.spec import Binding, Copy, Group, Host
from metalswarm.wait import Pending

__all__ = ["check_group", "place_group", "place_new"]

_NOWHERE = (
    "no other active host meets the placement and has room for the services",
    "add such a host to the cluster, or undo the change",
)


def _by_host(seen: Seen, group: Group) -> dict[str, list[str]]:
    found: dict[str, list[str]] = {}
    for name in group.volumes:
        if name in seen.bindings:
            found.setdefault(seen.bindings[name].host, []).append(name)
    return found


def _refuse(ctx: Context, group: Group, volumes: Sequence[str], host: str, why: str, cure: str) -> None:
    """Raise the refusal, unless the settings give up the volumes."""
    if not is_abandoned(ctx.fleet.limits.abandon, host, volumes):
        raise refusal(group, volumes, host, why, cure, ctx.fleet.limits.abandon)


def _readable(ctx: Context, seen: Seen, group: Group, volumes: Sequence[str], host: str) -> list[str]:
    """Return the volumes that can be copied from a host. The others were never created, or are given up.

    :raises PlanRefused: the host is dead, or has lost a volume.
    """
    copies = {name: found[host] for name, found in find_copies(ctx, [host], volumes).items()}
    if Copy.UNKNOWN in copies.values():
        why = f"the host is {off_limits(ctx, host) or 'unreachable, or its Docker Engine is down'}"
        _refuse(ctx, group, volumes, host, why, f"bring {host} back for one update, in the inventory and in service")
    nodes = {node.id for node in seen.nodes}
    gone = [name for name in volumes if copies[name] is Copy.ABSENT and seen.bindings[name].node not in nodes]
    gone += [name for name in volumes if copies[name] is Copy.STALE]
    _refuse(ctx, group, gone, host, "the data is no longer there", f"restore it on {host} from a backup")
    return [name for name in volumes if copies[name] in (Copy.DATA, Copy.EMPTY)]


def check_group(record: Record, seen: Seen, group: Group) -> None:
    """Refuse an update that would strand volumes, before it changes any host.

    :raises PlanRefused: they must leave a host, and cannot.
    """
    ctx = record.ctx
    # The update may remove services, so reservations are compared right before the move.
    hosts = [replace(host, tasks=()) for host in list_hosts(ctx, record.cluster, seen)]
    staying = {host.name for host in hosts if host.keeps and not host.erased}
    for source, volumes in _by_host(seen, group).items():
        targets = choose_hosts(group, seen.bindings, hosts, leaving="" if source in staying else source)
        if source not in staying or not targets:
            readable = _readable(ctx, seen, group, volumes, source)
            if not targets:
                _refuse(ctx, group, readable, source, *_NOWHERE)


def place_group(record: Record, group: Group, *, leaving: str = "") -> Pending | None:
    """Move the existing volumes of a group to one host that fits, unless they are on one.

    :param leaving: host that must not keep them.
    :returns: Pending if this update has to finish a host first.
    :raises PlanRefused: they cannot move, and the settings do not give them up.
    """
    ctx, seen = record.ctx, record.look()
    sources = _by_host(seen, group)
    targets = choose_hosts(group, seen.bindings, list_hosts(ctx, record.cluster, seen), leaving=leaving)
    if not sources or (targets and sources.keys() == {targets[0].name}):
        return None
    if busy := [host for host in sources if is_busy(ctx, host)]:
        return Pending(f"{group.describe()}: {', '.join(busy)} is being changed")
    readable = {host: _readable(ctx, seen, group, volumes, host) for host, volumes in sources.items()}
    obstacles = []
    for target in targets:
        if not target.takes:
            return Pending(f"{group.describe()}: {target.name} is not ready yet")
        moves = {host: volumes for host, volumes in readable.items() if volumes and host != target.name}
        found = (find_obstacle(ctx, seen, volumes, host, target.name) for host, volumes in moves.items())
        if obstacle := next(filter(None, found), ""):
            obstacles.append(obstacle)
            continue
        assert target.node is not None
        for volumes in moves.values():
            move(record, record.look(), group, volumes, target.node)
        _start_empty(record, group, target)
        return None
    reason = ("; ".join(dict.fromkeys(obstacles)), "correct that, or undo the change") if obstacles else _NOWHERE
    for host, volumes in readable.items():
        _refuse(ctx, group, volumes, host, *reason)
    # Without a target, the bindings stay. So the data is found again if the host keeps it after all.
    if targets:
        _start_empty(record, group, targets[0])
    return None


def _start_empty(record: Record, group: Group, target: Host) -> None:
    """Bind the volumes that are still on other hosts to the target, without their data."""
    assert target.node is not None
    for name, binding in record.look().bindings.items():
        if name in group.volumes and binding.host != target.name:
            record.ctx.run.progress(f"{target.name}: {group.describe([name])} starts empty")
            record.ctx.run.record(Action(Verb.GIVE_UP_VOLUME, record.cluster, name))
            Volume(record.ctx, target.name, name).clear()
            record.write({name: Binding(target.name, target.node.id, binding.stale_beside(target.name))})
            record.label()
            await_running(record, record.look().bound_to([name]), target.name)


def place_new(record: Record, groups: Sequence[Group]) -> None:
    """Choose hosts for the volumes that do not exist yet. Without one that fits, their services stay pending."""
    ctx, seen = record.ctx, record.look()
    hosts, bindings = {host.name: host for host in list_hosts(ctx, record.cluster, seen)}, dict(seen.bindings)
    for group in groups:
        new = [name for name in group.volumes if name not in bindings]
        host = next(iter(choose_hosts(group, bindings, hosts.values())), None)
        if not (new and host and host.node):
            continue
        for name in new:
            if not off_limits(ctx, host.name):
                Volume(ctx, host.name, name).clear()
            bindings[name] = Binding(host.name, host.node.id)
        record.write({name: bindings[name] for name in new})
        record.label()
        hosts[host.name] = replace(host, tasks=(*host.tasks, *group.consumers))
        ctx.run.progress(f"{host.name}: {group.describe(new)} is bound to this host")
