"""Operating systems on which Metalswarm runs."""

from __future__ import annotations

import platform

__all__ = ["refuse_windows"]


def refuse_windows() -> None:
    """End the process on Windows, before the import of a POSIX module fails with a traceback."""
    if platform.system() == "Windows":
        raise SystemExit("Metalswarm runs on Linux and macOS; on Windows, install and run it in WSL (`wsl --install`).")
