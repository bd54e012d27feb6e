"""Decision about the anonymous volumes of a running service, which its next task would not get. No I/O."""

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property

from metalswarm.compose.services.image_volumes import StackService, named_in, with_image_volumes
from metalswarm.compose.services.volumes import absolute
from metalswarm.model.volume import Binding, Mount
from metalswarm.volumes.decisions.doubts import Choice, Doubt, entries, is_abandoned
from metalswarm.volumes.decisions.mounts import holds_data
from metalswarm.volumes.stock.census_spec import DATA, Anonymous, Census


@dataclass(frozen=True)
class Naming:
    """A service of the Compose files whose containers have anonymous volumes.

    :ivar live: its mounts in the swarm.
    :ivar has_replicas: it runs with several replicas, which may meet on one host.
    :ivar unseen: a host with one of its containers that could not be asked; empty without one.
    :ivar written: the volumes that services of the swarm write.
    :ivar abandon: the setting `limits.abandon`.
    """

    service: StackService
    live: Sequence[Mount]
    found: Sequence[Anonymous]
    has_replicas: bool
    unseen: str
    bindings: Mapping[str, Binding]
    written: Collection[str]
    census: Census
    abandon: Collection[str]

    @cached_property
    def volumes(self) -> dict[Anonymous, Mount]:
        """The volumes whose data must be kept, each with the mount that takes its place."""
        service = self.service
        names = {service.name: service.names(self._paths, named_in(self.live))}
        document = with_image_volumes(service.stack, service.document, names)
        mounts = StackService(service.stack, service.key, document).mounts
        return {
            volume: mounts[volume.path]
            for volume in self.found
            if volume.path in self._paths and volume.path in mounts
            if holds_data(mounts[volume.path]) and not mounts[volume.path].is_anonymous
            if not is_abandoned(self.abandon, volume.host, [volume.short_id])
        }

    @cached_property
    def _paths(self) -> set[str]:
        """An old container may still be stopping, after its service has got the named volume."""
        named = {absolute(mount.target) for mount in self.live if not mount.is_anonymous}
        return {volume.path for volume in self.found} - named

    def is_taken(self, volume: Anonymous) -> bool:
        """Return True if an interrupted update has given its directory to the named volume."""
        return volume.id in self.census.stocks[volume.host].taken

    def rivals(self, volume: Anonymous) -> list[str]:
        """Return the hosts on which the named volume has other data, or may have."""
        name = self.volumes[volume].source
        hosts = {copy.host for copy in self.census.copies(name, DATA) if copy.filled}
        if self.service.has_own_copies:
            hosts &= {volume.host}
        elif name in self.bindings:
            hosts.add(self.bindings[name].host)
        return sorted(hosts - {volume.host} if self.is_taken(volume) else hosts)

    def doubts(self) -> Iterator[Doubt]:
        """Yield the reasons why the data cannot be kept."""
        service, hosts = self.service, tuple(sorted({volume.host for volume in self.volumes}))
        if not self.volumes:
            return
        paths = sorted({volume.path for volume in self.volumes})
        what = f"service {service.name}"
        if problem := service.splits(service.unnamed(paths)):
            yield Doubt(*problem, hosts, (), what=what)
        elif self.unseen:
            why = f"has anonymous volumes at {', '.join(paths)}, also on {self.unseen}, which cannot be asked"
            cure = f"bring {self.unseen} back for one update, in the inventory and in service"
            yield Doubt(why, cure, hosts, (), what=what)
        else:
            yield from filter(None, map(self._doubt_about, self.volumes))

    def _doubt_about(self, volume: Anonymous) -> Doubt | None:
        mount, service = self.volumes[volume], self.service.name
        consent = entries([volume.host], [volume.short_id])
        choices = [Choice(f"give up the files in the running containers of {service}", consent)]
        if self.has_replicas:
            why = "is one of several, and the replicas have different files"
            cure = f"run `docker service scale {service}=1` on a manager, which deletes the files of the other replicas"
        elif not mount.is_plain_volume or self.census.is_remote(mount.source, [volume.host]):
            why = f"cannot become {mount.source}, which is no local volume without options"
            cure = "copy its files with `docker cp`, or undo the edit of that mount"
        elif rivals := self._undecided_rivals(volume):
            why = f"cannot become volume {mount.source}, which has other data on {', '.join(rivals)}"
            cure = "compare the files, and decide which ones are current"
            if mount.source not in self.written:
                choices.append(Choice(f"continue with the files of {service}", entries(rivals, [mount.source])))
        else:
            return None
        what = f"the anonymous volume at {volume.path} of service {service} on {volume.host}"
        return Doubt(why, cure, (volume.host,), tuple(choices), missing=True, what=what)

    def _undecided_rivals(self, volume: Anonymous) -> list[str]:
        name = self.volumes[volume].source
        is_in_use = name in self.written
        return [host for host in self.rivals(volume) if is_in_use or not is_abandoned(self.abandon, host, [name])]
