"""The mounts of a service that hold data, and those of them that a pin stands for. No I/O.

`features/backups/pins.sh` applies the same rules to the containers of a host. Neither can use the other's result: the
timer of a worker cannot read services, and the target of a restore has no container yet. A test compares the two.
"""

import posixpath
from collections.abc import Collection, Iterable, Mapping
from dataclasses import replace

from metalswarm.compose.services.volumes import is_system_path, local_device
from metalswarm.model.labels import DISPOSABLE
from metalswarm.model.volume import Mount


def is_within(path: str, directory: str) -> bool:
    return f"{path}/".startswith(f"{directory.rstrip('/')}/")


def holds_data(mount: Mount) -> bool:
    if mount.read_only or mount.labels.get(DISPOSABLE) == "true":
        return False
    if mount.kind == "bind":
        return not is_system_path(mount.source)
    return mount.kind in ("volume", "cluster") and mount.options.get("type") != "tmpfs"


def directory_of(mount: Mount) -> str:
    """Return the directory or file on the host behind a bind mount or a local `device`; empty for other mounts."""
    path = mount.source if mount.kind == "bind" else local_device(mount.options)
    if not path or mount.driver != "local" or is_system_path(path):
        return ""
    return posixpath.normpath(path)


def is_excluded(mount: Mount, exclude: Collection[str]) -> bool:
    """Return True if `backup.volumes.exclude` has the volume, the directory, or a directory above it."""
    directory = directory_of(mount)
    paths = (entry for entry in exclude if entry.startswith("/"))
    return mount.source in exclude or any(is_within(directory, path) for path in paths)


def with_devices(mounts: Iterable[Mount], devices: Mapping[str, str]) -> list[Mount]:
    """Add the `device` of external volumes, which only the hosts know."""
    return [
        replace(mount, options={"device": devices[mount.source]}) if mount.source in devices else mount
        for mount in mounts
    ]


def pinned_directories(mounts: Iterable[Mount], exclude: Collection[str]) -> list[str]:
    """Return the paths that the backup of a pinned service contains."""
    return sorted(
        {directory_of(mount) for mount in mounts if holds_data(mount) and not is_excluded(mount, exclude)} - {""}
    )
