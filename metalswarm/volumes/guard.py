"""The guard before each drain, departure and erase of a host. It asks the host and the live swarm, never the state."""

from __future__ import annotations

from collections.abc import Collection
from pathlib import Path

from metalswarm.compose.volumes import Consumer
from metalswarm.context import Context
from metalswarm.errors import SILENT, ClusterError, HostError
from metalswarm.machine.observe import is_off
from metalswarm.settings.access import Access
from metalswarm.settings.spec import PowerState
from metalswarm.swarm.managers import ReachableManagers
from metalswarm.volumes.binding import bind, volumes_lock
from metalswarm.volumes.census import take_census
from metalswarm.volumes.census_spec import Census, Kind, Stock
from metalswarm.volumes.copies import off_limits, read_stock
from metalswarm.volumes.doubts import Doubt
from metalswarm.volumes.hosts import RunNotes, wanted_services
from metalswarm.volumes.lock import lock_for_update
from metalswarm.volumes.observe import Seen, observe
from metalswarm.volumes.record import Record
from metalswarm.volumes.review import Review, groups_of, refuse
from metalswarm.volumes.risks import Erasure, at_risk
from metalswarm.volumes.unasked import unseen_copies
from metalswarm.volumes.witnesses import recall, witnesses_of

__all__ = ["before_drain", "before_erase", "erased_data", "roaming"]


def before_drain(ctx: Context, cluster: str, host: str, swarm: str | None) -> None:
    """Make the services with data on a host wait for it, whoever has deployed them. Waits for a move in progress.

    :param swarm: ID of the host's swarm.
    :raises PlanRefused: such a service cannot be bound, because its volume has several copies.
    """
    if cluster not in ctx.fleet.clusters:
        return
    with volumes_lock(ctx, cluster, host):
        record = Record(ctx, cluster, swarm, (host,))
        lock_for_update(record)
        seen = record.look()
        groups = groups_of(ctx, cluster, seen, seen.managed(None, [host]))
        # Most hosts have no such service. A census for each of them would take quadratic time.
        if any(host in seen.used_on([one.name]) for group in groups for one in group.consumers):
            refuse(ctx, roaming(bind(record, hosts=[host]), host))


def roaming(now: Review, host: str) -> list[Doubt]:
    """Return the doubts that keep services on a host from being bound. A drain would start those elsewhere."""
    seen, doubts = now.seen, []
    for group in now.groups:
        for name in group.volumes:
            free = {one for one in seen.unconstrained(group, name) if host in seen.running_on(one)}
            if free and name in now.doubts:
                doubts.append(now.doubts[name])
            elif free & seen.writers_of(name) and name not in seen.bindings:
                why = f"cannot be bound, because the Docker Engine of {host} does not answer"
                cure = "run `pulumi up --refresh`, which starts it"
                doubts.append(Doubt(why, cure, (host,), (), what=group.describe([name])))
    return doubts


def before_erase(ctx: Context, host: str, access: Access | None, root: Path) -> None:
    """Refuse to install a host that has data which no other host has.

    :param access: None if the host is off or silent. Then only the swarms can be asked.
    :param root: the project's folder.
    :raises PlanRefused: `limits.abandon` does not name that data.
    """
    if host in ctx.shared(RunNotes).cleared:
        return
    swarms = _swarms(ctx)
    for cluster, (_, seen) in swarms.items():
        recall(ctx, cluster, witnesses_of(seen))
    refuse(ctx, erased_data(ctx, host, access, root, [seen for _, seen in swarms.values()]))
    for cluster, (swarm, seen) in swarms.items():
        if seen.node_of(host):  # it has not left, so Swarm will start its tasks elsewhere
            before_drain(ctx, cluster, host, swarm)


def erased_data(
    ctx: Context, host: str, access: Access | None, root: Path, swarms: Collection[Seen], *, leaving: bool = False
) -> list[Doubt]:
    """Return the data that an installation of a host would destroy.

    :param swarms: those of the settings that answer.
    :param leaving: the host is about to leave its swarm, and the preview has named the data that does not move.
    """
    if stock := _ask_host(ctx, host, access):
        census = _with_other_ends_of_moves(ctx, host, stock)
        wanted = _wanted(ctx, root) if stock.copies else []
        return at_risk(Erasure(host, census, swarms, wanted, leaving), ctx.fleet)
    recalled = () if leaving else _last_seen_on(ctx, host)
    doubts = at_risk(Erasure(host, Census(), swarms, leaving=leaving, recalled=recalled), ctx.fleet)
    for swarm in swarms:
        if host in swarm.unasked:
            doubts += unseen_copies(host, swarm, _wanted(ctx, root) or (), ctx.fleet.limits)
    return doubts


def _ask_host(ctx: Context, host: str, access: Access | None) -> Stock | None:
    """Return the volumes of a host. None if it is off, silent or off limits, or another system has its address."""
    if access is None or off_limits(ctx, host):
        return None
    try:
        return read_stock(ctx, access)
    except HostError as error:
        if error.fault in SILENT:
            return None
        fenced = ctx.fencing.known(host)
        if fenced and fenced.other_system:
            return None
        raise


def _with_other_ends_of_moves(ctx: Context, host: str, stock: Stock) -> Census:
    """Return the census of a host. If a move has left a copy there, add the hosts that may prove it outdated."""
    if not any(copy.kind in (Kind.STALE, Kind.INCOMING) for copy in stock.copies):
        return Census({host: stock})
    members = {name for name, spec in ctx.fleet.hosts.items() if spec.cluster and spec.power is PowerState.ON}
    return Census({**take_census(ctx, members - {host}).stocks, host: stock})


def _last_seen_on(ctx: Context, host: str) -> set[str]:
    return {
        volume
        for cluster in ctx.fleet.clusters
        for volume, homes in recall(ctx, cluster).homes.items()
        if host in homes
    }


def _wanted(ctx: Context, root: Path) -> list[Consumer] | None:
    """Return the services of all Compose files; None if only a manager can read them, and none answers."""
    try:
        return [one for cluster in ctx.fleet.clusters for one in wanted_services(ctx, cluster, root)]
    except ClusterError:
        return None


def _swarms(ctx: Context) -> dict[str, tuple[str | None, Seen]]:
    """Return ID and answers of each cluster's swarm. A silent one is not asked again for other hosts of this run."""
    notes, found = ctx.shared(RunNotes), dict[str, tuple[str | None, Seen]]()
    for name, cluster in ctx.fleet.clusters.items():
        if name in notes.silent:
            continue
        with volumes_lock(ctx, name):  # another host may be asking now
            if name in notes.silent:
                continue
            managers = (ctx.fleet.hosts[one] for one in cluster.managers)
            running = tuple(one.name for one in managers if not (one.hold or (one.bmc and is_off(ctx, one.bmc))))
            with ReachableManagers(ctx, "", peers=running).open(None) as answer:
                if answer:
                    found[name] = answer[1].swarm, observe(answer[0], ctx.fleet, name)
                else:
                    notes.silent.add(name)
    return found
