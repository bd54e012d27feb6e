"""Services that an update would start empty, because of a new name, a new pin or a moved mount. No I/O."""

from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass

from metalswarm.compose.services.image_volumes import StackService
from metalswarm.compose.services.volumes import Consumer, absolute, pin_of
from metalswarm.docker.image import full_name
from metalswarm.model.labels import FROM_IMAGE, PINNED
from metalswarm.model.volume import Mount
from metalswarm.volumes.decisions.doubts import Choice, Doubt, entries, is_abandoned
from metalswarm.volumes.decisions.mounts import directory_of, holds_data
from metalswarm.volumes.records.observe import SwarmVolumes
from metalswarm.volumes.spec import Host
from metalswarm.volumes.stock.census_spec import DATA, Census


@dataclass(frozen=True)
class Renames:
    """The services of a swarm, and those that replace them.

    :ivar wanted: services of the Compose files, by name.
    :ivar moved: the new cluster of each Docker stack that this update moves to another one.
    :ivar abandon: the setting `limits.abandon`.
    """

    seen: SwarmVolumes
    census: Census
    hosts: Collection[Host]
    wanted: Mapping[str, StackService]
    moved: Mapping[str, str]
    abandon: Collection[str]

    def doubts(self) -> Iterator[Doubt]:
        used = {mount.source for service in self.wanted.values() for mount in service.mounts.values()}
        for old in (consumer for consumer in self.seen.consumers if consumer.name not in self.seen.by_hand):
            for mount in self.seen.by_name[old.name].mounts:
                if mount.source in old.written and mount.source not in used and self._is_at_stake(mount.source):
                    yield from self._about_volume(old.name, mount)
                elif mount.source in old.written:
                    yield from self._about_path(old.name, mount, mount.source)
                elif pin_of(old.name) in old.written and directory_of(mount):
                    yield from self._about_path(old.name, mount, pin_of(old.name))
            yield from self._about_pin(old)

    def _is_at_stake(self, volume: str) -> bool:
        """Return True for a bound volume that has data or may have, and that the settings do not give up."""
        if (binding := self.seen.bindings.get(volume)) is None or is_abandoned(self.abandon, binding.host, [volume]):
            return False
        copy = self.census.usable(volume, binding.host)
        return binding.host not in self.census.stocks or bool(copy and copy.filled)

    def _successors(self, old: str) -> list[StackService]:
        """Return the service itself, or the new services with its name in another stack or with its image."""
        if old in self.wanted:
            return [self.wanted[old]]
        key, image = old.removeprefix(f"{self.seen.by_name[old].stack}_"), _repository(self.seen.by_name[old].image)
        new = (service for name, service in self.wanted.items() if name not in self.seen.by_name)
        return [service for service in new if service.key == key or _repository(service.settings["image"]) == image]

    def _about_volume(self, old: str, mount: Mount) -> Iterator[Doubt]:
        volume = mount.source
        if cluster := self.moved.get(self.seen.by_name[old].stack):
            cure = "undo the edit that moves it, and copy the data yourself"
            why = f"does not move to cluster {cluster}, so service {old} would start there without its data"
            yield self._doubt(volume, why, cure)
        for service in self._successors(old):
            if self._starts_empty(service, old, mount):
                cure = (
                    f"to keep the data, mount a volume with `name: {volume}` at {mount.target} "
                    f"in service {service.key} of stack {service.stack}"
                )
                yield self._doubt(
                    volume, f"would no longer be used, and service {service.name} would start empty", cure
                )
            else:
                yield from self._about_new_image(old, service, mount, volume)

    def _starts_empty(self, service: StackService, old: str, dropped: Mount) -> bool:
        # The image of a new service is asked only later, when the old service may be gone.
        if FROM_IMAGE in dropped.labels and service.leaves_open(dropped.target):
            return True
        had = {mount.source for mount in self.seen.by_name[old].mounts}
        new = (mount for mount in service.mounts.values() if holds_data(mount) and mount.source not in had)
        return any(not self._exists(mount.source) for mount in new)

    def _about_path(self, old: str, mount: Mount, volume: str) -> Iterator[Doubt]:
        """Yield a doubt if an empty volume takes the path of a mount. That of an image is known once it was asked.

        :param volume: the volume or pin that has the data of the mount.
        """
        if not holds_data(mount) or not self._is_at_stake(volume):
            return
        for service in self._successors(old):
            new = service.mounts.get(absolute(mount.target))
            if new and new.is_plain_volume and holds_data(new) and not self._exists(new.source):
                why = (
                    f"has the files of {mount.target}, where service {service.name} would start empty "
                    f"with the new volume {new.source}"
                )
                cure = (
                    f"to keep the data, mount {mount.source} at {mount.target} "
                    f"in service {service.key} of stack {service.stack}"
                )
                yield self._doubt(volume, why, cure)
            else:
                yield from self._about_new_image(old, service, mount, volume)

    def _about_new_image(self, old: str, service: StackService, mount: Mount, volume: str) -> Iterator[Doubt]:
        """Yield a doubt about an open path. The old service may be removed before its successor's image is asked."""
        at_path = (other.mounts.get(absolute(mount.target)) for other in self._successors(old))
        is_kept = any(new and new.source == mount.source for new in at_path)
        if service.name != old and service.leaves_open(mount.target) and not is_kept:
            why = f"has the files of {mount.target}, where the image of the new service {service.name} may start empty"
            cure = (
                f"mount {mount.source} at {mount.target} in service {service.key} of stack {service.stack}, "
                "and change that mount in a later update"
            )
            yield self._doubt(volume, why, cure)

    def _exists(self, volume: str) -> bool:
        return volume in self.seen.bindings or any(copy.filled for copy in self.census.copies(volume, DATA))

    def _about_pin(self, old: Consumer) -> Iterator[Doubt]:
        """Yield a doubt if a new pin may get another host than the directories that a service already has."""
        pin, directories = pin_of(old.name), _directories(self.seen.by_name[old.name].mounts)
        is_bound = pin in old.written and pin in self.seen.bindings
        if not directories or (is_bound and not self._is_at_stake(pin)):
            return
        for service in self._successors(old.name):
            same = directories & _directories(service.mounts.values())
            if same and self._may_go_anywhere(service, old):
                paths = ", ".join(sorted(same))
                hosts = {self.seen.bindings[pin].host} if is_bound else self.seen.used_on([old.name])
                host = min(hosts) if len(hosts) == 1 else "HOST"
                cure = (
                    f"to keep the data, add the constraint `node.hostname == {host}` "
                    f"to service {service.key} of stack {service.stack}"
                )
                if is_bound:
                    yield self._doubt(pin, f"has {paths}, and service {service.name} may start on another host", cure)
                    continue
                why = f"would be pinned to any host, also one that lacks its files in {paths}"
                cure += (
                    f', with the host of these files. If all hosts share them, add `{PINNED}: "false"` to its '
                    "`deploy.labels` instead"
                )
                yield Doubt(why, cure, (), (), what=f"service {service.name}")

    def _may_go_anywhere(self, service: StackService, old: Consumer) -> bool:
        """Return True if a service gets a new pin, and nothing decides its host."""
        new, pin = service.consumer, pin_of(service.name)
        if new.obstacle or pin not in new.written or pin in self.seen.bindings:
            return False
        # The pin of a running service is bound as soon as its host answers.
        if pin in old.written and self.seen.running_on(old.name):
            return False
        has_bound_volume = not self.seen.bindings.keys().isdisjoint({*old.volumes} & {*new.volumes})
        return not has_bound_volume and sum(host.fits([new]) for host in self.hosts) > 1

    def _doubt(self, volume: str, why: str, cure: str) -> Doubt:
        host = self.seen.bindings[volume].host
        choice = Choice("start empty, and leave the old data on its host", entries([host], [volume]))
        return Doubt(why, cure, (host,), (choice,), what=f"volume {volume} on {host}")


def _directories(mounts: Iterable[Mount]) -> set[str]:
    return {directory_of(mount) for mount in mounts if holds_data(mount)} - {""}


def _repository(image: str) -> str:
    return full_name(image.partition("@")[0]).rpartition(":")[0]
