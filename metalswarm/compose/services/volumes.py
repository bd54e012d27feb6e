"""Data that services keep on their hosts."""

import posixpath
import re
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field, replace
from typing import Any

from metalswarm.compose.syntax.names import PORTAINER
from metalswarm.compose.syntax.objects import object_name
from metalswarm.compose.syntax.service import declared_service
from metalswarm.model.constraints import with_volumes
from metalswarm.model.labels import DISPOSABLE, NAMESPACE, PINNED, SHARED, STAYS_WITH
from metalswarm.model.service import Service
from metalswarm.model.volume import Mount

BY_HAND = "deployed by hand"
"""Obstacle of a service that is bound only when its host is drained or leaves."""
SEVERAL_REPLICAS = "several replicas"
"""Obstacle of a service that has no such label."""
ONE_HOST = re.compile(r"\s*node\.(hostname|id|labels\.metalswarm\.host)\s*==")
"""Beginning of a constraint that only one host meets."""
UPDATE_KEYS = ("update_config", "rollback_config")
"""Keys under `deploy` with an `order`. A bound service with an exclusive volume always gets `stop-first`."""

_PIN = ".pinned"
NO_DATA = (
    *("/dev/", "/proc/", "/run/", "/sys/", "/var/run/", "/lib/modules/", "//"),
    *("/etc/hosts/", "/etc/localtime/", "/etc/machine-id/", "/etc/resolv.conf/", "/etc/timezone/"),
)


def pin_of(service: str) -> str:
    """Return the name of the volume that stands for the bind mounts of a pinned service. It never moves."""
    return f"{service}{_PIN}"


def is_pin(volume: str) -> bool:
    return volume.endswith(_PIN)


def absolute(path: str) -> str:
    """Return a path in a container as Docker compares it."""
    return posixpath.normpath(f"/{path.strip().lstrip('/')}")


def is_disposable(labels: Mapping[str, str], path: str) -> bool:
    """Return True if the labels of a service say that each task may start with an empty volume at this path."""
    value = str(labels.get(DISPOSABLE) or "")
    return value == "true" or absolute(path) in (absolute(listed) for listed in value.split(",") if listed.strip())


@dataclass(frozen=True)
class Consumer:
    """A service with the data that it keeps on its hosts.

    :ivar obstacle: why it cannot be bound to a host; empty if it can.
    :ivar volumes: its named local volumes, except disposable ones.
    :ivar written: those of `volumes` that it may write.
    :ivar shared: the volumes in `written` that two of its versions may use at once.
    :ivar other_data: descriptions of writable data that is in neither a plain nor an anonymous volume.
    :ivar anonymous: paths of its writable anonymous volumes, except disposable ones.
    :ivar constraints: without those that bind it.
    :ivar cpus, memory: reservations of a task, in billionths of a CPU and in bytes.
    :ivar ports: published in host mode, as in `80/tcp`.
    :ivar labels: of each of `volumes`.
    :ivar follows: the one of `volumes` that its label names. It need not mount that one.
    :ivar tasks: number of its tasks on the host of that volume.
    """

    name: str
    obstacle: str = ""
    volumes: tuple[str, ...] = ()
    written: tuple[str, ...] = ()
    disposable: tuple[str, ...] = ()
    other_data: tuple[str, ...] = ()
    constraints: tuple[str, ...] = ()
    cpus: int = 0
    memory: int = 0
    ports: tuple[str, ...] = ()
    labels: Mapping[str, Mapping[str, str]] = field(default_factory=dict)
    follows: str = ""
    tasks: int = 1
    shared: tuple[str, ...] = ()
    anonymous: tuple[str, ...] = ()

    @property
    def exclusive(self) -> tuple[str, ...]:
        """The volumes that its old task must have left before a new task starts."""
        return tuple(volume for volume in self.written if volume not in self.shared)

    @property
    def stops_first(self) -> bool:
        """True if its binding overrides `order: start-first`."""
        return bool(self.exclusive) and not self.obstacle

    @property
    def is_bindable(self) -> bool:
        return bool(self.written) and not self.obstacle

    def mounting(self, mounts: Iterable[Mount], labels: Mapping[str, str]) -> Consumer:
        """Return the service with these mounts.

        :param labels: of the service and of its containers.
        """
        named, disposable, other, anonymous = [], [], [], []
        if labels.get(PINNED) == "true":
            named.append(Mount("volume", pin_of(self.name), ""))
        if follows := labels.get(STAYS_WITH) or "":
            named.append(Mount("volume", follows, "", read_only=True))
        for mount in (mount for mount in mounts if _may_hold_local_data(mount, labels)):
            if mount.labels.get(DISPOSABLE) == "true":
                disposable.append(mount.source)
            elif mount.is_plain_volume:
                named.append(mount)
            elif mount.is_anonymous and not mount.options:
                anonymous.append(mount.target)
            # Portainer's agents mount the directory of all volumes in order to browse it.
            elif not mount.read_only and self.name != f"{PORTAINER}_agent" and (what := _describe(mount)):
                other.append(what)
        written = [mount for mount in named if not mount.read_only]
        return replace(
            self,
            volumes=_sources(named),
            written=_sources(written),
            shared=_sources(mount for mount in written if mount.is_shared),
            follows=follows,
            disposable=tuple(disposable),
            other_data=tuple(other),
            anonymous=tuple(anonymous),
            labels={mount.source: mount.labels for mount in named if mount.labels},
        )


def _may_hold_local_data(mount: Mount, labels: Mapping[str, str]) -> bool:
    if mount.is_anonymous and (mount.read_only or is_disposable(labels, mount.target)):
        return False
    return mount.kind in ("bind", "volume") and mount.driver == "local"


def _sources(mounts: Iterable[Mount]) -> tuple[str, ...]:
    return tuple(sorted({mount.source for mount in mounts}))


def exclusive_mounts(mounts: Iterable[Mount]) -> list[Mount]:
    """Return the mounts whose data two versions must not write at once, whether or not it is bound to a host."""
    written = (mount for mount in mounts if not mount.read_only and not mount.is_shared)
    return [mount for mount in written if mount.kind == "volume" or (mount.kind == "bind" and _describe(mount))]


def stopping_first(service: Mapping[str, Any]) -> dict[str, Any]:
    """Return the settings of a service without `order: start-first`, with which two versions would write its data."""
    deploy = service.get("deploy") or {}
    starting = [key for key in UPDATE_KEYS if (deploy.get(key) or {}).get("order") == "start-first"]
    return {**service, "deploy": {**deploy, **{key: {**deploy[key], "order": "stop-first"} for key in starting}}}


def without_shared_label(volume: Mapping[str, Any]) -> dict[str, Any]:
    """Return the definition of a volume without that label, which also works for a volume that exists already."""
    labels = {key: value for key, value in (volume.get("labels") or {}).items() if key != SHARED}
    others = {key: value for key, value in volume.items() if key != "labels"}
    return {**volume, "labels": labels} if labels else others


def local_device(options: Mapping[str, str]) -> str:
    """Return the path on the host that a volume with these options mounts; empty if there is none."""
    device = str(options.get("device", ""))
    return device if device.startswith("/") and not device.startswith("//") else ""


def is_system_path(path: str) -> bool:
    """Return True if a path of a host holds no data."""
    plain = absolute(path) if path.startswith("/") else path  # as in `${ROOT}/srv` with `ROOT=/`
    return f"{plain}/".startswith(NO_DATA) or path.endswith((".sock", ".socket"))


def _describe(mount: Mount) -> str:
    """Describe a mount that cannot be bound. Return an empty string if it keeps no data on the host."""
    if mount.kind == "bind":
        return "" if is_system_path(mount.source) else f"bind mount {mount.source}"
    if device := local_device(mount.options):
        return f"volume {mount.source} on {device}"
    if mount.options.get("device"):  # NFS, CIFS, tmpfs
        return ""
    return f"volume {mount.source or mount.target}"


def consumers_in(stack: str, normal: Mapping[str, Any]) -> Iterator[Consumer]:
    """Yield the services of a Docker stack.

    :param normal: result of `docker stack config`.
    """
    return (consumer_in(stack, normal, key) for key in normal.get("services") or ())


def consumer_in(stack: str, normal: Mapping[str, Any], key: str) -> Consumer:
    settings = normal["services"][key]
    service = declared_service(f"{stack}_{key}", settings, stack)
    consumer = as_consumer(service, mounts_in(stack, normal, settings), obstacle_of(service))
    return consumer if consumer.obstacle else replace(consumer, tasks=max(service.scale, 1))


def as_consumer(service: Service, mounts: Iterable[Mount], obstacle: str) -> Consumer:
    cpus, memory = service.reservations
    ports = tuple(f"{number}/{protocol}" for number, protocol in sorted(service.host_ports))
    constraints = with_volumes(service.constraints)
    consumer = Consumer(service.name, obstacle, constraints=constraints, cpus=cpus, memory=memory, ports=ports)
    return consumer.mounting(mounts, service.all_labels)


def obstacle_of(service: Service) -> str:
    """Return why a service cannot be bound to a host; empty if it can."""
    if service.is_per_node:
        return "global service"
    return SEVERAL_REPLICAS if service.scale > 1 and not service.all_labels.get(STAYS_WITH) else ""


def custom_volumes(stack: str, normal: Mapping[str, Any]) -> set[str]:
    """Return the volumes with another driver or with mount options that the services of a Docker stack mount."""
    services = (normal.get("services") or {}).values()
    mounts = (_mount(stack, normal, one) for service in services for one in service.get("volumes") or ())
    return {one.source for one in mounts if one.driver != "local" or one.options}


def mounts_in(stack: str, normal: Mapping[str, Any], service: Mapping[str, Any]) -> list[Mount]:
    """Return the mounts of one service of a Docker stack."""
    return [_mount(stack, normal, given) for given in service.get("volumes") or ()]


def _mount(stack: str, normal: Mapping[str, Any], given: Mapping[str, Any]) -> Mount:
    source = str(given.get("source") or "")
    mount = Mount(given.get("type") or "volume", source, given.get("target", ""), bool(given.get("read_only")))
    if mount.kind != "volume" or not source:
        return mount
    entry = (normal.get("volumes") or {}).get(source) or {}
    return replace(
        mount,
        source=object_name(stack, "volumes", source, normal),
        driver=entry.get("driver") or "local",
        options=entry.get("driver_opts") or {},
        labels={**(entry.get("labels") or {}), **({} if entry.get("external") else {NAMESPACE: stack})},
    )
