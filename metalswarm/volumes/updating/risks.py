"""Decisions about the data that an installation, a departure or a deployment would destroy or hide. No I/O."""

from collections.abc import Collection, Mapping
from dataclasses import dataclass
from functools import cached_property

from metalswarm.compose.services.volumes import Consumer
from metalswarm.model.labels import DISPOSABLE
from metalswarm.model.volume import Binding
from metalswarm.settings.spec import Fleet
from metalswarm.volumes.decisions.doubts import Doubt, give_up, is_abandoned
from metalswarm.volumes.decisions.plan import find_groups, released
from metalswarm.volumes.decisions.snapshots import restored_from
from metalswarm.volumes.records.observe import SwarmVolumes
from metalswarm.volumes.spec import Host
from metalswarm.volumes.stock.census_spec import DATA, Census, Copy, Kind


@dataclass(frozen=True)
class Erasure:
    """The installation of a host.

    :ivar census: of the host if it answers, and of the hosts to which its stale copies may have moved.
    :ivar swarms: those that answer.
    :ivar wanted: services of the Compose files; None if unknown.
    :ivar leaving: the host leaves its swarm in an orderly way.
    :ivar recalled: volumes that this workstation last saw on the host.
    """

    host: str
    census: Census
    swarms: Collection[SwarmVolumes] = ()
    wanted: Collection[Consumer] | None = ()
    leaving: bool = False
    recalled: Collection[str] = ()

    @cached_property
    def bound(self) -> set[str]:
        """Volumes that a swarm expects on the host."""
        found = {name for seen in self.swarms for name, one in seen.bindings.items() if one.host == self.host}
        return found - self._released

    @cached_property
    def suspected(self) -> set[str]:
        """Volumes without a binding that were on the host, or whose services have run there."""
        services = ((seen, one) for seen in self.swarms for one in seen.managed(None, [self.host]) if one.is_bindable)
        return {*self.recalled}.difference(*(seen.bindings for seen in self.swarms)) | {
            name
            for seen, one in services
            if self.host in seen.ever_on([one.name])
            for name in {*one.written} - {*seen.bindings}
        }

    @cached_property
    def per_host(self) -> set[str]:
        """Volumes with other data on each host. Those of a service with a minimum have their own guard."""
        live = ((seen.by_name[one.name], one) for seen in self.swarms for one in seen.consumers)
        replicated = {name for service, one in live if service.minimum for name in one.written}
        return self._released.intersection(name for one in self._consumers for name in one.written) - replicated

    def destroys(self, copy: Copy) -> bool:
        """Return True if a copy on the host has data that is nowhere else, and that nobody has given up."""
        if not copy.filled or copy.volume in self._disposable:
            return False
        if copy.kind is DATA:
            return self._may_be_current(copy)
        if copy.kind is Kind.ABANDONED:  # after a restore, only this copy has the writes since the backup
            return any(restored_from(binding.copy) for binding in self._bindings_of(copy.volume))
        if copy.kind is Kind.KEPT:
            return True
        return self._is_needed_after_move(copy)

    def _bindings_of(self, volume: str) -> list[Binding]:
        return [swarm.bindings[volume] for swarm in self.swarms if volume in swarm.bindings]

    def _may_be_current(self, copy: Copy) -> bool:
        """Judge a copy that containers can mount."""
        if any(self.host in binding.abandoned for binding in self._bindings_of(copy.volume)):
            return False
        if self._is_unprepared or self.wanted is None:
            return True
        if copy.volume in self._released:
            return copy.volume in self.per_host
        was_bound = copy.marker is not None
        return was_bound or copy.volume in self.bound or copy.volume in self._bindable

    def _is_needed_after_move(self, copy: Copy) -> bool:
        """Judge a stale or an incoming copy."""
        if copy.volume in self._released or self.census.superseding(copy):
            return False
        is_last = not any(other.filled and other.host != self.host for other in self.census.copies(copy.volume, DATA))
        if copy.kind is Kind.INCOMING:
            is_complete = copy.marker is not None
            return is_complete and is_last
        # Release 0.3 wrote no markers, so any usable copy counts as the successor of one that it has left behind.
        return copy.marker is not None or is_last

    @cached_property
    def _is_unprepared(self) -> bool:
        """True if the host is still in its swarm, so no preview has named the data that cannot be bound."""
        listed = not self.swarms or any(seen.node_of(self.host) for seen in self.swarms)
        return self.census.stocks[self.host].in_swarm and listed and not self.leaving

    @cached_property
    def _consumers(self) -> list[Consumer]:
        live = [one for seen in self.swarms for one in seen.managed((), [self.host])]
        return [*(self.wanted or ()), *live]

    @cached_property
    def _released(self) -> set[str]:
        return released(self._consumers)

    @cached_property
    def _bindable(self) -> set[str]:
        return {name for group in find_groups(self._consumers, (), ()) for name in group.volumes} - self._apart

    @cached_property
    def _apart(self) -> set[str]:
        """Volumes that several services have on different hosts on purpose."""
        written = ((seen, name) for seen in self.swarms for one in self._consumers for name in one.written)
        return {name for seen, name in written if name not in seen.bindings and len(seen.writers_of(name)) > 1}

    @cached_property
    def _disposable(self) -> set[str]:
        return {name for one in self._consumers for name in one.disposable} & self._released


def at_risk(erasure: Erasure, fleet: Fleet) -> list[Doubt]:
    """Return a doubt for each volume with data that only the host has, unless `limits.abandon` names it."""
    host, census = erasure.host, erasure.census
    stock = census.stocks.get(host)
    copies = [one for one in stock.copies if erasure.destroys(one)] if stock else []
    # A host that does not answer may have all that is bound to it, or was used there.
    names = {one.volume for one in copies}
    names |= erasure.bound & stock.remote if stock else erasure.bound | erasure.suspected
    doubts = []
    for name in sorted(names):
        own = tuple(one for one in copies if one.volume == name)
        if is_abandoned(fleet.limits.abandon, host, [name]):
            continue
        if own and all(one.kind is not DATA for one in own):
            why = f"has an older copy on {host} that is not proved to be outdated, so {host} is not installed"
            cure = "run `metalswarm volume ls`, and save the copy if you need it"
        else:
            why = f"has its data on {host}, which an installation would erase"
            cure = _cure_per_host(host) if name in erasure.per_host else _cure(host, fleet)
        doubts.append(Doubt(why, cure, (host,), (give_up([host], [name]),), own, what=f"volume {name}"))
    return doubts


def left_behind(
    host: str, census: Census, homes: Mapping[str, Collection[str]], settled: Collection[str], fleet: Fleet
) -> list[Doubt]:
    """Return a doubt for each volume that was bound to a leaving host, and that its swarm no longer knows.

    :param homes: hosts on which each volume was last seen. They count only if the host is silent.
    :param settled: volumes that have a binding, or services that cannot be bound.
    """
    copies = census.marked_on(host)
    names = {*copies} if host in census.stocks else {name for name, hosts in homes.items() if host in hosts}
    why = f"has data on {host} and is no longer bound, so it would not move"
    cure = (
        f"keep {host} in its cluster, and run `pulumi up --refresh` with a single-replica service that uses the "
        "volume. Then repeat the edit"
    )
    return [
        Doubt(why, cure, (host,), (give_up([host], [name]),), own, what=f"volume {name}")
        for name in sorted(names - {*settled})
        for own in [(copies[name],) if name in copies else ()]
        if not is_abandoned(fleet.limits.abandon, host, [name])
    ]


def redefined(custom: Collection[str], seen: SwarmVolumes, census: Census) -> list[Doubt]:
    """Return a doubt for each volume that would have its old data on its host, and other data on the rest.

    :param custom: volumes with another driver or with mount options in the Compose files.
    """
    doubts = []
    for name in sorted(custom):
        hosts = [one.host for one in census.copies(name, DATA) if one.marker]
        if (bound := seen.bindings.get(name)) and (bound.host not in census.stocks or census.usable(name, bound.host)):
            hosts = [bound.host]
        for host in hosts:
            why = f"cannot get a `driver` or `driver_opts`: Docker would ignore them on {host}, which has its data"
            cure = "undo that edit in the Compose file; or give the volume a new name, and copy the data yourself"
            doubts.append(Doubt(why, cure, (host,), (), what=f"volume {name}"))
    return doubts


def without_host(services: Collection[Consumer], seen: SwarmVolumes, hosts: Collection[Host]) -> set[str]:
    """Return the replicated services that no host can start after this update. Bound ones have their own guard."""
    active = [host for host in hosts if host.keeps and (host.comes or (host.node and host.node.open))]
    return {
        service.name
        for service in services
        if seen.by_name[service.name].replicas
        if service.obstacle or seen.bindings.keys().isdisjoint(service.volumes)
        if not any(host.fits([service]) for host in active)
    }


def _cure_per_host(host: str) -> str:
    return (
        f"undo the edit that reinstalls {host}, and save the files: each host has its own, so they do not move. "
        f'If they are a cache, give the volume the label `{DISPOSABLE}: "true"`'
    )


def _cure(host: str, fleet: Fleet) -> str:
    facts = fleet.facts(host)
    if facts and facts.blank and host in fleet.hosts and fleet.hosts[host].generation == 1:
        return f"remove `hosts.{host}.blank` from the inventory, so that {host} is started from its disk"
    return (
        f"undo the edit that reinstalls {host}, keep it in its cluster, and run `pulumi up`. Then repeat the edit: "
        "the volumes of a member move before it is erased"
    )
