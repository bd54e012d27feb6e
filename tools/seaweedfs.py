"""SeaweedFS from conda-forge: the S3 server for the tests of volume backups."""

from __future__ import annotations

from functools import partial
from pathlib import Path

from tools.cache import cached
from tools.downloads import from_conda_forge

__all__ = ["seaweedfs"]

_VERSION = "4.18"


def seaweedfs() -> Path:
    """Return the program `weed`. A missing one is downloaded, about 80 MB."""
    return cached(f"seaweedfs-{_VERSION}", partial(from_conda_forge, f"seaweedfs={_VERSION}", "weed")) / "weed"
