"""The machine on which Metalswarm runs: its operating system and its cache directory."""

from __future__ import annotations

import os
import platform

__all__ = ["refuse_windows", "user_cache"]


def refuse_windows() -> None:
    """End the process on Windows, before the import of a POSIX module fails with a traceback."""
    if platform.system() == "Windows":
        raise SystemExit("Metalswarm runs on Linux and macOS; on Windows, install and run it in WSL (`wsl --install`).")


def user_cache() -> str:
    """Return the cache directory of all projects. It begins with `~` for a user without a home directory."""
    usual = os.path.join(os.environ.get("XDG_CACHE_HOME") or "~/.cache", "metalswarm")
    return os.path.expanduser(os.environ.get("METALSWARM_CACHE") or usual)
