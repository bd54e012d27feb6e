"""Placing of a group of volumes on one host that fits, or the refusal to lose them."""

from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass, replace
from itertools import chain

from metalswarm.context import Context
from metalswarm.errors import PlanRefused
from metalswarm.grouping import grouped
from metalswarm.machine.fencing import refuse_running
from metalswarm.model.volume import Binding
from metalswarm.swarm.image_supply.prefetch import image_before_move
from metalswarm.volumes.backups.restorable import find_backups
from metalswarm.volumes.decisions.departure import Departure, Fate, Obstacle, Source, plan_departure
from metalswarm.volumes.decisions.doubts import Doubt, give_up
from metalswarm.volumes.decisions.locate import fall_back_choices, older_copies
from metalswarm.volumes.decisions.pinning import placement_edit
from metalswarm.volumes.decisions.plan import choose_hosts
from metalswarm.volumes.inspecting.review import Review, refuse
from metalswarm.volumes.move import await_running, find_obstacle, move
from metalswarm.volumes.records.hosts import is_busy, list_hosts, loses_member, read_declared
from metalswarm.volumes.records.observe import SwarmVolumes
from metalswarm.volumes.records.record import Record
from metalswarm.volumes.restoring.takeover import prepare_restore, restore_lost
from metalswarm.volumes.spec import Group, Host
from metalswarm.volumes.stock.census import take_census
from metalswarm.volumes.stock.census_spec import UNREACHABLE, Census, Copy
from metalswarm.volumes.stock.copies import Volume
from metalswarm.volumes.updating.binding import restart, start_copy
from metalswarm.wait import Pending

_NOWHERE = Obstacle(
    "no other active host meets the placement and has room for the services",
    "add such a host to the cluster, or undo the change",
)


def _by_host(seen: SwarmVolumes, group: Group) -> dict[str, list[str]]:
    return grouped((seen.bindings[name].host, name) for name in group.volumes if name in seen.bindings)


def _departure(ctx: Context, now: Review, volumes: Sequence[str], host: str, no_place: Obstacle | None) -> Departure:
    census = now.census
    source = Source(
        host,
        silence=census.silent.get(host, ""),
        hindrance="" if census.is_running(host) else "its Docker Engine is down",
        remote=[name for name in volumes if census.is_remote(name, [host])],
        absent=[name for name in volumes if not census.usable(name, host)],
        doubted=[name for name in volumes if name in now.doubts],
    )
    return plan_departure(source, volumes, ctx.fleet.limits, no_place)


def _doubts(record: Record, now: Review, group: Group, departure: Departure) -> list[Doubt]:
    """Return the doubts about the volumes that can neither move nor be restored, and are not given up."""
    doubts = [now.doubts[name] for name in departure.source.doubted]
    for obstacle, volumes in departure.by_obstacle(Fate.REFUSED).items():
        if departure.source.silence:
            doubts += _unreachable(record, now, group, volumes, departure.host, obstacle)
        else:
            doubts.append(_cannot_move(now.census, group, volumes, departure.host, obstacle))
    return doubts


def _cannot_move(census: Census, group: Group, volumes: Sequence[str], host: str, obstacle: Obstacle) -> Doubt:
    older = () if host in census.stocks else tuple(copy for name in volumes for copy in older_copies(census, name))
    fall_backs = (choice for copy in older for choice in fall_back_choices(copy.volume, [copy], [host]))
    choices = (*fall_backs, give_up([host], volumes))
    return Doubt(obstacle.describe(host), obstacle.cure, (host,), choices, older, what=group.describe(volumes))


def _unreachable(
    record: Record, now: Review, group: Group, volumes: Sequence[str], host: str, obstacle: Obstacle
) -> Iterator[Doubt]:
    """Yield the doubts about the volumes of a silent host. No doubt offers to give up a volume that has a backup."""
    backups = find_backups(record.ctx, record.cluster, {name: now.seen.bindings[name] for name in volumes})
    cure = obstacle.cure
    if saved := tuple(backups.newest):
        cure += f". To restore a backup instead, run `metalswarm heal {host}`"
    if unsaved := [name for name in volumes if name not in saved]:
        yield _cannot_move(now.census, group, unsaved, host, Obstacle(obstacle.why + backups.caveat(host), cure))
    if saved:
        yield Doubt(obstacle.describe(host), cure, (host,), (), what=group.describe(saved))


def _no_place_to_restore(record: Record, group: Group, source: str, hosts: Sequence[Host]) -> Doubt:
    cure, others = _NOWHERE.cure, [host for host in hosts if host.name != source]
    if edit := placement_edit(record.ctx.fleet.clusters[record.cluster], group.consumers, others):
        cure = f"{edit}; or add a host that meets it"
    return Doubt(f"cannot be restored: {_NOWHERE.why}", cure, (source,), (), what=group.describe())


def _restore_times(ctx: Context, departures: Sequence[Departure]) -> dict[str, str]:
    """Return the times in `limits.restore`, by volume."""
    return {
        name: ctx.fleet.limits.restore_time(departure.host, name)
        for departure in departures
        for name in departure.volumes(Fate.RESTORED)
    }


def stranded(record: Record, now: Review, group: Group, *, leaving: str = "") -> list[Doubt]:
    """Return the volumes that must leave their host in this update, and cannot. Nothing is changed.

    :param leaving: host that must not keep them, whatever the settings say.
    """
    ctx, seen, found = record.ctx, now.seen, []
    # The update may remove services, so reservations are compared right before the move.
    hosts = [replace(host, tasks=()) for host in list_hosts(ctx, record.cluster, seen)]
    staying = {host.name for host in hosts if host.keeps and not host.erased} - {leaving}
    for source, volumes in _by_host(seen, group).items():
        targets = choose_hosts(group, seen.bindings, hosts, leaving="" if source in staying else source)
        if source not in staying or not targets:
            departure = _departure(ctx, now, volumes, source, None if targets else _NOWHERE)
            found += _doubts(record, now, group, departure)
            if departure.volumes(Fate.NOT_RESTORED):
                found.append(_no_place_to_restore(record, group, source, hosts))
    return found


def misplaced(record: Record, now: Review, *, changing: str = "") -> set[str]:
    """Return the volumes whose services are down because their host does not fit, although another host does.

    `limits.fall_back` leads to this, because it names a host for its copy.

    :param changing: the caller's host. Volumes that wait for it are left out, so that it does not wait for itself.
    """
    seen, found = now.seen, set[str]()
    for group in now.groups:
        homes, services = _by_host(seen, group), [seen.by_name[one] for one in seen.bound_to(group.volumes)]
        node = seen.node_of(next(iter(homes))) if len(homes) == 1 else None
        if node and now.census.is_running(node.host) and any(one.replicas and not one.fits(node) for one in services):
            targets = choose_hosts(group, seen.bindings, list_hosts(record.ctx, record.cluster, seen))
            if targets and targets[0].name != node.host and (targets[0].takes or targets[0].name != changing):
                found.update(homes[node.host])
    return found


def prepare_restores(record: Record, now: Review, groups: Sequence[Group]) -> None:
    """Fence the evicted hosts whose volumes this update restores, or refuse it before it changes their cluster."""
    departures = [
        _departure(record.ctx, now, volumes, host, None)
        for group in groups
        for host, volumes in _by_host(now.seen, group).items()
        if (facts := record.ctx.fleet.facts(host)) and facts.given_up
    ]
    if times := _restore_times(record.ctx, departures):
        prepare_restore(record, times)


def place_groups(record: Record, now: Review, groups: Sequence[Group], *, leaving: str = "") -> Pending | None:
    """Move the existing volumes of each group to one host that fits, unless they are on one.

    :param leaving: host that must not keep them.
    :returns: Pending if this update has to finish a host first.
    :raises PlanRefused: they cannot move, and the settings do not give them up.
    :raises ImageMissing: the new host cannot get the image of a service, which keeps running.
    """
    seen = None
    for group in groups:
        seen = seen or record.look()
        homes = _by_host(seen, group)
        targets = choose_hosts(group, seen.bindings, list_hosts(record.ctx, record.cluster, seen), leaving=leaving)
        is_in_place = bool(targets) and homes.keys() == {targets[0].name}
        if not homes or is_in_place:
            continue
        if pending := _relocate(record, now, seen, group, targets):
            return pending
        seen = None  # the move has changed the bindings and the room on the hosts
    return None


def _relocate(record: Record, now: Review, seen: SwarmVolumes, group: Group, targets: Sequence[Host]) -> Pending | None:
    homes = _by_host(seen, group)
    if reason := _reason_to_wait(record.ctx, now.census, homes, targets):
        return Pending(f"{group.describe()}: {reason}")
    return _Relocation(record, now, seen, group).to_one_of(targets)


def _reason_to_wait(ctx: Context, census: Census, homes: Collection[str], targets: Sequence[Host]) -> str:
    """Return why the census of these hosts may be out of date, or an empty string."""
    if busy := [host for host in homes if is_busy(ctx, host)]:
        return f"{', '.join(busy)} is being changed"
    ready = [target.name for target in targets if target.takes]
    second_look = take_census(ctx, [host for host in (*homes, *ready) if not census.is_running(host)])
    if back := [host for host, stock in second_look.stocks.items() if stock.running]:
        return f"{', '.join(back)} has just come back"
    return ""


@dataclass(frozen=True)
class _Relocation:
    """A group that needs another host. Each of its volumes is moved, restored from a backup, or given up."""

    record: Record
    now: Review
    seen: SwarmVolumes
    group: Group

    def to_one_of(self, targets: Sequence[Host]) -> Pending | None:
        obstacles = []
        for target in self._fall_back_hosts_first(targets):
            self._refuse(self._departures(to=target.name))
            if not target.takes:
                return Pending(f"{self.group.describe()}: {target.name} is not ready yet")
            obstacle = self._obstacle(target)
            if not obstacle:
                self._bring_data_to(target)
                return None
            obstacles.append(obstacle)
        self._refuse_unless_given_up(obstacles)
        # Without a target, the bindings stay. So the data is found again if the host keeps it after all.
        if targets:
            self._start_without_data_on(targets[0])
        return None

    @property
    def _ctx(self) -> Context:
        return self.record.ctx

    @property
    def _census(self) -> Census:
        return self.now.census

    def _fall_back_hosts_first(self, targets: Sequence[Host]) -> list[Host]:
        """Prefer the hosts with an older copy that `limits.fall_back` names."""
        older = (copy for volume in self.group.volumes for copy in older_copies(self._census, volume))
        chosen = {copy.host for copy in older if _is_chosen(self._ctx, copy)}
        return sorted(targets, key=lambda target: target.name not in chosen)

    def _departures(self, *, to: str = "", no_place: Obstacle | None = None) -> list[Departure]:
        homes = _by_host(self.seen, self.group).items()
        return [_departure(self._ctx, self.now, volumes, host, no_place) for host, volumes in homes if host != to]

    def _refuse(self, departures: Sequence[Departure]) -> None:
        doubts = (_doubts(self.record, self.now, self.group, departure) for departure in departures)
        refuse(self._ctx, [*chain.from_iterable(doubts)])

    def _obstacle(self, target: Host) -> str:
        """Return why a host cannot receive the data, or an empty string."""
        departures = self._departures(to=target.name)
        for departure in departures:
            if not (moved := departure.volumes(Fate.MOVED)):
                continue
            if obstacle := find_obstacle(self._ctx, self.seen, self._census, moved, departure.host, target.name):
                return obstacle
        return _restore_obstacle(self._ctx, self._census, list(_restore_times(self._ctx, departures)), target.name)

    def _bring_data_to(self, target: Host) -> None:
        assert target.node is not None
        departures = self._departures(to=target.name)
        _supply_images(self._ctx, self.seen, self._census, self.group, target)
        for departure in departures:
            if moved := departure.volumes(Fate.MOVED):
                move(self.record, self._census, self.group, moved, target.node)
        if times := _restore_times(self._ctx, departures):
            restore_lost(self.record, self.group, times, target.node)
        _give_up_rest(self.record, self._census, self.group, target)

    def _refuse_unless_given_up(self, obstacles: Sequence[str]) -> None:
        """Refuse to go on when no host can receive the data, unless the settings give up all of it."""
        no_place = _NOWHERE
        if obstacles:
            no_place = Obstacle("; ".join(dict.fromkeys(obstacles)), "correct that, or undo the change")
        departures = self._departures(no_place=no_place)
        self._refuse(departures)
        if waiting := [name for departure in departures for name in departure.volumes(Fate.NOT_RESTORED)]:
            what = f"{self.group.describe(waiting)} cannot be restored: {no_place.why}"
            raise PlanRefused(what, next_step=no_place.cure)

    def _start_without_data_on(self, target: Host) -> None:
        if self._census.is_running(target.name):
            _supply_images(self._ctx, self.seen, self._census, self.group, target)
        _give_up_rest(self.record, self._census, self.group, target)


def _supply_images(ctx: Context, seen: SwarmVolumes, census: Census, group: Group, target: Host) -> None:
    assert target.node is not None
    for host, volumes in _by_host(seen, group).items():
        if host != target.name and census.is_running(host) and (node := seen.node_of(host)):
            for name in seen.bound_to(volumes):
                image_before_move(ctx, seen.by_name[name], node, target.node, runs=host in seen.running_on(name))


def _restore_obstacle(ctx: Context, census: Census, volumes: Sequence[str], target: str) -> str:
    for name in volumes:
        if not census.is_running(target):
            return f"{target} does not answer"
        if census.is_remote(name, [target]) or Volume(ctx, target, name).writers():
            return f"{target} uses another volume {name}"
    return ""


def _is_chosen(ctx: Context, older: Copy) -> bool:
    return f"{older.host}/{older.volume}" in ctx.fleet.limits.fall_back


def _give_up_rest(record: Record, census: Census, group: Group, target: Host) -> None:
    """Bind the volumes that are still on other hosts to the target, without their data.

    :raises PlanRefused: the older copy to continue with is on another host.
    """
    assert target.node is not None
    for name, binding in record.look().bindings.items():
        if name in group.volumes and binding.host != target.name:
            chosen = [one for one in older_copies(census, name) if _is_chosen(record.ctx, one)]
            older = next((one for one in chosen if one.host == target.name), None)
            if older is None and (
                entries := [one for one in record.ctx.fleet.limits.fall_back if one.endswith(f"/{name}")]
            ):
                raise PlanRefused(
                    f"{group.describe([name])} cannot continue with an older copy on {entries[0].partition('/')[0]}: "
                    "that host has none, does not answer, or does not fit the services",
                    next_step=f"correct that; or remove `{entries[0]}` from `limits.fall_back` in the stack file, so "
                    "that the volume starts empty",
                )
            refuse_running(record.ctx, binding.host, cut_off=_may_be_cut_off(record, census, binding.host))
            given_up = (*binding.abandoned, binding.host)
            restart(record, census, group, name, target.name, target.node.id, older, given_up)
            await_running(record, record.look().bound_to([name]), target.name)


def _may_be_cut_off(record: Record, census: Census, host: str) -> bool:
    """Return True for an unreachable host that stays in its cluster. One that leaves is fenced by its removal."""
    return not loses_member(record.ctx, record.cluster, host) and census.silent.get(host) == UNREACHABLE


def place_new(record: Record, seen: SwarmVolumes, groups: Sequence[Group]) -> None:
    """Choose hosts for the volumes that do not exist yet. Without one that fits, their services stay pending."""
    ctx = record.ctx
    hosts, bindings = {host.name: host for host in list_hosts(ctx, record.cluster, seen)}, dict(seen.bindings)
    related = read_declared(ctx, record.cluster, seen).related
    # Volumes with few possible hosts come first, so that the others of their stack can join them.
    for group in sorted(groups, key=lambda group: sum(host.fits(group.consumers) for host in hosts.values())):
        new = [name for name in group.volumes if name not in bindings]
        beside = {other for name in new for other in related.get(name, ())}
        host = next(iter(choose_hosts(group, bindings, hosts.values(), related=beside)), None)
        if not (new and host and host.node):
            continue
        census = take_census(ctx, [host.name])
        for name in new:
            copy = start_copy(ctx, group, name, host.name) if census.is_running(host.name) else ""
            bindings[name] = Binding(host.name, host.node.id, copy=copy)
        record.write({name: bindings[name] for name in new})
        record.label()
        hosts[host.name] = replace(host, tasks=(*host.tasks, *group.consumers))
        ctx.run.progress(f"{host.name}: {group.describe(new)} is bound to this host")
