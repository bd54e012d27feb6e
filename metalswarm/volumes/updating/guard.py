"""The guards before an update, a drain, a departure and an erase. They ask the hosts and the swarm, never the state."""

from collections.abc import Collection, Iterator, Mapping
from dataclasses import replace

from metalswarm.cluster.quorum import Rule, may_restart, waives
from metalswarm.compose.services.image_volumes import services_of
from metalswarm.compose.services.volumes import Consumer
from metalswarm.context import Context
from metalswarm.errors import SILENT, ClusterError, HostError, PlanRefused
from metalswarm.machine.observe import is_off
from metalswarm.settings.access import Access
from metalswarm.settings.spec import PowerState
from metalswarm.swarm.managers import ReachableManagers, any_manager
from metalswarm.swarm.membership.erased_voters import ErasedVoters
from metalswarm.swarm.state import observe_view
from metalswarm.volumes.decisions.doubts import Doubt
from metalswarm.volumes.decisions.plan import released
from metalswarm.volumes.inspecting.review import Review, groups_of, refuse
from metalswarm.volumes.inspecting.unasked import unseen_copies
from metalswarm.volumes.records.hosts import RunNotes, list_hosts, loses_member, read_declared
from metalswarm.volumes.records.lock import lock_for_update
from metalswarm.volumes.records.observe import SwarmVolumes, observe
from metalswarm.volumes.records.record import Record
from metalswarm.volumes.records.witnesses import recall, witnesses_of
from metalswarm.volumes.spec import Group
from metalswarm.volumes.stock.census import take_census
from metalswarm.volumes.stock.census_spec import Census, Kind, Stock
from metalswarm.volumes.stock.copies import off_limits, other_owner, read_stock
from metalswarm.volumes.updating.binding import bind, volumes_lock
from metalswarm.volumes.updating.last_copies import last_copies
from metalswarm.volumes.updating.naming import find_namings, give_names
from metalswarm.volumes.updating.placing import stranded
from metalswarm.volumes.updating.renames import Renames
from metalswarm.volumes.updating.risks import Erasure, at_risk, left_behind, redefined, without_host
from metalswarm.wait import Pending, wait_until


def before_update(record: Record, now: Review, groups: Collection[Group], losing: Collection[str]) -> None:
    """Raise one error for all data that cannot move, would be forgotten, or would be left behind.

    :param losing: members that the update takes out of the swarm.
    """
    homes = recall(record.ctx, record.cluster).homes
    if now.seen.bindings or homes:  # spares other clusters the reading of the Compose files
        refuse_redefined(record, now)
    stuck = [doubt for group in groups for doubt in stranded(record, now, group)]
    stuck += _losing_their_trace(record, now)
    stuck += _missing_and_released(record, now)
    stuck += _unseen_copies(record, now, losing)
    # Hosts that are not suspected are asked when they leave.
    suspected = {host for hosts in homes.values() for host in hosts if host in losing}
    refuse(record.ctx, [*dict.fromkeys(stuck), *_left_behind(record, now, suspected, deploys=True)])


def before_departure(record: Record, now: Review, groups: Collection[Group], host: str) -> None:
    """Raise one error for all data that would stay on a host that leaves the swarm."""
    doubts = [doubt for group in groups for doubt in stranded(record, now, group, leaving=host)]
    doubts += _left_behind(record, now, [host])
    if loses_member(record.ctx, record.cluster, host):
        doubts += _unseen_copies(record, now, [host])
    refuse(record.ctx, doubts)


def refuse_redefined(record: Record, now: Review) -> None:
    """Refuse Compose files that give a volume with local data another driver or mount options."""
    if custom := read_declared(record.ctx, record.cluster).custom:
        census = now.census if now.groups else take_census(record.ctx, [node.host for node in now.seen.nodes])
        refuse(record.ctx, redefined(custom, now.seen, census))


def renamed(record: Record, now: Review, moved: Mapping[str, str]) -> list[Doubt]:
    """Return the doubts about services that would start without their data.

    :param moved: the new cluster of each Docker stack that this update moves to another one.
    """
    ctx, seen = record.ctx, now.seen
    if not (seen.bindings or any(one.other_data for one in seen.consumers)):  # spares the reading of the Compose files
        return []
    wanted, hosts = services_of(read_declared(ctx, record.cluster, seen).stacks), list_hosts(ctx, record.cluster, seen)
    return [*dict.fromkeys(Renames(seen, now.census, hosts, wanted, moved, ctx.fleet.limits.abandon).doubts())]


def _losing_their_trace(record: Record, now: Review) -> Iterator[Doubt]:
    """Yield the doubts about unbound volumes on silent hosts, if this update removes their services.

    Without a binding, the tasks of a service are the only trace of such a copy.
    """
    for name in sorted(now.doubts.keys() - now.seen.bindings.keys()):
        doubt = now.doubts[name]
        if any(host in now.census.silent for host in doubt.hosts):
            wanted = read_declared(record.ctx, record.cluster, now.seen).services
            if not any(name in service.volumes for service in wanted):
                yield doubt


def _missing_and_released(record: Record, now: Review) -> list[Doubt]:
    """Return the doubts about missing volumes whose services can no longer be bound after this update.

    Without the binding, nothing tells that the data is gone.
    """
    missing = {name for name, doubt in now.doubts.items() if doubt.missing and name in now.seen.bindings}
    if not missing:  # spares the reading of the Compose files
        return []
    wanted = read_declared(record.ctx, record.cluster, now.seen).services
    written = {name for service in wanted for name in service.written}
    return [now.doubts[name] for name in sorted(missing & written & released(wanted))]


def _unseen_copies(record: Record, now: Review, leaving: Collection[str]) -> list[Doubt]:
    """Return the doubts about hosts that leave a restored swarm, and cannot be asked."""
    ctx, doubts = record.ctx, []
    for host in take_census(ctx, now.seen.unasked.intersection(leaving)).silent:
        if unseen := unseen_copies(
            host, now.seen, read_declared(ctx, record.cluster, now.seen).services, ctx.fleet.limits
        ):
            doubts += now.doubts_about(host) or unseen  # the former name the other copies too
    return doubts


def _left_behind(record: Record, now: Review, hosts: Collection[str], *, deploys: bool = False) -> list[Doubt]:
    """Return the volumes of leaving hosts that have lost their binding.

    :param deploys: a deployment may still bind those of the Compose files.
    """
    ctx = record.ctx
    census = now.census if now.groups else take_census(ctx, hosts)
    homes = recall(ctx, record.cluster).homes

    def doubts(settled: Collection[str]) -> list[Doubt]:
        return [doubt for host in sorted(hosts) for doubt in left_behind(host, census, homes, settled, ctx.fleet)]

    settled = {*now.seen.bindings, *(() if deploys else released(now.seen.consumers))}
    if not doubts(settled):  # spares the reading of the Compose files
        return []
    wanted = read_declared(ctx, record.cluster, now.seen).services
    coming = (*wanted, *now.seen.foreign(beside=())) if deploys else ()
    return doubts(settled | released(wanted) | {name for service in coming for name in service.written})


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
        if namings := find_namings(record, seen, host):
            give_names(record, seen, namings)
            seen = record.look()
        groups = groups_of(ctx, cluster, seen, seen.managed(None, [host]))
        # Most hosts have no such service. A census for each of them would take quadratic time.
        if any(host in seen.used_on([one.name]) for group in groups for one in group.consumers):
            refuse(ctx, roaming(bind(record, hosts=[host]), host))


def before_lasting_drain(record: Record, host: str) -> None:
    """Refuse `availability: drain` for the last host that can run a service of the Compose files."""
    ctx, seen = record.ctx, record.look()
    cluster, declared = ctx.fleet.clusters[record.cluster], read_declared(ctx, record.cluster)
    running = [service for service in declared.services if host in seen.running_on(service.name)]
    needing = sorted(without_host(running, seen, list_hosts(ctx, record.cluster, seen)) - declared.idle)
    if needing and not waives(cluster.override, Rule.NEEDED):
        names = ", ".join(needing)
        raise PlanRefused(
            f"not drained, because services of {cluster.name} can run on no other active node: {names}",
            host=host,
            next_step=f"correct `placement` of {names} so that another host can run it; "
            f"or set `clusters.{cluster.name}.override: [needed]` in the stack file, which stops {names}",
        )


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


def before_erase(ctx: Context, host: str, access: Access | None) -> None:
    """Refuse to install a host that has data which no other host has.

    :param access: None if the host is off or silent. Then only the swarms can be asked.
    :raises PlanRefused: `limits.abandon` does not name that data.
    """
    notes = ctx.shared(RunNotes)
    if former := notes.replicated.get(host):
        stock = _ask_host(ctx, host, access) if access else None
        refuse(ctx, last_copies(ctx, host, stock, {former: _await_answer(ctx, former)}))
    if host in notes.cleared:
        return
    swarms = _close_node(ctx, host)
    for cluster, (_, seen) in swarms.items():
        recall(ctx, cluster, witnesses_of(seen))
    refuse(ctx, erased_data(ctx, host, access, _answers(ctx, swarms)))
    for cluster, (swarm, seen) in swarms.items():
        if seen.node_of(host):  # it has not left, so Swarm will start its tasks elsewhere
            record = Record(ctx, cluster, swarm)
            _await_spare_vote(record, host)
            ctx.shared(ErasedVoters).admit(ctx.fleet.clusters[cluster], record.ask(observe_view), host)
            before_drain(ctx, cluster, host, swarm)


def _await_answer(ctx: Context, cluster: str) -> SwarmVolumes | None:
    """Ask a swarm that has answered in this update, which may have caused an election. None if it stays silent."""
    try:
        with any_manager(ctx, cluster)() as manager:
            return observe(manager, ctx.fleet, cluster)
    except ClusterError:
        return None


def _await_spare_vote(record: Record, host: str) -> None:
    """Wait until the other managers have a majority without a host. The same update may be starting them."""
    ctx = record.ctx

    def probe() -> bool | Pending:
        view = record.ask(observe_view)
        if all(may_restart(view.managers, view.reachable, node.id) for node in view.incarnations_of(host)):
            return True
        silent = sorted(node.name for node in view.nodes if node.voter and not node.reachable)
        return Pending(f"unreachable managers: {', '.join(silent)}")

    if not waives(ctx.fleet.clusters[record.cluster].override, Rule.QUORUM):
        wait_until(
            f"the other managers have a majority, so that {host} can be erased",
            probe,
            deadline=ctx.run.deadline(ctx.fleet.deadlines.swarm),
            next_step=f"undo the edit that reinstalls {host}, and run `pulumi up`. Repeat it when all managers answer",
            host=host,
        )


def erased_data(
    ctx: Context, host: str, access: Access | None, answers: Mapping[str, SwarmVolumes | None], *, leaving: bool = False
) -> list[Doubt]:
    """Return the data that an installation of a host would destroy.

    :param answers: by cluster; None if no manager answers.
    :param leaving: the host is about to leave its swarm, and the preview has named the data that does not move.
    """
    swarms = [seen for seen in answers.values() if seen]
    if access and (stock := _ask_host(ctx, host, access)):
        census = _with_other_ends_of_moves(ctx, host, stock)
        wanted = _wanted(ctx) if stock.copies else []
        doubts = at_risk(Erasure(host, census, swarms, wanted, leaving), ctx.fleet)
        doubts += last_copies(ctx, host, stock, answers)
        if doubts and (owner := other_owner(ctx, access, stock)):
            why = f"belongs to the stack {owner}, which has left it on {host}. An installation would erase it"
            cure = f"save the data if {owner} needs it. To delete it for good, run `metalswarm volume purge {host}`"
            return [replace(doubt, why=why, cure=cure) for doubt in doubts]
        return doubts
    recalled = () if leaving else _last_seen_on(ctx, host)
    doubts = at_risk(Erasure(host, Census(), swarms, leaving=leaving, recalled=recalled), ctx.fleet)
    for swarm in swarms:
        if host in swarm.unasked:
            doubts += unseen_copies(host, swarm, _wanted(ctx) or (), ctx.fleet.limits)
    return doubts + last_copies(ctx, host, None, answers)


def _answers(ctx: Context, swarms: Mapping[str, tuple[str | None, SwarmVolumes]]) -> dict[str, SwarmVolumes | None]:
    return {cluster: swarms[cluster][1] if cluster in swarms else None for cluster in ctx.fleet.clusters}


def _ask_host(ctx: Context, host: str, access: Access) -> Stock | None:
    """Return the volumes of a host. None if it is off, silent or off limits, or another system has its address."""
    if off_limits(ctx, host):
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


def _wanted(ctx: Context) -> list[Consumer] | None:
    """Return the services of all Compose files; None if only a manager can read them, and none answers."""
    try:
        return [one for cluster in ctx.fleet.clusters for one in read_declared(ctx, cluster).services]
    except ClusterError:
        return None


def _close_node(ctx: Context, host: str) -> dict[str, tuple[str | None, SwarmVolumes]]:
    """Let no volume move to the present node of a host, and return the ID and answers of each cluster's swarm.

    After a lost state, the node has not left, and Swarm lists it as ready while its disks are erased. A silent swarm is
    not asked again for other hosts of this run.
    """
    notes, found = ctx.shared(RunNotes), dict[str, tuple[str | None, SwarmVolumes]]()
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
                    seen = observe(answer[0], ctx.fleet, name)
                    notes.vacated.update(node.id for node in seen.nodes if node.host == host)
                    found[name] = answer[1].swarm, seen
                else:
                    notes.silent.add(name)
    return found
