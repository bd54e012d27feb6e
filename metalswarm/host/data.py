"""Data folders of services. An update must not replace data that is gone, for example because a disk is not mounted."""

import shlex
from dataclasses import dataclass

from metalswarm.advice import on_host
from metalswarm.errors import HostError, HostFault
from metalswarm.host.script import HostScript
from metalswarm.ssh.session import Ssh


@dataclass(frozen=True)
class DataFolder:
    """Data folder of a service.

    :ivar unit: unit of the service.
    :ivar record: file on the system's disk that holds the path. Its time is that of the last successful update.
    :ivar used: file on the system's disk that shows the use of the folder before there were records.
    """

    path: str
    unit: str
    record: str
    used: str


@dataclass(frozen=True)
class _Loss:
    """Result of lost_data.sh.

    :ivar fstab: mount point in /etc/fstab that is not mounted.
    :ivar unit: mount unit that is not active.
    """

    lost: bool = False
    fstab: str = ""
    unit: str = ""


_MARK = ".metalswarm"

_LOST = HostScript.load(__package__, "lost_data.sh")

_RECORD = r"""
[ -e "$1/$3" ] || touch -- "$1/$3"
mkdir -p -- "$(dirname -- "$2")"
printf %s "$1" >"$2"
"""


def refuse_lost_data(ssh: Ssh, data: DataFolder) -> None:
    """Refuse to continue if the folder has none of the data of the last update.

    A host with a new system has no record, so its folder may be empty.

    :raises HostError: NOT_READY with the folder, and the mount that is missing if one is configured.
    """
    loss = _LOST.ask(ssh, _Loss, data.path, data.used, data.record, _MARK)
    if not loss.lost:
        return
    host, restart = ssh.access.host, f"systemctl restart {data.unit}"
    if loss.fstab:
        cause = f", because {loss.fstab} is not mounted"
        restore = f"run {on_host(host, f'mount {shlex.quote(loss.fstab)} && {restart}')}"
    elif loss.unit:
        cause = f", because {loss.unit} is not active"
        restore = f"run {on_host(host, f'systemctl start {shlex.quote(loss.unit)} && {restart}')}"
    else:
        cause = ""
        restore = f"mount its disk or restore the directory, then run {on_host(host, restart)}"
    folder = shlex.quote(data.path)
    raise HostError(
        f"the data of the last update is gone from {data.path}{cause}",
        fault=HostFault.NOT_READY,
        host=host,
        tried=[f"searched {data.path} for files from before the last update"],
        seen="the directory is empty or has only newer files",
        next_step=f"{restore}. If it was restored without its file {_MARK}, or to start anew, which gives up the data: "
        + on_host(host, f"mkdir -p {folder} && touch {folder}/{_MARK}"),
    )


def record_data(ssh: Ssh, data: DataFolder) -> None:
    """Record that the folder has the service's data now."""
    ssh.script(_RECORD, data.path, data.record, _MARK)
