"""The machine on which Metalswarm runs: its operating system and its cache directory."""

import os
import platform
import shutil


def refuse_windows() -> None:
    """End the process on Windows, before the import of a POSIX module fails with a traceback."""
    if platform.system() == "Windows":
        raise SystemExit("Metalswarm runs on Linux and macOS; on Windows, install and run it in WSL (`wsl --install`).")


def docker_temporary() -> str | None:
    """Return the directory for temporary files that the `docker` command opens; None for the usual one.

    Docker's Snap has its own /tmp, and may not read the hidden directories of the home directory.
    """
    # Each command of a Snap is a link to the program `snap`.
    if os.path.basename(os.path.realpath(shutil.which("docker") or "docker")) != "snap":
        return None
    directory = os.path.expanduser("~/snap/docker/common")
    os.makedirs(directory, mode=0o700, exist_ok=True)
    return directory


def user_cache() -> str:
    """Return the cache directory of all projects. It begins with `~` for a user without a home directory."""
    usual = os.path.join(os.environ.get("XDG_CACHE_HOME") or "~/.cache", "metalswarm")
    return os.path.expanduser(os.environ.get("METALSWARM_CACHE") or usual)
