"""Comparison of a swarm's records with the census of its hosts, for updates and for `status`. Nothing is changed."""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass

from metalswarm.compose.services.volumes import Consumer, is_pin
from metalswarm.context import Context
from metalswarm.errors import PlanRefused
from metalswarm.model.labels import VOLUME_LABEL
from metalswarm.stored.volume_records import Known
from metalswarm.volumes.backups.restorable import offer_backups
from metalswarm.volumes.decisions.doubts import Doubt, refusal
from metalswarm.volumes.decisions.locate import Evidence, Found, locate
from metalswarm.volumes.decisions.plan import find_groups
from metalswarm.volumes.records.hosts import RunNotes, list_hosts
from metalswarm.volumes.records.observe import SwarmVolumes
from metalswarm.volumes.records.witnesses import recall, witnesses_of
from metalswarm.volumes.spec import Group, Host
from metalswarm.volumes.stock.census import measure_copies, take_census
from metalswarm.volumes.stock.census_spec import DATA, Census
from metalswarm.volumes.stock.copies import off_limits


@dataclass(frozen=True)
class Review:
    """The volumes of a cluster at one moment.

    :ivar groups: of the volumes that are bound, or have to be.
    :ivar found, doubts: by volume. One that is in neither has no data yet.
    """

    seen: SwarmVolumes
    census: Census
    groups: Sequence[Group]
    found: Mapping[str, Found]
    doubts: Mapping[str, Doubt]

    def group_of(self, volume: str) -> Group:
        return next(group for group in self.groups if volume in group.volumes)

    def doubts_about(self, host: str) -> list[Doubt]:
        return [one for one in self.doubts.values() if host in one.hosts]

    def is_deleted(self, volume: str) -> bool:
        """Return True if a bound volume has no service any more, and the hosts have nothing of it."""
        binding = self.seen.bindings.get(volume)
        if not binding or binding.host not in self.census.stocks or binding.is_moving:
            return False
        is_used = any(volume in one.volumes for one in self.seen.consumers)
        return not (is_used or any(one.filled or one.marker for one in self.census.copies(volume)))

    def has_other_data(self, volume: str) -> bool:
        """Return True if the copy that was found on the host of the binding has not come from the bound one."""
        found, binding = self.found[volume], self.seen.bindings.get(volume)
        if binding is None or found.lost or found.host != binding.host:
            return False
        return bool(found.copy and binding.copy and not found.copy.comes_from(binding.copy))

    def was_recreated(self, volume: str) -> bool:
        """Return True if the other data is in a new volume. A marked copy is only unknown to a swarm from a backup."""
        copy = self.found[volume].copy
        return self.has_other_data(volume) and not (copy and copy.marker)

    def consent_to_loss(self, volume: str) -> str:
        """Return the entry of `limits.abandon` by which the next update gives up missing data; empty without one."""
        found, binding = self.found.get(volume), self.seen.bindings.get(volume)
        if found and binding and binding.host in self.census.stocks and (found.lost or self.was_recreated(volume)):
            return f"{binding.host}/{volume}"
        return ""

    def lacks_pin(self, volume: str) -> bool:
        """Return True if only the volume that stands for the directories of a pinned service was deleted."""
        found, binding = self.found[volume], self.seen.bindings.get(volume)
        if not (is_pin(volume) and binding and binding.copy) or found.lost or found.host != binding.host:
            return False
        return found.copy is None and self.census.is_running(found.host)

    def _changed_copy(self, volume: str) -> str:
        """Return how the copy on the host of the binding differs from the bound one; empty if it does not."""
        host = self.found[volume].host
        if self.was_recreated(volume):
            return f"was deleted on {host}, and has other data now"
        if self.has_other_data(volume):
            return f"has a copy on {host} that the swarm does not know, as after a restore of the swarm"
        if self.lacks_pin(volume):
            return f"was deleted on {host}, but it only stands for the pinned directories, which stay"
        return ""

    def unsettled(self, volume: str) -> str:
        """Return why the swarm does not keep the services of a volume on its current copy; empty if it does."""
        found, binding = self.found.get(volume), self.seen.bindings.get(volume)
        if found is None:
            return ""
        if binding is None:
            return "is not bound"
        if found.lost or found.host != binding.host:
            return f"is no longer on {binding.host}"
        if fault := self._changed_copy(volume):
            return fault
        if given_up := [host for host in found.given_up if self.census.usable(volume, host)]:
            return f"has a copy on {', '.join(given_up)} that was given up, and can still be mounted"
        node = self.seen.node_of(found.host)
        if node and (node.id != binding.node or f"{VOLUME_LABEL}{volume}" not in node.labels):
            return f"has no label on the node of {found.host}"
        if free := self.seen.unconstrained(self.group_of(volume), volume):
            return f"is not bound to service {', '.join(free)}"
        if astray := self.seen.astray(volume):
            return f"is on {found.host}, but service {', '.join(astray)} runs on another host"
        return ""


def groups_of(ctx: Context, cluster: str, seen: SwarmVolumes, consumers: Collection[Consumer]) -> list[Group]:
    remote = ctx.shared(RunNotes).remote.get(cluster, ())
    return find_groups(consumers, seen.bindings, list_hosts(ctx, cluster, seen), remote)


def review(ctx: Context, cluster: str, seen: SwarmVolumes, consumers: Collection[Consumer]) -> Review:
    """Find the current copy of each volume of these services, and of each bound one."""
    has_volumes = seen.bindings or any(one.written for one in consumers)
    groups = groups_of(ctx, cluster, seen, consumers) if has_volumes else []
    if not groups:
        return Review(seen, Census(), groups, {}, {})
    hosts = list_hosts(ctx, cluster, seen)
    census = _ask_members_and_homes(ctx, seen, hosts)
    if remote := _remote_volumes(seen, census, groups):
        ctx.shared(RunNotes).remote.setdefault(cluster, set()).update(remote)
    groups = groups_of(ctx, cluster, seen, consumers)
    facts = _ClusterFacts(
        seen,
        remembered=recall(ctx, cluster, witnesses_of(seen)) if census.silent else Known(),
        askable=_askable_members(ctx, hosts),
        shared=_shared_volumes(seen, consumers),
        forgotten=set(ctx.shared(RunNotes).deployed.get(cluster, ())).difference(seen.by_name),
    )
    found, doubts = {}, {}
    for group in groups:
        for name in group.volumes:
            answer = locate(facts.evidence(group, name), census, ctx.fleet.limits)
            if isinstance(answer, Doubt):
                doubts[name] = answer.about(group.describe([name]))
            elif answer:
                found[name] = answer
    return Review(seen, census, groups, found, offer_backups(ctx, cluster, seen.bindings, doubts))


def _ask_members_and_homes(ctx: Context, seen: SwarmVolumes, hosts: Collection[Host]) -> Census:
    in_bindings = {host for binding in seen.bindings.values() for host in (binding.host, *binding.abandoned)}
    newcomers = {host.name for host in hosts if not host.node} - in_bindings
    return take_census(ctx, {host.name for host in hosts} | in_bindings, newcomers=newcomers)


def _remote_volumes(seen: SwarmVolumes, census: Census, groups: Sequence[Group]) -> set[str]:
    """Return the unbound volumes that have another driver or mount options on a host, and no local data in use."""
    remote = set()
    for name in {name for group in groups for name in group.volumes}.difference(seen.bindings):
        with_local_data = {copy.host for copy in census.copies(name, DATA) if copy.filled}
        if census.is_remote(name, census.stocks) and with_local_data.isdisjoint(seen.used_on(seen.writers_of(name))):
            remote.add(name)
    return remote


def _askable_members(ctx: Context, hosts: Collection[Host]) -> list[Host]:
    # A deployment waits for the hosts that are about to join.
    members = (host for host in hosts if host.node or (host.keeps and not host.comes))
    return [host for host in members if not off_limits(ctx, host.name)]


def _shared_volumes(seen: SwarmVolumes, consumers: Collection[Consumer]) -> set[str]:
    services = (*consumers, *seen.foreign(beside=consumers))
    return {name for service in services if service.obstacle for name in service.volumes}


@dataclass(frozen=True)
class _ClusterFacts:
    """The knowledge about a cluster from which each volume's evidence is drawn.

    :ivar remembered: notes of earlier updates, which matter only if a host is silent.
    :ivar askable: members that are neither on hold nor lost.
    :ivar shared: volumes of the services that cannot be bound.
    :ivar forgotten: services of the last deployment that the swarm does not have.
    """

    seen: SwarmVolumes
    remembered: Known
    askable: Sequence[Host]
    shared: Collection[str]
    forgotten: Collection[str]

    def evidence(self, group: Group, name: str) -> Evidence:
        seen, writers = self.seen, self._writers(group, name)
        return Evidence(
            name,
            seen.bindings.get(name),
            nodes={node.host for node in seen.nodes},
            running={host for service in writers for host in seen.running_on(service)},
            history=seen.ever_on(writers),
            possible=self._possible_hosts(group),
            shared=name in self.shared,
            rejoined=self._home_has_rejoined(name),
            free=bool(seen.unconstrained(group, name)),
            homes=self.remembered.homes.get(name, ()),
            rivals=self.remembered.rivals.get(name, ()),
            unasked=seen.unasked,
        )

    def _writers(self, group: Group, name: str) -> set[str]:
        """Return the group's own writers of a volume; if the swarm has none of them, all its writers."""
        writers = self.seen.writers_of(name)
        return writers.intersection(service.name for service in group.consumers) or writers

    def _possible_hosts(self, group: Group) -> set[str]:
        hosts = {host.name for host in self.askable if host.fits(group.consumers)}
        if any(service.name in self.forgotten for service in group.consumers):
            hosts.update(node.host for node in self.seen.nodes)  # it may have run on a host that is off limits
        return hosts

    def _home_has_rejoined(self, name: str) -> bool:
        binding = self.seen.bindings.get(name)
        if binding is None:
            return False
        node = self.seen.node_of(binding.host)
        return node is None or node.id != binding.node


def refuse(ctx: Context, doubts: Sequence[Doubt]) -> None:
    """Raise one error for all doubts, with the size and the last write of their copies.

    :raises PlanRefused: there is a doubt.
    """
    if doubts:
        raise explain(ctx, doubts)


def explain(ctx: Context, doubts: Sequence[Doubt]) -> PlanRefused:
    return refusal(doubts, measure_copies(ctx, [copy for one in doubts for copy in one.copies]), ctx.fleet.limits)
