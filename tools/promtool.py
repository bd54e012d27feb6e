"""promtool from Debian, for the test of the sample alerts. Its package is only unpacked, so no server starts."""

from __future__ import annotations

import shutil
from pathlib import Path

from tools.cache import cached
from tools.packages import run

__all__ = ["promtool"]


def promtool() -> Path:
    """Return the program. A missing one is downloaded, about 30 MB."""
    return cached("promtool", _download) / "promtool"


def _download(folder: Path) -> None:
    work = folder / "apt"
    (work / "partial").mkdir(parents=True)
    # With its own lists, apt needs no lock of the system.
    options = [f"-oDir::State::Lists={work}", f"-oDir::Cache={work}"]
    run(["apt-get", "-qq", *options, "update"])
    # Debian 12 has no package of that name yet.
    package = "promtool" if "promtool" in run(["apt-cache", *options, "pkgnames", "promtool"]).split() else "prometheus"
    run(["env", f"--chdir={work}", "apt-get", "-qq", *options, "download", package])
    run(["dpkg-deb", "--extract", *work.glob("*.deb"), work / "files"])
    shutil.copy(work / "files/usr/bin/promtool", folder)
    shutil.rmtree(work)
