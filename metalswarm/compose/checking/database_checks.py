"""Refusal of the label that would let two servers of a known database write the same files."""

from pathlib import PurePosixPath

from metalswarm.compose.checked import CheckedService
from metalswarm.compose.services.databases import database_of
from metalswarm.compose.services.volumes import SHARED, mounts_in


def check_shared_data(service: CheckedService) -> None:
    own = (service.settings.get("environment") or {}).get("PGDATA")
    for mount in mounts_in(service.stack.name, service.stack.normal, service.settings):
        has_data = database_of([mount.target]) or (own and PurePosixPath(own).is_relative_to(mount.target))
        if mount.is_shared and has_data and not mount.read_only:
            what = f"has the files of a database, which {SHARED} would let two servers write and destroy"
            service.refuse_update(("volumes",), what, f"no such label on the volume {mount.source}", value=mount.target)
