"""Upgrade of a host's packages, except for Docker Engine. No package is removed."""

from __future__ import annotations

from metalswarm.actions import Action, Verb
from metalswarm.context import Context
from metalswarm.host.job import Job, run_job
from metalswarm.host.package_managers import packages_of
from metalswarm.ssh.session import Ssh

__all__ = ["is_upgraded", "note_upgraded", "upgrade_packages"]

_NOTE = "/var/lib/metalswarm/upgraded"

# Metalswarm pins the engines that it manages. These are pinned for the time of the upgrade, for `engine: keep`.
_SCRIPT = """
engines='docker.io docker-ce moby-engine'
if command -v apt-get >/dev/null; then
  export DEBIAN_FRONTEND=noninteractive NEEDRESTART_MODE=l
  loose=$(dpkg-query --show --showformat '${db:Status-Abbrev}${Package}\\n' $engines 2>/dev/null | sed -n 's/^ii //p')
  if [ -n "$loose" ]; then
    trap 'apt-mark unhold $loose' EXIT
    trap 'exit 1' TERM
    apt-mark hold $loose
  fi
  get() { apt-get -y -q -o DPkg::Lock::Timeout=120 "$@"; }
  get -o APT::Update::Error-Mode=any update
  get -o Dpkg::Options::=--force-confdef -o Dpkg::Options::=--force-confold upgrade --with-new-pkgs
else
  "$(command -v dnf || command -v yum)" -y $(printf -- '--exclude=%s ' $engines) upgrade
fi
"""


def is_upgraded(ssh: Ssh, label: str) -> bool:
    """Return True if the host has finished the upgrade with this label, including its reboot."""
    return ssh.read(_NOTE) == label.encode()


def note_upgraded(ssh: Ssh, label: str) -> None:
    ssh.write(_NOTE, label, mode=0o644)


def upgrade_packages(ctx: Context, ssh: Ssh, label: str) -> None:
    """Upgrade the packages. A lost connection does not interrupt it.

    :raises HostError: a package source is unreachable, or the package manager failed; with its last lines.
    """
    host, seconds = ssh.access.host, ctx.fleet.deadlines.packages
    packages = packages_of(ssh)
    packages.wait_free(ctx.run.deadline(seconds))
    packages.repair(ctx.run.deadline(seconds))
    ctx.run.progress(f"{host}: upgrading its packages for {label}")
    ctx.run.record(Action(Verb.UPGRADE, host))
    run_job(ctx, ssh.access, Job("upgrade", _SCRIPT, seconds, version=label))
