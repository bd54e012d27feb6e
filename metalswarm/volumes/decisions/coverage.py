"""The writable mounts that get no backup, although `backup.volumes.exclude` does not list them. No I/O."""

import posixpath
from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass

from metalswarm.compose.services.volumes import Consumer, is_pin, pin_of
from metalswarm.compose.syntax.names import PORTAINER
from metalswarm.model.labels import PINNED
from metalswarm.model.volume import Mount
from metalswarm.volumes.decisions.mounts import directory_of, holds_data, is_excluded, is_within


@dataclass(frozen=True)
class Gap:
    """A mount without a backup.

    :ivar exclude: the entry of `backup.volumes.exclude` that accepts this.
    :ivar inside: the data with a backup around this anonymous volume. That backup looks complete, and is not.
    """

    service: str
    target: str
    what: str
    reason: str
    exclude: str
    inside: str = ""

    def __str__(self) -> str:
        return f"no backup of {self.what} of service {self.service}: {self.reason}"

    @property
    def note(self) -> str:
        return f"{self}. If it needs none, add `{self.exclude}` to `backup.volumes.exclude`"


def needs_backup(volume: str, services: Collection[str], exclude: Collection[str]) -> bool:
    """Decide on a bound volume. Only its service knows the directories of a pin."""
    return volume not in exclude and (bool(services) or not is_pin(volume))


def find_gaps(
    service: Consumer, mounts: Sequence[Mount], bound: Collection[str], exclude: Collection[str]
) -> Iterator[Gap]:
    """Yield the gaps of a service.

    :param bound: the local volumes and pins that are bound to the host of all its tasks.
    """
    if service.name == f"{PORTAINER}_agent":  # it only browses the volumes of other services
        return
    pin = pin_of(service.name)
    wanted = [mount for mount in mounts if holds_data(mount) and not is_excluded(mount, exclude)]
    if pin in exclude:
        wanted = [mount for mount in wanted if not directory_of(mount)]
    saved = [mount for mount in wanted if (pin if directory_of(mount) else mount.source) in bound]
    for mount in wanted:
        if mount in saved:
            continue
        gap = _describe_gap(service, mount, saved)
        if gap.exclude not in exclude:
            yield gap


def with_anonymous(mounts: Sequence[Mount], targets: Collection[str]) -> list[Mount]:
    """Add those anonymous volumes of a container that its image has declared."""
    declared = {posixpath.normpath(mount.target) for mount in mounts}
    return [*mounts, *(Mount("volume", "", target) for target in targets if target not in declared)]


def describe_new_pins(
    before: Collection[Consumer], now: Collection[Consumer], exclude: Collection[str]
) -> Iterator[str]:
    """Announce the pinned services whose backups begin."""
    passed_over = {*exclude, *(name for service in before for name in service.written)}
    for service in now:
        if service.is_bindable and pin_of(service.name) in {*service.written} - passed_over:
            yield (
                f"the directories of pinned service {service.name} are backed up, unless `exclude` lists them. "
                "A copy of them takes space on Docker's disk"
            )


def _describe_gap(service: Consumer, mount: Mount, saved: Sequence[Mount]) -> Gap:
    target = posixpath.normpath(mount.target)
    by_target = f"{service.name}:{target}"
    if mount.source:
        entry = by_target if "{{" in mount.source else mount.source
        return Gap(service.name, target, _name(mount), _reason(service, mount), entry)
    what = f"anonymous volume {target}"
    if around := [_name(outer) for outer in saved if is_within(target, outer.target)]:
        reason = f"ITS FILES ARE NOT IN {around[0]}, and each new task starts without them"
        return Gap(service.name, target, what, reason, by_target, inside=around[0])
    return Gap(service.name, target, what, "only named volumes get one", by_target)


def _name(mount: Mount) -> str:
    return f"bind mount {mount.source}" if mount.kind == "bind" else f"volume {mount.source}"


def _reason(service: Consumer, mount: Mount) -> str:
    if not directory_of(mount) and (mount.options or mount.driver != "local"):
        return "it has mount options or another driver"
    if service.obstacle:
        return f"it is not bound to a host ({service.obstacle})"
    if directory_of(mount) and pin_of(service.name) not in service.written:
        return f'its `deploy.labels` lack `{PINNED}: "true"`'
    return "it is not bound to a host"
