"""Python environments: one with the project and the packages of requirements.lock, one with the newest packages."""

from __future__ import annotations

import fcntl
import hashlib
import sys
from datetime import date
from pathlib import Path

from tools.cache import ROOT, SHARED, made_once, say, usable
from tools.packages import LOCK, install_packages, run

__all__ = ["newest_environment", "python_environment"]


def python_environment() -> Path:
    """Return the environment's Python; update an environment that was made from another lock file.

    :raises ToolError: the installation failed; with the end of its output.
    """
    folder = usable(ROOT / ".venv")
    python, stamp = folder / "bin" / "python", folder / "made-from"
    # A copy of an environment belongs to the checkout that it was copied from.
    sources = [path.read_bytes() for path in (LOCK, ROOT / "pyproject.toml")]
    made_from = hashlib.sha256(b"".join([*sources, str(ROOT).encode(), sys.version.encode()])).hexdigest()
    with (folder / "lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if stamp.exists() and stamp.read_text() == made_from:
            return python
        say("installing requirements.lock")
        # A killed run may have left half a package, which looks installed.
        again = ["--reinstall"] if python.exists() else []
        _create(folder)
        install_packages(python, *again, "--no-deps", "--require-hashes", "--requirement", str(LOCK))
        # The build backend is in the lock file, so nothing unpinned is fetched.
        # With this mode, `lab` and `tools` are found too. They belong to the checkout, not to the package.
        editable = ["--config-settings", "editable_mode=compat", "--editable", str(ROOT)]
        install_packages(python, "--no-deps", "--no-build-isolation", *editable)
        stamp.write_text(made_from)
    return python


def _create(folder: Path) -> None:
    # `venv` keeps existing links. Another Python would then run with the standard library of this one.
    links = [path for path in folder.glob("bin/python*") if path.is_symlink()]
    for link in [link for link in links if link.resolve() != Path(sys.executable).resolve()]:
        link.unlink()
    run([sys.executable, "-m", "venv", "--without-pip", folder])


def newest_environment() -> Path:
    """Return an environment with the newest packages that pyproject.toml allows, as `pip install metalswarm` gets them.

    It is made anew each week.

    :raises ToolError: the installation failed; with the end of its output.
    """
    project = ROOT / "pyproject.toml"
    week = date.today().strftime("%G-%V")
    made_from = hashlib.sha256(project.read_bytes() + sys.version.encode()).hexdigest()[:12]

    def install(folder: Path) -> None:
        _create(folder)
        install_packages(folder / "bin" / "python", "--requirement", str(project))

    return made_once(SHARED / f"newest-{week}-{made_from}", install)
