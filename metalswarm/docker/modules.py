"""Kernel modules that Docker Engine needs, and that its package does not bring."""

from __future__ import annotations

import re

from metalswarm.advice import on_host
from metalswarm.errors import HostError, HostFault
from metalswarm.host.facts import read_release
from metalswarm.host.packages import Packages
from metalswarm.ssh.session import Ssh
from metalswarm.wait import Deadline

__all__ = ["ensure_modules"]

_EXTRA = "kernel-modules-extra"
# From release 10, the RHEL family has the modules for iptables and bridges in that package (docker-ce-packaging#1340).
_SPLIT = re.compile(r"(almalinux|centos|rhel|rocky)-[1-9]\d")
# Prints the running kernel if it lacks them.
_LACKING = "modinfo xt_addrtype >/dev/null 2>&1 || uname -r"


def ensure_modules(ssh: Ssh, packages: Packages, deadline: Deadline) -> None:
    """Install the modules for the running kernel, and for a newer one that waits for a reboot.

    :raises HostError: NOT_READY: no package source has them for such a kernel.
    """
    if not _SPLIT.match(read_release(ssh).release) or not (kernel := ssh.script(_LACKING).stdout.strip()):
        return
    host, running = ssh.access.host, kernel.rpartition(".")[0]
    # The running kernel is last, so that the next run finds it lacking after an interruption.
    wanted = [*dict.fromkeys([packages.installed("kernel-core") or running, running])]
    packages.wait_free(deadline)
    offered = packages.available(_EXTRA, deadline)
    if missing := [version for version in wanted if version not in offered]:
        raise HostError(
            f"Docker Engine needs {_EXTRA}, and no package source has it for the kernel {' and '.join(missing)}",
            fault=HostFault.NOT_READY,
            host=host,
            seen=", ".join(offered[:10]) or "no such package",
            next_step=f"run {on_host(host, f'dnf -y install {_EXTRA} && dnf -y upgrade kernel-core && reboot')}, "
            "which restarts the host with the newest kernel",
        )
    for version in wanted:
        packages.install(_EXTRA, version, deadline, downgrade=False)
