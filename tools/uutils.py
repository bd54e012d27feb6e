"""uutils, the coreutils of Ubuntu 26.04, built from the published crate."""

from __future__ import annotations

import shutil
from pathlib import Path

from tools.cache import ToolError, cached
from tools.packages import run

__all__ = ["uutils"]

_VERSION = "0.8.0"
"""The version on Ubuntu's installation media. Debian has only older and newer ones, with other faults."""

# Ubuntu keeps GNU's cp, mv and rm.
_PROGRAMS = (
    "base64 basename cat chgrp chmod chown comm cut date dd df dirname du env head id install ln ls mkdir mkfifo "
    "mktemp nice nohup nproc numfmt od paste readlink realpath rmdir seq sha256sum sleep sort stat sync tac tail tee "
    "timeout touch tr truncate uname uniq wc"
)
# Optimisation would triple the time of the build.
_PROFILE = {"OPT_LEVEL": "0", "LTO": "off", "CODEGEN_UNITS": "16", "STRIP": "true"}


def uutils() -> Path:
    """Return the program `coreutils`, which acts as the program whose name it has. A missing one is built."""
    return cached(f"uutils-{_VERSION}", _build) / "bin" / "coreutils"


def _build(folder: Path) -> None:
    if not shutil.which("cargo"):
        raise ToolError("building uutils", seen="no `cargo` on PATH", next_step="install Rust 1.88 or newer")
    options = ["--locked", "--no-track", "--no-default-features", f"--features={_PROGRAMS}", f"--root={folder}"]
    profile = {f"CARGO_PROFILE_RELEASE_{name}": value for name, value in _PROFILE.items()}
    run(["cargo", "install", f"coreutils@{_VERSION}", "--bin=coreutils", *options], profile)
