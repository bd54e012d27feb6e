"""Placing of a group of volumes on one host that fits, or the refusal to lose them."""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, replace

from metalswarm.compose.services.volumes import is_pin
from metalswarm.context import Context
from metalswarm.errors import PlanRefused
from metalswarm.machine.fencing import refuse_running
from metalswarm.model.volume import Binding
from metalswarm.swarm.image_supply.prefetch import image_before_move
from metalswarm.volumes.backups.restorable import find_backups
from metalswarm.volumes.decisions.doubts import Doubt, give_up, is_abandoned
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

_NOWHERE = (
    "no other active host meets the placement and has room for the services",
    "add such a host to the cluster, or undo the change",
)


def _by_host(seen: SwarmVolumes, group: Group) -> dict[str, list[str]]:
    found: dict[str, list[str]] = {}
    for name in group.volumes:
        if name in seen.bindings:
            found.setdefault(seen.bindings[name].host, []).append(name)
    return found


def _cannot_move(
    ctx: Context, census: Census, group: Group, volumes: Sequence[str], host: str, why: str, cure: str
) -> list[Doubt]:
    """Return the doubt about those of the volumes that the settings do not give up."""
    kept = [name for name in volumes if not is_abandoned(ctx.fleet.limits.abandon, host, [name])]
    older = [] if host in census.stocks else [one for name in kept for one in older_copies(census, name)]
    choices = [each for one in older for each in fall_back_choices(one.volume, [one], [host])]
    why, what = f"cannot move from {host}: {why}", group.describe(kept)
    return [Doubt(why, cure, (host,), (*choices, give_up([host], kept)), tuple(older), what=what)] if kept else []


def _restorable(ctx: Context, census: Census, volumes: Sequence[str], host: str) -> dict[str, str]:
    """Return the times in `limits.restore`, by volume. No backup replaces the data of a host that answers."""
    times = {name: ctx.fleet.limits.restore_time(host, name) for name in volumes if host in census.silent}
    return {name: time for name, time in times.items() if time}


def _unreachable(record: Record, now: Review, group: Group, volumes: Sequence[str], host: str) -> list[Doubt]:
    """Return the doubts about the volumes of a silent host, for which the settings have made no choice."""
    ctx, census = record.ctx, now.census
    undecided = {
        name: now.seen.bindings[name]
        for name in volumes
        if not (ctx.fleet.limits.restore_time(host, name) or is_abandoned(ctx.fleet.limits.abandon, host, [name]))
    }
    backups = find_backups(ctx, record.cluster, undecided)
    saved = tuple(backups.newest)
    unsaved = [name for name in undecided if name not in saved]
    why = f"the host is {census.silent[host]}"
    doubts = _cannot_move(ctx, census, group, unsaved, host, why + backups.caveat(host), _bring_back(host))
    if saved:
        cure = f"{_bring_back(host)}. To restore a backup instead, run `metalswarm heal {host}`"
        doubts = [replace(doubt, cure=cure) for doubt in doubts]
        doubts.append(Doubt(f"cannot move from {host}: {why}", cure, (host,), (), what=group.describe(saved)))
    return doubts


def _bring_back(host: str) -> str:
    return f"bring {host} back for one update, in the inventory and in service"


def _no_place_to_restore(record: Record, group: Group, source: str, hosts: Sequence[Host]) -> Doubt:
    why, cure = _NOWHERE
    others = [host for host in hosts if host.name != source]
    if edit := placement_edit(record.ctx.fleet.clusters[record.cluster], group.consumers, others):
        cure = f"{edit}; or add a host that meets it"
    return Doubt(f"cannot be restored: {why}", cure, (source,), (), what=group.describe())


def _readable(
    record: Record, now: Review, group: Group, volumes: Sequence[str], host: str
) -> tuple[list[str], list[Doubt]]:
    """Return the volumes that can be copied from a host, and the doubts about the others."""
    census, doubts = now.census, [now.doubts[name] for name in volumes if name in now.doubts]
    volumes = [name for name in volumes if name not in now.doubts]
    ctx = record.ctx
    if host in census.silent:
        return [], doubts + _unreachable(record, now, group, volumes, host)
    if not census.is_running(host):
        return [], doubts + _cannot_move(
            ctx, census, group, volumes, host, "its Docker Engine is down", _bring_back(host)
        )
    remote = [name for name in volumes if census.is_remote(name, [host])]
    pins = [name for name in volumes if is_pin(name)]
    for names, why in ((remote, "it has mount options or another driver"), (pins, "it stands for bind mounts")):
        cure = "undo the change, or copy the files to the other hosts yourself"
        doubts += _cannot_move(ctx, census, group, names, host, why, cure)
    return [name for name in volumes if name not in pins and census.usable(name, host)], doubts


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
            readable, doubts = _readable(record, now, group, volumes, source)
            if not targets and _restorable(ctx, now.census, volumes, source):
                doubts.append(_no_place_to_restore(record, group, source, hosts))
            found += doubts + ([] if targets else _cannot_move(ctx, now.census, group, readable, source, *_NOWHERE))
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
    times: dict[str, str] = {}
    for group in groups:
        for host, volumes in _by_host(now.seen, group).items():
            if (facts := record.ctx.fleet.facts(host)) and facts.given_up:
                times |= _restorable(record.ctx, now.census, volumes, host)
    if times:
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
    sources = [_read_source(record, now, group, volumes, host) for host, volumes in homes.items()]
    return _Relocation(record, seen, now.census, group, sources).to_one_of(targets)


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
class _Source:
    """A host with volumes of a group, and how they can leave it.

    :ivar movable: volumes that can be copied from it.
    :ivar restorable: time of the backup in `limits.restore`, by volume.
    :ivar doubts: about the volumes that can neither move nor be restored, and are not given up.
    """

    host: str
    movable: Sequence[str]
    restorable: Mapping[str, str]
    doubts: Sequence[Doubt]


def _read_source(record: Record, now: Review, group: Group, volumes: Sequence[str], host: str) -> _Source:
    movable, doubts = _readable(record, now, group, volumes, host)
    return _Source(host, movable, _restorable(record.ctx, now.census, volumes, host), doubts)


def _restore_times(sources: Sequence[_Source]) -> dict[str, str]:
    return {volume: time for source in sources for volume, time in source.restorable.items()}


@dataclass(frozen=True)
class _Relocation:
    """A group that needs another host. Each of its volumes is moved, restored from a backup, or given up."""

    record: Record
    seen: SwarmVolumes
    census: Census
    group: Group
    sources: Sequence[_Source]

    def to_one_of(self, targets: Sequence[Host]) -> Pending | None:
        obstacles = []
        for target in self._fall_back_hosts_first(targets):
            refuse(self._ctx, [doubt for source in self._sources_for(target) for doubt in source.doubts])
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

    def _fall_back_hosts_first(self, targets: Sequence[Host]) -> list[Host]:
        """Prefer the hosts with an older copy that `limits.fall_back` names."""
        older = (copy for volume in self.group.volumes for copy in older_copies(self.census, volume))
        chosen = {copy.host for copy in older if _is_chosen(self._ctx, copy)}
        return sorted(targets, key=lambda target: target.name not in chosen)

    def _sources_for(self, target: Host) -> list[_Source]:
        return [source for source in self.sources if source.host != target.name]

    def _obstacle(self, target: Host) -> str:
        """Return why a host cannot receive the data, or an empty string."""
        sources = self._sources_for(target)
        for source in sources:
            if not source.movable:
                continue
            if obstacle := find_obstacle(self._ctx, self.seen, self.census, source.movable, source.host, target.name):
                return obstacle
        return _restore_obstacle(self._ctx, self.census, list(_restore_times(sources)), target.name)

    def _bring_data_to(self, target: Host) -> None:
        assert target.node is not None
        sources = self._sources_for(target)
        _supply_images(self._ctx, self.seen, self.census, self.group, target)
        for source in sources:
            if source.movable:
                move(self.record, self.census, self.group, source.movable, target.node)
        if times := _restore_times(sources):
            restore_lost(self.record, self.group, times, target.node)
        _give_up_rest(self.record, self.census, self.group, target)

    def _refuse_unless_given_up(self, obstacles: Sequence[str]) -> None:
        """Refuse to go on when no host can receive the data, unless the settings give up all of it."""
        why, cure = _NOWHERE
        if obstacles:
            why, cure = "; ".join(dict.fromkeys(obstacles)), "correct that, or undo the change"
        doubts: list[Doubt] = []
        for source in self.sources:
            doubts += source.doubts
            doubts += _cannot_move(self._ctx, self.census, self.group, source.movable, source.host, why, cure)
        refuse(self._ctx, doubts)
        if waiting := _restore_times(self.sources):
            raise PlanRefused(f"{self.group.describe(waiting)} cannot be restored: {why}", next_step=cure)

    def _start_without_data_on(self, target: Host) -> None:
        if self.census.is_running(target.name):
            _supply_images(self._ctx, self.seen, self.census, self.group, target)
        _give_up_rest(self.record, self.census, self.group, target)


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
