"""Packages that Docker's Debian packages only recommend, and that an engine looks for at its start."""

from __future__ import annotations

from metalswarm.host.package_managers import Apt
from metalswarm.ssh.session import Ssh
from metalswarm.wait import Deadline

__all__ = ["ensure_recommended"]

_WITHOUT = {
    "ca-certificates": "Docker cannot verify the certificates of public registries",
    "apparmor": "containers run without an AppArmor profile",
}
# Docker's own test for AppArmor, except for its parser. Source: containerd, pkg/apparmor (hostSupports).
_HAS_APPARMOR = "[ -d /sys/kernel/security/apparmor ] && grep -q Y /sys/module/apparmor/parameters/enabled"


def ensure_recommended(ssh: Ssh, apt: Apt, deadline: Deadline) -> None:
    """Install the packages before a new engine. Like apt, continue without a package that no source offers."""
    for name, consequence in _WITHOUT.items():
        if apt.installed(name) or (name == "apparmor" and ssh.script(_HAS_APPARMOR, check=False).rc):
            continue
        if apt.available(name, deadline):
            apt.ensure(name, "*", deadline, pin=False)
        else:
            deadline.run.progress(f"{ssh.access.host}: warning: no package source has {name}, so {consequence}")
