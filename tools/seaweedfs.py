"""SeaweedFS from conda-forge: the S3 server for the tests of volume backups."""

from __future__ import annotations

import shutil
from pathlib import Path

from tools.cache import ToolError, cached
from tools.packages import run

__all__ = ["seaweedfs"]

_VERSION = "4.18"


def seaweedfs() -> Path:
    """Return the program `weed`. A missing one is downloaded, about 80 MB."""
    return cached(f"seaweedfs-{_VERSION}", _download) / "weed"


def _download(folder: Path) -> None:
    if not shutil.which("micromamba"):
        raise ToolError("downloading SeaweedFS", seen="no `micromamba` on PATH", next_step="install micromamba")
    root = folder / "mamba"
    options = ["--yes", "--no-deps", "--override-channels", "--channel=conda-forge", f"--root-prefix={root}"]
    run(["micromamba", "create", *options, f"--prefix={root}/env", f"seaweedfs={_VERSION}"])
    shutil.copy(root / "env/bin/weed", folder)
    shutil.rmtree(root)
