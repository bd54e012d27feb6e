"""The programs that the backups need on a host."""

from __future__ import annotations

import re

from metalswarm.errors import HostError, HostFault
from metalswarm.host.package_managers import packages_of
from metalswarm.ssh.session import Ssh
from metalswarm.wait import Deadline

# restic for the format of the repository, rclone for `--cache-objects`.
_OLDEST = {"restic": (0, 14), "rclone": (1, 54)}


def install_programs(ssh: Ssh, deadline: Deadline, *, keeps: bool) -> None:
    """Install the missing programs, and refuse those that are too old."""
    names = ("restic", "rsync", "tar", *(["rclone"] if keeps else []))
    for name in ssh.script('for name; do command -v "$name" >/dev/null || echo "$name"; done', *names).stdout.split():
        packages_of(ssh).ensure(name, "*", deadline, pin=False)
    for name in names:
        if name in _OLDEST:
            check_version(ssh.access.host, name, ssh.run([name, "version"]).stdout)


def check_version(host: str, program: str, output: str) -> None:
    version = output.strip().partition("\n")[0]
    major, minor = _OLDEST[program]
    if tuple(map(int, re.findall(r"\d+", version)[:2])) < (major, minor):
        raise HostError(
            f"volume backups need {program} {major}.{minor} or newer",
            fault=HostFault.NOT_READY,
            host=host,
            seen=version,
            next_step=f"install a newer {program} as /usr/local/bin/{program}",
        )
