"""Lines of a preview about volumes that move, services that wait for their host, and data that stays behind."""

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property

from metalswarm.actions import Action, Step, Verb, named
from metalswarm.cluster.preview import names_in_short
from metalswarm.compose.previews.changes import StacksUpdate
from metalswarm.compose.previews.recorded import recorded_service
from metalswarm.compose.services.volumes import BY_HAND, Consumer, is_disposable, is_pin, pin_of
from metalswarm.compose.syntax.constraints import facts_of
from metalswarm.model.volume import Binding
from metalswarm.settings.spec import Availability, Fleet, OnLeave
from metalswarm.stored.volume_records import Known, digest_members
from metalswarm.volumes.decisions.coverage import describe_new_pins
from metalswarm.volumes.decisions.departure import Departure, Fate, Obstacle, Source, plan_departure
from metalswarm.volumes.decisions.doubts import describe_choices, give_up, is_abandoned
from metalswarm.volumes.decisions.pinning import placement_edit
from metalswarm.volumes.decisions.plan import choose_hosts, find_groups, released, unbound_data
from metalswarm.volumes.previews.announce import consumers_of
from metalswarm.volumes.spec import Group, Host

_NOWHERE = Obstacle("no other host fits")
_REFUSED = (Fate.REFUSED, Fate.NOT_RESTORED)
_DOWN = ", with downtime during the last part of the copy"


@dataclass(frozen=True)
class VolumesUpdate:
    """The update of a cluster that exists before and after it.

    :ivar erased: hosts that are reinstalled.
    :ivar drained: hosts that are drained for a restart.
    :ivar repaired: hosts that may be drained, because the last update did not finish there.
    :ivar overdue: hosts that an earlier update has failed to remove from the cluster, or whose node it has not changed.
    :ivar killed: the last update was killed while it changed hosts.
    :ivar unrecorded: hosts that are reinstalled without leaving the swarm, because the state does not have them.
    """

    old: Fleet
    new: Fleet
    cluster: str
    stacks: StacksUpdate
    known: Known
    erased: Collection[str] = ()
    drained: Collection[str] = ()
    repaired: Collection[str] = ()
    overdue: Collection[str] = ()
    killed: bool = False
    unrecorded: Collection[str] = ()

    def lines(self) -> Iterator[Step]:
        """Describe the update. Lines say "may" if the host of a volume is not known."""
        bound = self.known.hosts if self._is_current else {}
        groups = find_groups(self._consumers, bound, self._hosts.values(), self.known.remote)
        for group in groups:
            if self._is_current:
                yield from self._certain(group, groups)
            else:
                yield from self._possible(group, self._possible_hosts(group))
        for name in sorted(released(self._consumers) & {*bound}):
            yield Step(
                f"volume {name} is no longer bound to {bound[name]}; tasks on other hosts start without its data"
            )
        yield from self._drained_before_release(bound)
        backups = self.old.clusters[self.cluster].backup.volumes
        for host in sorted(self.old.hosts.keys() & self.new.hosts.keys() & {*self.erased}):
            if self._is_installed(host):
                yield from self._erased_backups(host)
                yield from self._erased_copies(host)
        yield from self._no_longer_bound()
        yield from describe_leftovers(self.known, filter(self._keeps_its_disks, self._leaving_hosts))
        yield from self._unbound({name for group in groups for name in group.volumes})
        if wanted := self.new.clusters[self.cluster].backup.volumes:
            saved_before = consumers_of(self.stacks.last) if backups else []
            yield from map(Step, describe_new_pins(saved_before, consumers_of(self.stacks.now), wanted.excluded))
        yield from self._anonymous()

    def _anonymous(self) -> Iterator[Step]:
        """Name the anonymous volumes that the last update or refresh has seen in services of the Compose files."""
        services = {name: keys for plan in self.stacks.now.values() for name, keys in plan.get("services", {}).items()}
        for name in sorted(self.known.anonymous.keys() & services.keys()):
            paths = [path for path in self.known.anonymous[name] if not is_disposable(services[name], path)]
            if paths and not recorded_service(name, services[name]).is_job:
                yield Step(
                    f"service {name} restarts, so that its anonymous volume at {', '.join(paths)} gets a name. "
                    "If the files cannot be kept, the update refuses",
                    may=named([name], Verb.UPDATE_SERVICE, Verb.OUTAGE),
                )

    def _drained_before_release(self, bound: Mapping[str, str]) -> Iterator[Step]:
        """Name the services that are still bound during a drain, because their deployment comes later."""
        freed = released(self._consumers)
        drained = {*self.drained, *self.repaired, *self.erased} & self._hosts.keys()
        if self.killed:  # otherwise a host leaves only after the deployment
            drained.update(self._leaving_hosts)
        for service in consumers_of(self.stacks.last):
            volumes = freed.intersection(service.written)
            homes = {bound[name] for name in volumes if name in bound} or drained
            if service.is_bindable and volumes and (hosts := sorted(homes & drained)):
                text = f"may be down while the host with the data is drained ({names_in_short(hosts)})"
                yield Step(f"service {service.name} {text}", may=named([service.name], Verb.OUTAGE))

    def _erased_backups(self, host: str) -> Iterator[Step]:
        if host not in self.old.clusters[self.cluster].volume_keepers:
            return
        wanted = self.new.clusters[self.cluster].backup.volumes
        if wanted and wanted.to == (host,):
            consent = f"`limits.drop_backups: [{host}]`"
            yield Step(
                f"the volume backups on {host} WILL BE ERASED, without a copy; if it has any, this needs {consent}"
            )
        elif wanted:
            yield Step(f"the volume backups on {host} WILL BE ERASED, after they are copied to the other keepers")
        else:
            yield Step(f"the volume backups on {host} WILL BE ERASED, without a copy, because backups end")

    def _erased_copies(self, host: str) -> Iterator[Step]:
        """Name the copies that a backup has replaced. The state also knows those of another machine's restore."""
        volumes, before = {*self.known.replaced.get(host, ())}, self.old.hosts[host]
        if before.evict and before.cluster == self.cluster:
            written = (name for service in self._consumers for name in service.written)
            volumes.update(name for name in written if self.old.limits.restore_time(host, name))
        for name in sorted(volumes):
            yield Step(
                f"volume {name}: its old copy on {host} WILL BE ERASED, with the writes that the restored backup lacks"
            )

    @cached_property
    def _is_current(self) -> bool:
        """True unless another machine has moved or added volumes since this one looked."""
        deployed = consumers_of(self.stacks.last)
        before = {host.name: Host(host.name, facts=facts_of(host)) for host in self.old.members(self.cluster)}
        for group in find_groups(deployed, (), before.values(), self.known.remote):
            for host in map(self.known.hosts.get, group.volumes):
                if host is None or (host in before and not before[host].fits(group.consumers)):
                    return False
        return self.known.members in {digest_members(fleet, self.cluster) for fleet in (self.old, self.new)}

    @cached_property
    def _consumers(self) -> list[Consumer]:
        # Without the docker command, only the digests of the files are known.
        is_read = all("services" in plan for plan in self.stacks.now.values())
        own = consumers_of(self.stacks.now)
        # The others were deployed by hand, or are left from a lost state or a restored swarm.
        removed = {one.name for one in consumers_of(self.stacks.last)} - {*self.known.by_hand}
        in_files = {one.name for one in own} | removed
        return [*own, *(one for one in self.known.consumers if one.name not in in_files or not is_read)]

    @cached_property
    def _hosts(self) -> dict[str, Host]:
        return {
            host.name: Host(
                host.name,
                facts=facts_of(host),
                keeps=not host.given_up and host.availability is not Availability.DRAIN,
                takes=host.availability is Availability.ACTIVE and not host.hold,
            )
            for host in self.new.members(self.cluster)
        }

    def _is_kept(self, host: str) -> bool:
        return host in self._hosts and self._hosts[host].keeps

    def _is_installed(self, host: str) -> bool:
        return self.new.hosts[host].generation > self.old.hosts[host].generation

    def _loses(self, name: str, group: Group) -> bool:
        if (host := self._hosts.get(name)) is None:
            return self.old.facts(name) is not None  # otherwise a node that was joined by hand
        return name in self.erased or not host.keeps or not host.fits(group.consumers)

    def _may_not_fit(self, name: str, group: Group) -> bool:
        """Return True if a host gets other labels, and a service's constraints are in no file that was read."""
        old, new = self.old.hosts.get(name), self.new.hosts.get(name)
        if not (old and new) or old.labels == new.labels:
            return False
        return bool({one.name for one in group.consumers} - {one.name for one in consumers_of(self.stacks.now)})

    def _bindings(self, group: Group) -> dict[str, Binding]:
        return {name: Binding(self.known.hosts[name]) for name in group.volumes if name in self.known.hosts}

    def _volumes_on(self, host: str, group: Group) -> list[str]:
        return [name for name in group.volumes if self.known.hosts.get(name) == host]

    def _targets(self, group: Group, source: str) -> list[str]:
        """Return the hosts to which a group can move. Bind mounts that stay on another host leave only that one."""
        bindings, abandon = self._bindings(group), self.new.limits.abandon
        pins = (name for name in bindings if is_pin(name) and not is_abandoned(abandon, bindings[name].host, [name]))
        pinned = {host for name in pins if not self._loses(host := bindings[name].host, group)}
        fitting = choose_hosts(group, bindings, self._hosts.values(), leaving=source)
        return [host.name for host in fitting if not pinned or host.name in pinned]

    def _certain(self, group: Group, groups: Collection[Group]) -> Iterator[Step]:
        """Describe a group whose hosts are known."""
        bindings = self._bindings(group)
        sources = sorted({binding.host for binding in bindings.values()})
        if len(sources) > 1:
            yield _gathering(group, bindings)
        if not sources and {*self._targets(group, "")} & {*self.drained, *self.repaired, *self.erased}:
            text = f"{group.services} may be down after the start, while the new host is changed"
            yield Step(text, may=_outage(group))
        for source in sources:
            if self._loses(source, group):
                yield from self._leaving(group, source, groups)
            else:
                yield from self._staying(group, source)

    def _staying(self, group: Group, host: str) -> Iterator[Step]:
        if not group.consumers:
            return
        volumes, outage = self._volumes_on(host, group), _outage(group)
        waits = _down_while_drained(host, volumes)
        if host in self.drained:
            yield Step(f"{group.services} will {waits}", will=outage)
        elif host in self.repaired:
            yield Step(f"{group.services} may {waits}", may=outage)
        if self._may_not_fit(host, group):
            text = f"{group.services} may stop or move if the new labels of {host} do not match its placement"
            yield Step(text, may=_actions(group, volumes, Verb.MOVE_VOLUME))
        if self.killed and host in self.overdue:  # that update may have moved the volumes without noting it
            yield from self._possible(group, [other for other in self._possible_hosts(group) if other != host])

    def _departure(self, group: Group, host: str) -> Departure:
        facts = self.new.facts(host)
        source = Source(
            host,
            silence="out of service" if facts is None or facts.lost or facts.hold else "",
            hindrance="the state does not have the host" if host in self.unrecorded else "",
        )
        no_place = None if self._targets(group, host) else _NOWHERE
        return plan_departure(source, self._volumes_on(host, group), self.new.limits, no_place)

    def _leaving(self, group: Group, source: str, groups: Collection[Group]) -> Iterator[Step]:
        """Describe the fate of each volume. `limits.restore` has its own line."""
        departure = self._departure(group, source)
        yield from self._giving_up(group, departure)
        yield from self._refusals(group, departure, groups)
        volumes = departure.volumes(Fate.GIVEN_UP, *_REFUSED)
        if volumes and self._may_move_before_reinstall(group, source):
            text = f"{group.describe(volumes)} may move from {source} before that, because of its new placement"
            yield Step(text + _downtime(group), may=_actions(group, volumes, Verb.MOVE_VOLUME))
        if departure.volumes(Fate.MOVED) and not departure.volumes(*_REFUSED):
            yield from self._moving(group, departure.volumes(Fate.MOVED), source)

    def _giving_up(self, group: Group, departure: Departure) -> Iterator[Step]:
        source = departure.host
        if volumes := departure.volumes(Fate.GIVEN_UP):
            text = f"{group.describe(volumes)} on {source} WILL BE GIVEN UP (limits.abandon)"
            step = Step(text, _actions(group, volumes, Verb.GIVE_UP_VOLUME))
            yield step if self._targets(group, source) and source not in self.unrecorded else step.doubting(step.will)
        if volumes := self._abandoned(source, departure.volumes(Fate.MOVED)):
            yield Step(_describe_risk(group, volumes, source), may=_actions(group, volumes, Verb.GIVE_UP_VOLUME))

    def _abandoned(self, host: str, volumes: Iterable[str]) -> list[str]:
        return [name for name in volumes if is_abandoned(self.new.limits.abandon, host, [name])]

    def _refusals(self, group: Group, departure: Departure, groups: Collection[Group]) -> Iterator[Step]:
        """Announce the refusals, with one edit for all volumes that cannot leave the same host."""
        source = departure.host
        if not (refused := departure.volumes(*_REFUSED)):
            return
        leaving = (self._departure(other, source) for other in groups if self._loses(source, other))
        edit = self._way_out(group, departure.source, [name for other in leaving for name in other.volumes(*_REFUSED)])
        for obstacle, volumes in departure.by_obstacle(*_REFUSED).items():
            yield Step(f"{group.describe(volumes)} {obstacle.describe(source)}, so the update will refuse. {edit}")
        # New labels are refused only when the host's node is about to get them.
        if group.consumers and source in (*self.drained, *self.repaired):
            yield Step(f"{group.services} may {_down_while_drained(source, refused)}", may=_outage(group))

    def _may_move_before_reinstall(self, group: Group, source: str) -> bool:
        """Return True if the deployment may take the volumes from a host that the state does not have."""
        if source not in self.unrecorded or not self._targets(group, source):
            return False
        host = self._hosts.get(source, Host(source))
        return not (host.keeps and host.fits(group.consumers))

    def _moving(self, group: Group, volumes: Sequence[str], source: str) -> Iterator[Step]:
        targets, move = self._targets(group, source), _actions(group, volumes, Verb.MOVE_VOLUME)
        target = " or ".join(sorted(targets)) if len(targets) <= 3 else "another host"
        text = f"{group.describe(volumes)} will move from {source} to {target}"
        if self.killed or self.stacks.tried is not None:
            yield Step(f"{text}, unless the last update has moved it{_downtime(group)}", may=move)
        else:
            yield Step(text + _downtime(group), will=move)
        if group.consumers and {*targets} & {*self.drained, *self.erased}:
            yield Step(f"{group.services} may be down again while the new host is changed", may=_outage(group))

    def _way_out(self, group: Group, source: Source, stuck: Collection[str]) -> str:
        """Return the advice for volumes that cannot move. Only the update can tell whether they have backups."""
        cluster = self.new.clusters[self.cluster]
        backups = cluster.backup.volumes
        if not backups or not source.silence or {*stuck} <= {*backups.excluded}:
            return describe_choices([give_up([source.host], stuck)], self.new.limits)
        if not all(self.new.limits.restore_time(source.host, name) for name in group.volumes):
            return f"To restore a backup, run `metalswarm heal {source.host}`"
        edit = placement_edit(cluster, group.consumers, self._hosts.values())
        return f"To restore its backup, {edit or 'add an active host that fits'}"

    def _as_last_deployed(self, group: Group) -> list[Consumer]:
        """Return those services of a group that were deployed before, with their constraints at that time."""
        last = {name: keys for plan in self.stacks.last.values() for name, keys in plan.get("services", {}).items()}
        return [
            Consumer(service.name, constraints=tuple(last[service.name].get("deploy.placement.constraints", ())))
            for service in group.consumers
            if service.name in last
        ]

    def _possible_hosts(self, group: Group) -> list[str]:
        """Return the hosts on which the last update may have left a group."""
        deployed = self._as_last_deployed(group)
        if not deployed:
            return []
        members = list(self.old.members(self.cluster))
        active = (host for host in members if not host.given_up and host.availability is not Availability.DRAIN)
        fitting = [host.name for host in active if Host(host.name, facts=facts_of(host)).fits(deployed)]
        returning = (host.name for host in members if host.given_up and self._is_kept(host.name))
        # An update that has failed may not have taken the volumes from these.
        return fitting + sorted({*self.overdue, *self.repaired, *returning}.difference(fitting))

    def _possible(self, group: Group, hosts: Sequence[str]) -> Iterator[Step]:
        """Describe a group that may be on any of these hosts."""
        if losing := [host for host in hosts if self._loses(host, group)]:
            text = f"{group.describe()} may move from {names_in_short(losing)}{_DOWN}"
            yield Step(text, may=_actions(group, group.volumes, Verb.MOVE_VOLUME))
        for host in losing:
            if volumes := self._abandoned(host, group.volumes):
                yield Step(_describe_risk(group, volumes, host), may=named(volumes, Verb.GIVE_UP_VOLUME))
        if drained := [host for host in hosts if host in (*self.drained, *self.repaired)]:
            text = f"{group.services} may be down while the host with the data is drained ({names_in_short(drained)})"
            yield Step(text, may=_outage(group))

    @cached_property
    def _leaving_hosts(self) -> list[str]:
        members = dict.fromkeys((*self.old.clusters[self.cluster].hosts, *self.overdue))
        return [host for host in members if host in self.erased or host not in self._hosts]

    def _keeps_its_disks(self, host: str) -> bool:
        """Return True if a leaving host is released with its volumes."""
        before, after, facts = self.old.hosts.get(host), self.new.hosts.get(host), self.new.facts(host)
        if before is None or before.on_leave is OnLeave.REINSTALL or (facts and (facts.hold or facts.lost)):
            return False
        return after is None or not (after.purpose.has_docker or self._is_installed(host))

    def _no_longer_bound(self) -> Iterator[Step]:
        """Name the volumes on leaving hosts that have neither a binding nor a service any more."""
        mounted = {
            name
            for service in self._consumers
            for name in (*service.volumes, *service.disposable, pin_of(service.name))
        }
        for name in sorted(self.known.homes.keys() - self.known.hosts.keys() - mounted):
            for host in sorted({*self.known.homes[name]} & {*self._leaving_hosts}):
                if not is_abandoned(self.new.limits.abandon, host, [name]):
                    edit = describe_choices([give_up([host], [name])], self.new.limits)
                    yield Step(f"volume {name} on {host} is no longer bound, so the update may refuse. {edit}")

    def _unbound(self, bindable: Collection[str]) -> Iterator[Step]:
        """Name the data on leaving hosts that cannot be bound."""
        if not self._leaving_hosts:
            return
        declared = {what for service in self._consumers for what in unbound_data(service, bindable, self.known.remote)}
        noted = {what for what in self.known.unbound if f"({BY_HAND})" not in what}  # these are bound before
        for what in sorted(noted | declared):
            yield from self._staying_behind(what)

    def _staying_behind(self, what: str) -> Iterator[Step]:
        last_seen_on = self.known.unbound.get(what, ()) if self._is_current else ()
        if certain := [host for host in last_seen_on if host in self._leaving_hosts]:
            yield Step(f"{what} has data on {names_in_short(certain)}, which DOES NOT MOVE")
        # Swarm may have moved tasks since the last look, and earlier tasks have left their data behind.
        if possible := [host for host in self._leaving_hosts if host not in certain]:
            yield Step(f"{what} may have data on {names_in_short(possible)}, which does not move")


def describe_leftovers(known: Known, hosts: Iterable[str]) -> Iterator[Step]:
    """Name the volumes that the last update has seen on hosts that leave with their disks."""
    for host in hosts:
        names = {name for name, home in known.hosts.items() if home == host}
        names.update(name for name, homes in known.homes.items() if host in homes)
        if names:
            yield Step(
                f"{host} keeps its copy of {', '.join(sorted(names))} on its disk; "
                f"afterwards, `metalswarm volume purge {host}` deletes its volumes"
            )


def _gathering(group: Group, bindings: Mapping[str, Binding]) -> Step:
    """Describe a group whose volumes are on several hosts."""
    moves = named(group.volumes, Verb.MOVE_VOLUME)
    pinned = sorted({binding.host for name, binding in bindings.items() if is_pin(name)})
    if len(pinned) > 1:
        return Step(
            f"{group.services} need one host, but have directories on {', '.join(pinned)}, which do not move. "
            "The update refuses until you have copied the files to one host, and `limits.abandon` names the other pins",
            may=[*moves, *_outage(group)],
        )
    sources = sorted({binding.host for binding in bindings.values()})
    text = f"{group.describe()} will move from {', '.join(sources)} to one host{_downtime(group)}"
    return Step(text, _outage(group), moves)


def _describe_risk(group: Group, volumes: Sequence[str], host: str) -> str:
    return f"{group.describe(volumes)} on {host} WILL BE GIVEN UP if it cannot move (limits.abandon)"


def _downtime(group: Group) -> str:
    return _DOWN if group.consumers else ""


def _actions(group: Group, volumes: Iterable[str], verb: Verb) -> list[Action]:
    return [*named(volumes, verb), *_outage(group)]


def _down_while_drained(host: str, volumes: Sequence[str]) -> str:
    return f"be down while {host} is drained, because its data stays there ({', '.join(volumes)})"


def _outage(group: Group) -> list[Action]:
    return named((one.name for one in group.consumers), Verb.OUTAGE)
