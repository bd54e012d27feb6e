"""Refusals of files that would let two servers of a known database write the same data."""

import posixpath
import re
from collections import defaultdict
from collections.abc import Iterable, Iterator
from pathlib import PurePosixPath

from metalswarm.compose.checked import CheckedService
from metalswarm.compose.services.databases import data_directory, database_of, runs_database
from metalswarm.compose.services.volumes import UPDATE_KEYS, absolute, consumer_in, local_device, mounts_in
from metalswarm.model.labels import DISPOSABLE, MIN_REPLICAS, PINNED, SHARED, STAYS_WITH
from metalswarm.model.volume import Mount

# PostgreSQL's home also has archives and certificates, which servers may share.
_BESIDE_DATA = re.compile(r"/var/lib/postgresql/(?!(data|\d+)(/|$)).")


def check_shared_data(service: CheckedService) -> None:
    for mount in _data_mounts(service):
        if mount.is_shared:
            what = f"has the files of a database, which {SHARED} would let two servers write and destroy"
            service.refuse_update(("volumes",), what, f"no such label on the volume {mount.source}", value=mount.target)


def check_one_server(services: Iterable[CheckedService]) -> None:
    """Refuse replicas, versions and services that would run side by side on the files of one database."""
    writers: dict[str, list[CheckedService]] = defaultdict(list)
    for service in filter(_is_server, services):
        for mount in filter(_is_lasting, _data_mounts(service)):
            harm = f"two servers would write the files in {mount.source}, and destroy them"
            _check_replicas(service, mount, harm)
            _check_order(service, harm)
            others = writers[_directory_of(mount, service)]
            if other := next((other for other in others if _may_meet(service, other, mount)), None):
                what = f"has the data of {other} too: {harm}"
                service.refuse_update(("volumes",), what, "a volume of its own", value=mount.target)
            others.append(service)


def _may_meet(service: CheckedService, other: CheckedService, mount: Mount) -> bool:
    """Return False if the services have their directories on different hosts. A volume keeps its users together."""
    is_shared = _is_on_all_hosts(mount, service) or _is_on_all_hosts(mount, other)
    return mount.kind != "bind" or is_shared or bool(service.fitting & other.fitting)


def _check_replicas(service: CheckedService, mount: Mount, harm: str) -> None:
    """Replicas without a label that says how they use local files are refused elsewhere, for every image."""
    if service.tasks < 2:
        return
    labels, is_on_all_hosts = service.labels, _is_on_all_hosts(mount, service)
    is_one_per_host = (service.deploy.get("placement") or {}).get("max_replicas_per_node") == 1
    if service.declared.is_global:
        if is_on_all_hosts:
            service.refuse_update(("deploy", "mode"), f"gives it several tasks: {harm}", "replicated", value="global")
    elif is_on_all_hosts or labels.get(STAYS_WITH):
        service.refuse_update(("deploy", "replicas"), f"is too many: {harm}", "1", value=service.replicas)
    elif labels.keys() & {STAYS_WITH, MIN_REPLICAS} and not is_one_per_host:
        allowed = "1; or `max_replicas_per_node: 1` in `deploy.placement`"
        service.refuse_update(("deploy", "replicas"), f"may share a host: {harm}", allowed, value=service.replicas)


def _check_order(service: CheckedService, harm: str) -> None:
    """Refuse `start-first`, unless a binding overrides it. A service with a minimum has its own refusal."""
    if (
        MIN_REPLICAS in service.labels
        or consumer_in(service.stack.name, service.stack.normal, service.name).stops_first
    ):
        return
    orders = service.declared.starts_first, service.declared.rollback_starts_first
    for key in (key for key, starts_first in zip(UPDATE_KEYS, orders, strict=True) if starts_first):
        what = f"starts the new container beside the old one: {harm}"
        service.refuse_update(("deploy", key, "order"), what, "stop-first", value="start-first")


def _is_server(service: CheckedService) -> bool:
    keeps_running = service.replicas > 0 and not service.declared.is_job
    return keeps_running and runs_database(service.settings)


def _is_lasting(mount: Mount) -> bool:
    """Return False for a cache, and for a name like `data-{{.Task.Slot}}`, which gives each task its own volume."""
    return bool(mount.source) and "{{" not in mount.source and mount.labels.get(DISPOSABLE) != "true"


def _is_on_all_hosts(mount: Mount, service: CheckedService) -> bool:
    """Return True if all hosts may see the same files, as with NFS."""
    if mount.kind == "bind":
        return service.labels.get(PINNED) == "false"
    device = mount.options.get("device") and mount.options.get("type") != "tmpfs"
    return mount.driver != "local" or bool(device and not local_device(mount.options))


def _directory_of(mount: Mount, service: CheckedService) -> str:
    """Return the volume or the path on the host, followed by the server's directory in it."""
    given = (volume for volume in service.settings["volumes"] if volume.get("target") == mount.target)
    subpaths = (str((volume.get("volume") or {}).get("subpath") or "") for volume in given)
    own = PurePosixPath(data_directory(service.settings))
    inner = own.relative_to(mount.target) if own.is_relative_to(mount.target) else ""
    source = absolute(mount.source) if mount.kind == "bind" else mount.source
    return posixpath.normpath("/".join((source, *subpaths, str(inner))))


def _data_mounts(service: CheckedService) -> Iterator[Mount]:
    own = PurePosixPath(data_directory(service.settings))
    for mount in mounts_in(service.stack.name, service.stack.normal, service.settings):
        is_usual = database_of([mount.target]) and not _BESIDE_DATA.match(mount.target)
        if (is_usual or own.is_relative_to(mount.target)) and not mount.read_only:
            yield mount
