"""Refusals of files that would let two servers of a known database write the same data."""

from collections.abc import Iterable, Iterator
from pathlib import PurePosixPath

from metalswarm.compose.checked import CheckedService
from metalswarm.compose.services.databases import database_of, runs_database
from metalswarm.compose.services.volumes import mounts_in
from metalswarm.model.labels import SHARED, STAYS_WITH
from metalswarm.model.volume import Mount


def check_shared_data(service: CheckedService) -> None:
    for mount in _data_mounts(service):
        if mount.is_shared:
            what = f"has the files of a database, which {SHARED} would let two servers write and destroy"
            service.refuse_update(("volumes",), what, f"no such label on the volume {mount.source}", value=mount.target)


def check_one_server(services: Iterable[CheckedService]) -> None:
    """Refuse replicas and services that would run side by side on the files of one database."""
    first: dict[tuple[str, ...], CheckedService] = {}
    for service in filter(_is_server, services):
        for mount in (mount for mount in _data_mounts(service) if mount.source and "{{" not in mount.source):
            harm = f"two servers would write the files in {mount.source}, and destroy them"
            if service.replicas > 1 and service.labels.get(STAYS_WITH):
                service.refuse_update(("deploy", "replicas"), f"is too many: {harm}", "1", value=service.replicas)
            other = first.setdefault((mount.source, *_place_in(mount, service)), service)
            if other is not service and mount.kind == "volume":
                what = f"has the data of service {other.stack.name}_{other.name} too: {harm}"
                service.refuse_update(("volumes",), what, "a volume of its own", value=mount.target)


def _is_server(service: CheckedService) -> bool:
    keeps_running = service.replicas > 0 and not service.declared.is_job
    return keeps_running and runs_database(service.settings)


def _own_directory(service: CheckedService) -> str:
    return (service.settings.get("environment") or {}).get("PGDATA") or ""


def _place_in(mount: Mount, service: CheckedService) -> tuple[str, ...]:
    """Return what tells apart the directories of two servers in one volume."""
    given = (volume for volume in service.settings["volumes"] if volume.get("target") == mount.target)
    subpaths = (str((volume.get("volume") or {}).get("subpath") or "") for volume in given)
    return _own_directory(service), *subpaths


def _data_mounts(service: CheckedService) -> Iterator[Mount]:
    own = _own_directory(service)
    for mount in mounts_in(service.stack.name, service.stack.normal, service.settings):
        has_data = database_of([mount.target]) or (own and PurePosixPath(own).is_relative_to(mount.target))
        if has_data and not mount.read_only:
            yield mount
