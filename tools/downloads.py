"""Single programs out of packages, without an installation on this machine."""

from __future__ import annotations

import shutil
from collections.abc import Sequence
from pathlib import Path

from tools.cache import ToolError
from tools.packages import run

__all__ = ["from_conda_forge", "from_debian"]


def from_conda_forge(package: str, program: str, folder: Path) -> None:
    """Put one program of a package, as in `traefik=3.7.1`, into the folder."""
    if not shutil.which("micromamba"):
        raise ToolError(f"downloading {package}", seen="no `micromamba` on PATH", next_step="install micromamba")
    root = folder / "mamba"
    options = ["--yes", "--no-deps", "--override-channels", "--channel=conda-forge", f"--root-prefix={root}"]
    run(["micromamba", "create", *options, f"--prefix={root}/env", package])
    shutil.copy(root / "env/bin" / program, folder)
    shutil.rmtree(root)


def from_debian(packages: Sequence[str], folder: Path) -> None:
    """Put the programs of these packages into the folder."""
    work = folder / "apt"
    (work / "partial").mkdir(parents=True)
    # With its own lists, apt needs no lock of the system.
    apt = ["apt-get", "-qq", f"-oDir::State::Lists={work}", f"-oDir::Cache={work}"]
    run([*apt, "update"])
    run(["env", f"--chdir={work}", *apt, "download", *packages])
    for package in work.glob("*.deb"):
        run(["dpkg-deb", "--extract", package, work / "files"])
    shutil.copytree(work / "files/usr/bin", folder, dirs_exist_ok=True)
    shutil.rmtree(work)
