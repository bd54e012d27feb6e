"""Docker's two image stores, and which one an engine chooses. No I/O.

Source: moby, daemon/image_store_choice.go.
"""

import re
from collections.abc import Mapping
from enum import StrEnum
from fnmatch import fnmatchcase
from typing import Any

from metalswarm.errors import PlanRefused

CONTAINERD_ROOT = "/var/lib/containerd"
_FEATURE = "containerd-snapshotter"
_CLASSIC_DRIVERS = ("overlay2", "fuse-overlayfs", "btrfs", "zfs", "vfs")
_CONTAINERD_BY_DEFAULT = 29


class ImageStore(StrEnum):
    CLASSIC = "classic"
    CONTAINERD = "containerd"


def major_version(version: str) -> int:
    """Return the first number in the version of an engine or its package; 0 without one."""
    number = re.match(r"\d+", version.split(":", 1)[-1])
    return int(number[0]) if number else 0


def store_in_use(info: Mapping[str, Any]) -> ImageStore:
    """Return the store of a running engine, from its `/info`."""
    driver_type = dict(info.get("DriverStatus") or ()).get("driver-type", "")
    return ImageStore.CONTAINERD if driver_type.startswith("io.containerd.snapshotter") else ImageStore.CLASSIC


def requested_store(daemon: Mapping[str, Any]) -> ImageStore | None:
    """Return the store that daemon.json asks for; None if it leaves the choice to the engine."""
    feature = (daemon.get("features") or {}).get(_FEATURE)
    if feature:
        return ImageStore.CONTAINERD
    if feature is False or daemon.get("storage-driver") in _CLASSIC_DRIVERS:
        return ImageStore.CLASSIC
    return None


def chosen_store(daemon: Mapping[str, Any], version: str, *, has_classic_data: bool) -> ImageStore:
    """Return the store with which an engine of this version starts."""
    if requested := requested_store(daemon):
        return requested
    if has_classic_data or major_version(version) < _CONTAINERD_BY_DEFAULT:
        return ImageStore.CLASSIC
    return ImageStore.CONTAINERD


def may_use_containerd(daemon: Mapping[str, Any], pattern: str) -> bool:
    """Return True if a new engine with this value of `docker.version` may choose containerd's store."""
    if requested := requested_store(daemon):
        return requested is ImageStore.CONTAINERD
    major = pattern.split(":", 1)[-1].partition(".")[0]
    return any(fnmatchcase(str(later), major) for later in range(_CONTAINERD_BY_DEFAULT, 100))


def store_left_by(old: Mapping[str, Any], new: Mapping[str, Any], version: str) -> ImageStore | None:
    """Return the store that an edit of daemon.json makes an engine leave; None also if only its host can tell."""
    before, after = (
        {chosen_store(daemon, version, has_classic_data=upgraded) for upgraded in (False, True)}
        for daemon in (old, new)
    )
    return before.pop() if before.isdisjoint(after) else None


def hidden_images(host: str, store: ImageStore) -> PlanRefused:
    """Return the refusal of a configuration with which an engine would leave `store`."""
    return PlanRefused(
        f"{host}: its images and containers would be hidden, because Docker Engine would leave the {store} image store",
        next_step=f"restore `features.{_FEATURE}` and `storage-driver` in `docker.daemon` or in the tuning profile; "
        "or increase the `generation` of the host, which installs it anew and erases its disks",
    )
