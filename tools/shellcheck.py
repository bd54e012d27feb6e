"""ShellCheck for `make lint`, without root."""

from __future__ import annotations

import shutil
from pathlib import Path

from tools.cache import SHARED, ToolError, made_once
from tools.downloads import from_debian


def shellcheck() -> Path:
    """Return the program on PATH, or else the one from the distribution's package."""
    if installed := shutil.which("shellcheck"):
        return Path(installed)
    if not shutil.which("apt-get"):
        raise ToolError("checking shell scripts", seen="no `shellcheck` on PATH", next_step="install ShellCheck")
    return made_once(SHARED / "shellcheck", lambda folder: from_debian(["shellcheck"], folder)) / "shellcheck"
