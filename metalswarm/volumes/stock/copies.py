"""Commands that read and change the copies of volumes on one host.

Each copy is a directory in the volume's own directory, and its marker is the file `NAME.marker` beside it. No container
starts with a volume that has no `_data`, so no other copy can be used by mistake.
"""

import json
import re
from collections.abc import Mapping
from dataclasses import dataclass, replace
from pathlib import PurePosixPath
from typing import Any

from metalswarm.compose.services.volumes import is_pin, local_device
from metalswarm.context import Context
from metalswarm.docker.api import DockerApi
from metalswarm.docker.data import data_folder
from metalswarm.errors import ClusterError, HostError
from metalswarm.host.connection import BRIEF_SECONDS, connect_quietly
from metalswarm.host.marker import read_marker
from metalswarm.host.script import HostScript
from metalswarm.model.labels import SERVICE_LABEL, TASK_LABEL
from metalswarm.settings.access import Access
from metalswarm.settings.codec import decode, encode
from metalswarm.ssh.session import Ssh
from metalswarm.volumes.stock.census_spec import DATA, LOST, Anonymous, Copy, Kind, Marker, Stock, Usage

_ANONYMOUS = re.compile("[0-9a-f]{64}")

_LIST_COPIES = HostScript.load(__package__, "list-copies.sh")
_VOLUME = HostScript.load(__package__, "volume.sh")


@dataclass(frozen=True)
class _OnDisk:
    """Output of list-copies.sh."""

    swarm: bool = False
    remote: tuple[str, ...] = ()
    closed: tuple[str, ...] = ()
    copy: tuple[str, ...] = ()
    taken: tuple[str, ...] = ()


def off_limits(ctx: Context, host: str) -> str:
    """Return why a host must not be contacted, or an empty string."""
    facts = ctx.fleet.facts(host)
    if facts is None:
        return "not in the inventory"
    return LOST if facts.lost else f"on hold ({facts.hold})" if facts.hold else ""


def read_stock(ctx: Context, access: Access) -> Stock:
    """Return the named volumes of a host, also if its Docker Engine is stopped or not installed.

    :raises HostError: the host does not answer.
    """
    ssh = connect_quietly(ctx, access)
    root, engine = _ask_engine(ctx, ssh)
    disk = _LIST_COPIES.ask(ssh, _OnDisk, root)
    remote = engine.remote.union(disk.remote)
    copies = filter(None, (_copy(access.host, line) for line in disk.copy))
    return replace(
        engine,
        # `_data` of a remote volume is only a mount point.
        copies=tuple(copy for copy in copies if not (copy.volume in remote and copy.kind is DATA)),
        remote=remote,
        in_swarm=disk.swarm,
        closed=frozenset(disk.closed) - remote,
        mounts=frozenset(disk.remote),
        taken=frozenset(disk.taken),
    )


def other_owner(ctx: Context, access: Access, stock: Stock) -> str:
    """Return the other stack that has left the volumes of a host, or an empty string."""
    if not (stock.copies or stock.remote):
        return ""
    marker = read_marker(connect_quietly(ctx, access))
    return marker.data_owner if marker and marker.data_owner != ctx.fleet.owner else ""


def _ask_engine(ctx: Context, ssh: Ssh) -> tuple[str, Stock]:
    """Return the data directory of a Docker Engine, and the part of its stock that its API tells."""
    try:
        with DockerApi(ssh, timeout=BRIEF_SECONDS) as api:
            root = str(api.info()["DockerRootDir"])
            volumes = api.request("GET", "/volumes").json().get("Volumes") or ()
    except ClusterError:
        return data_folder(ssh, ctx.fleet.docker.data_root).path, Stock(running=False)
    remote = frozenset(volume["Name"] for volume in volumes if volume["Driver"] != "local" or volume.get("Options"))
    devices = {volume["Name"]: path for volume in volumes if (path := local_device(volume.get("Options") or {}))}
    return root, Stock(remote=remote, devices=devices)


def _copy(host: str, line: str) -> Copy | None:
    """Read a line of the listing. A marker that is damaged proves nothing, like a missing one."""
    volume, directory, filled, text = line.split("/", 3)
    if directory.partition("-")[0] not in {*Kind}:
        return None
    try:
        marker = decode(Marker, json.loads(text))
    except TypeError, ValueError:
        marker = Marker()
    has_data = bool(filled or (is_pin(volume) and marker.lineage))
    return Copy(host, volume, directory, has_data, marker if marker.lineage else None, has_marker_file=bool(text))


def ask_anonymous(ctx: Context, host: str) -> list[Anonymous] | None:
    """Return the anonymous volumes of a host; None if it cannot be asked."""
    try:
        return None if off_limits(ctx, host) else _list_anonymous(connect_quietly(ctx, host))
    except (ClusterError, HostError) as error:
        ctx.run.progress(f"{host}: cannot list its anonymous volumes ({error.brief})")
        return None


def _list_anonymous(ssh: Ssh) -> list[Anonymous]:
    """Return the anonymous volumes of the tasks on a host, including those that their images declare."""
    with DockerApi(ssh) as api:
        return [
            Anonymous(
                ssh.access.host, labels[SERVICE_LABEL], labels.get(TASK_LABEL, ""), mount["Destination"], mount["Name"]
            )
            for container in api.containers()
            if SERVICE_LABEL in (labels := container.get("Labels") or {})
            for mount in container.get("Mounts") or ()
            if mount.get("RW") and _ANONYMOUS.fullmatch(mount.get("Name") or "")
        ]


class Volume:
    """A volume on one host. Each change needs its Docker Engine, and can be repeated."""

    def __init__(self, ctx: Context, host: str, name: str) -> None:
        self.name, self.ssh = name, connect_quietly(ctx, host)
        self._seconds, self._root = ctx.fleet.deadlines.move, ctx.fleet.docker.data_root

    def inspect(self) -> Mapping[str, Any]:
        with DockerApi(self.ssh) as api:
            return dict(api.request("GET", f"/volumes/{self.name}").json())

    def writers(self) -> dict[str, str]:
        """Return the running containers that can write to it: the name of the service or container, by ID."""
        with DockerApi(self.ssh) as api:
            return {
                one["Id"]: (one.get("Labels") or {}).get(SERVICE_LABEL) or one["Names"][0].removeprefix("/")
                for one in api.containers()
                if any(mount.get("Name") == self.name and mount.get("RW") for mount in one.get("Mounts") or ())
            }

    def measure(self, directory: str = DATA) -> Usage:
        """Read the size and the last write of a copy, also without the engine. Files may vanish meanwhile."""
        path = PurePosixPath(data_folder(self.ssh, self._root).path, "volumes", self.name, directory)
        return _VOLUME.ask(self.ssh, Usage, "measure", self.name, str(path), timeout=self._seconds)

    def free(self) -> int:
        """Return the free bytes for volumes on the host."""
        return int(self._run("free"))

    def create(self, labels: Mapping[str, str], directory: str = DATA) -> str:
        """Create the volume and a directory of it, unless they exist. Return the directory's path."""
        return self._run("create", directory, *(f"--label={key}={value}" for key, value in labels.items()))

    def reopen(self) -> None:
        """Let containers start with an empty volume if it has no `_data`."""
        self._run("reopen")

    def mark(self, directory: str, marker: Marker | None) -> None:
        """Write the marker of a copy. None removes it."""
        self._run("mark", directory, stdin=json.dumps(encode(marker or Marker())))

    def rename(self, old: str, new: str) -> None:
        """Rename a copy, if it exists. A directory with the new name must be empty."""
        self._run("rename", old, new)

    def set_aside(self, directory: str, kind: Kind) -> None:
        """Give a copy an unused name of a kind, if it exists. An empty one is removed."""
        self._run("set_aside", directory, kind)

    def take(self, anonymous: str) -> None:
        """Make the directory of an anonymous volume its `_data`, also while a container writes there."""
        self._run("take", anonymous)

    def split_off(self, directory: str, name: str) -> None:
        """Make a copy the data of another volume, which must be new or empty."""
        self._run("split", directory, name)

    def delete(self, directory: str) -> None:
        """Delete a copy, if it exists. After the last one, the volume is empty."""
        self._run("delete", directory)

    def _run(self, command: str, *arguments: str, stdin: str = "") -> str:
        return _VOLUME.run(self.ssh, command, self.name, *map(str, arguments), stdin=stdin, timeout=self._seconds)
