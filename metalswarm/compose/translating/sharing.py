"""Services of a Compose project that work only on one host, because they share something of that host."""

import json
import posixpath
import re
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from itertools import product
from pathlib import PurePosixPath

from metalswarm.compose.services.volumes import is_system_path, local_device
from metalswarm.compose.translating.translated import Service
from metalswarm.model.labels import PINNED
from metalswarm.model.volume import Mount

_DOCKER_SOCKETS = ("/var/run/docker.sock", "/run/docker.sock")
_RUNTIME_PATH = re.compile(r"/run/.+|/dev/shm(/.+)?|.+\.sock(et)?")
_ON_EVERY_HOST = re.compile(r"/run/(containerd|dbus|docker|log|systemd|udev)\b")


@dataclass(frozen=True)
class Sharing:
    """Names of services, and descriptions of what they share. A single service shares it among its replicas."""

    services: frozenset[str]
    things: tuple[str, ...]


def find_sharing(services: Sequence[Service]) -> list[Sharing]:
    """Return groups of services that need one host. Each service is in at most one."""
    return _merge([*_shared_paths(services), *_shared_volumes(services), *_shared_engine(services)])


def watches_containers(service: Service) -> bool:
    """Return True if a service asks its host's Docker Engine, and is not configured for a swarm."""
    has_socket = any(mount.source in _DOCKER_SOCKETS for mount in service.mounts)
    options = json.dumps([service.settings.get("command"), service.settings.get("environment")])
    return has_socket and not re.search(r"(?<![a-z])swarm", options, re.IGNORECASE)


def _merge(links: Iterable[Sharing]) -> list[Sharing]:
    groups: list[Sharing] = []
    for link in links:
        joined = [*(group for group in groups if group.services & link.services), link]
        groups = [group for group in groups if group not in joined]
        services = frozenset(name for group in joined for name in group.services)
        things = sorted({thing for group in joined for thing in group.things})
        groups.append(Sharing(services, tuple(things)))
    return groups


def _shared_paths(services: Sequence[Service]) -> Iterator[Sharing]:
    """Link each writer of a path with the users of the same path, and of paths above and below it."""
    uses = [
        (service, path, mount)
        for service in services
        if service.labels.get(PINNED) != "false"
        for mount in service.mounts
        if (path := _application_path(mount))
    ]
    writes = [(service, path) for service, path, mount in uses if not mount.read_only]
    for (writer, written), (user, used, _) in product(writes, uses):
        is_nested = written.is_relative_to(used) or used.is_relative_to(written)
        if is_nested and (writer is not user or writer.replicas > 1):
            yield Sharing(frozenset((writer.name, user.name)), (str(min(written, used)),))


def _application_path(mount: Mount) -> PurePosixPath | None:
    """Return the host's path of a mount, unless each host provides that path by itself."""
    source = mount.source if mount.kind == "bind" else local_device(mount.options)
    if not source:
        return None
    path = re.sub(r"^/var/run\b", "/run", posixpath.normpath(source))
    if _ON_EVERY_HOST.match(path) or (is_system_path(path) and not _RUNTIME_PATH.fullmatch(path)):
        return None
    return PurePosixPath(path)


def _shared_volumes(services: Sequence[Service]) -> Iterator[Sharing]:
    """Link the users of a local volume, unless its binding keeps them together anyway."""
    uses: dict[str, list[tuple[Service, Mount]]] = {}
    for service in services:
        for mount in filter(_is_local_volume, service.mounts):
            # An external volume may be on a file server.
            if mount.source not in service.stack.external_volumes:
                uses.setdefault(mount.source, []).append((service, mount))
    for volume, users in uses.items():
        if _needs_link(volume, users):
            yield Sharing(frozenset(service.name for service, _ in users), (f"volume {volume}",))


def _needs_link(volume: str, users: Sequence[tuple[Service, Mount]]) -> bool:
    writers = [service for service, mount in users if not mount.read_only]
    if not writers:
        return False
    if volume in writers[0].consumer.written:
        return any(service.replicas > 1 for service, _ in users)
    # A volume in memory or a disposable one has no binding.
    return len({service.name for service, _ in users}) > 1


def _is_local_volume(mount: Mount) -> bool:
    is_named = mount.kind == "volume" and bool(mount.source) and "{{" not in mount.source
    is_in_memory = mount.options.get("type") == "tmpfs"
    return is_named and mount.driver == "local" and (is_in_memory or not mount.options.get("device"))


def _shared_engine(services: Sequence[Service]) -> Iterator[Sharing]:
    """Link a proxy or scheduler with the containers that it finds through Docker's socket."""
    for watcher, watched in product(filter(watches_containers, services), filter(_asks_to_be_found, services)):
        if watcher is not watched:
            yield Sharing(frozenset((watcher.name, watched.name)), ("the Docker Engine",))


def _asks_to_be_found(service: Service) -> bool:
    has_labels = any(not label.startswith("metalswarm.") for label in service.settings.get("labels", ()))
    # nginx-proxy reads this variable instead of a label.
    return has_labels or "VIRTUAL_HOST" in service.settings.get("environment", ())
