"""SELinux on a host. Metalswarm follows the distribution's policy, and never changes the mode.

Units start their scripts through `/usr/bin/env`, which makes them ordinary services (`unconfined_service_t`). A shell
that systemd starts itself is an init script (`initrc_t`), whose rsync is confined like a server.
Source: selinux-policy of CentOS Stream 9, modules init, unconfined and rsync.
"""

from collections.abc import Sequence
from enum import StrEnum

from metalswarm.advice import on_host
from metalswarm.errors import HostError, HostFault
from metalswarm.ssh.session import Ssh
from metalswarm.wait import Run

_FILES = "/sys/fs/selinux"
# Each change of a boolean rebuilds the policy.
_REBUILD_SECONDS = 300


class Mode(StrEnum):
    DISABLED = "disabled"
    PERMISSIVE = "permissive"
    ENFORCING = "enforcing"


def read_mode(ssh: Ssh) -> Mode:
    modes = {"": Mode.DISABLED, "0": Mode.PERMISSIVE, "1": Mode.ENFORCING}
    return modes[_read(ssh, "enforce")]


def enable_booleans(run: Run, ssh: Ssh, names: Sequence[str]) -> None:
    """Switch booleans on for good. A policy that lacks one of them also lacks its restriction."""
    # The file has the current and the pending value.
    off = [name for name in names if _read(ssh, f"booleans/{name}").startswith("0")]
    if not off:
        return
    host, command = ssh.access.host, ["setsebool", "-P", *(f"{name}=on" for name in off)]
    run.progress(f"{host}: switching on the SELinux booleans {', '.join(off)}")
    done = ssh.run(command, timeout=_REBUILD_SECONDS, check=False)
    if done.rc:
        raise HostError(
            f"could not switch on the SELinux booleans {', '.join(off)}",
            fault=HostFault.NOT_READY,
            host=host,
            seen=done.stderr.strip(),
            next_step=f"run {on_host(host, ' '.join(command))}, which needs the package policycoreutils",
        )


def _read(ssh: Ssh, name: str) -> str:
    return ssh.script('[ ! -e "$1" ] || cat -- "$1"', f"{_FILES}/{name}").stdout.strip()
