"""Data folders of services. An update must not replace data that is gone, for example because a disk is not mounted."""

from __future__ import annotations

import shlex
from dataclasses import dataclass

from metalswarm.advice import on_host
from metalswarm.errors import HostError, HostFault
from metalswarm.ssh.session import Ssh

__all__ = ["DataFolder", "record_data", "refuse_lost_data"]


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


_MARK = ".metalswarm"

# Services start with an empty folder too, so the folder may have new data. All of it is then newer than the record. A
# restored copy may be newer too, but has the mark.
_LOST = r"""
folder=$(readlink -m -- "$1") used=$2 record=$3
[ ! -e "$folder/$4" ] || exit 0
path=$folder missing=
while [ "$path" != / ]; do
  if ! mountpoint -q -- "$path"; then
    unit=$(systemd-escape --path --suffix=mount -- "$path")
    if awk -v path="$path" '$1 !~ /^#/ && $2 == path { found = 1 } END { exit !found }' /etc/fstab 2>/dev/null; then
      missing="fstab $path"
    elif [ "$(systemctl show --property=LoadState --value -- "$unit")" = loaded ]; then
      missing="unit $unit"
    fi
    [ -z "$missing" ] || break
  fi
  path=$(dirname -- "$path")
done
if [ -e "$record" ]; then
  [ -z "$(find "$folder" -mindepth 1 -maxdepth 2 ! -newer "$record" -print -quit 2>/dev/null)" ] || exit 0
else
  [ -e "$used" ] && [ -n "$missing" ] && [ -z "$(ls -A -- "$folder" 2>/dev/null)" ] || exit 0
fi
echo "lost ${missing:-none}"
"""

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
    answer = ssh.script(_LOST, data.path, data.used, data.record, _MARK).stdout.strip()
    if not answer:
        return
    _, kind, name = f"{answer} ".split(" ", 2)
    name, cause = name.strip(), ""
    host = ssh.access.host
    restore = f"mount its disk or restore the directory, then run {on_host(host, f'systemctl restart {data.unit}')}"
    if kind != "none":
        cause = f", because {name} is not {'mounted' if kind == 'fstab' else 'active'}"
        mount = "mount" if kind == "fstab" else "systemctl start"
        restore = f"run {on_host(host, f'{mount} {shlex.quote(name)} && systemctl restart {data.unit}')}"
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
