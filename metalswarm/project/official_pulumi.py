"""The official Pulumi CLI, for machines without one."""

import fcntl
import os
import subprocess
import sys
from pathlib import Path
from tempfile import TemporaryDirectory

lazy from pulumi.automation import PulumiCommand
lazy from pulumi.automation.errors import InvalidVersionError

from metalswarm.errors import MetalError
from metalswarm.project.new_project import OLDEST_PULUMI


def install_pulumi() -> None:
    """Install the CLI into this Python environment, unless PATH has one that is new enough.

    :raises MetalError: it cannot be downloaded.
    """
    programs = Path(sys.prefix, "bin")
    os.environ["PATH"] = f"{programs}{os.pathsep}{os.environ['PATH']}"
    if _is_installed():
        return
    lock = os.open(sys.prefix, os.O_RDONLY)
    try:
        # Several jobs may have the same environment.
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not _is_installed():
            _install(programs)
    finally:
        os.close(lock)


def _is_installed() -> bool:
    try:
        version = PulumiCommand().version
    except OSError, subprocess.CalledProcessError, InvalidVersionError:
        return False
    return version is not None and version.compare(OLDEST_PULUMI) >= 0


def _install(programs: Path) -> None:
    with TemporaryDirectory(dir=programs.parent) as draft:
        try:
            PulumiCommand.install(root=draft)
        except (OSError, subprocess.CalledProcessError) as error:
            raise MetalError(
                "the Pulumi CLI cannot be downloaded",
                seen=str(getattr(error, "output", None) or error),
                next_step="install Pulumi on this runner, as https://www.pulumi.com/docs/install/ explains, "
                "and add its directory to PATH",
            ) from None
        # `pulumi` comes last, so that it is never there without its other programs.
        for program in sorted(Path(draft, "bin").iterdir(), key=lambda path: path.name == "pulumi"):
            program.replace(programs / program.name)
