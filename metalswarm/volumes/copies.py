"""Commands that read and change the copies of volumes on one host.

Each copy is a directory in the volume's own directory, and its marker is the file `NAME.marker` beside it. No container
starts with a volume that has no `_data`, so no other copy can be used by mistake.
"""

from __future__ import annotations

import json
import re
from collections.abc import Mapping
from pathlib import PurePosixPath
from typing import Any

from metalswarm.compose.volumes import is_pin, local_device
from metalswarm.context import Context
from metalswarm.docker.api import DockerApi
from metalswarm.docker.data import data_folder
from metalswarm.errors import ClusterError
from metalswarm.settings.access import Access
from metalswarm.settings.codec import decode, encode
from metalswarm.ssh.session import Ssh
from metalswarm.volumes.census_spec import DATA, LOST, Copy, Kind, Marker, Stock, Usage

__all__ = ["Volume", "anonymous_volumes", "connect", "off_limits", "read_stock"]

_LOOK_SECONDS = 8.0
_SERVICE = "com.docker.swarm.service.name"
_ANONYMOUS = re.compile("[0-9a-f]{64}")

# Argument: the engine's directory. It works without the engine.
_STOCK = r"""
# list the copies of volumes
[ ! -e "$1/swarm/docker-state.json" ] || echo swarm
[ -d "$1/volumes" ] || exit 0
cd -- "$1/volumes"
for each in */; do
  name=${each%/}
  case $name in *[!0-9a-f]*) ;; *) [ ${#name} != 64 ] || continue ;; esac
  if grep -qs '"Mount[A-Za-z]*":"[^"]' "$name/opts.json"; then echo "remote $name"; fi
  [ -d "$name/_data" ] || echo "closed $name"
  for copy in "$name"/*; do
    [ -d "$copy" ] || continue
    marker=$(cat "$copy.marker" 2>/dev/null || :)
    printf 'copy %s/%s/%s\n' "$copy" "$(find "$copy/" -mindepth 1 -printf filled -quit)" "$marker"
  done
done
"""

# The first argument of each script is the volume.
_COMMON = """
name=$1; shift
docker() { command docker --host unix:///var/run/docker.sock "$@"; }
enter() { path=$(docker volume inspect --format '{{.Mountpoint}}' "$name"); cd -- "${path%/_data}"; }
add() { [ -d "$1" ] || { rm -f "$1.marker"; mkdir "$1"; }; }
rename() {
  [ ! -d "$2" ] || rmdir "$2"
  rm -f "$2.marker"
  [ ! -e "$1.marker" ] || ln "$1.marker" "$2.marker"
  mv -T "$1" "$2"; rm -f "$1.marker"; sync .
}
"""

_FREE = """df -B1 --output=avail "$(docker info --format '{{.DockerRootDir}}')/volumes" | tail -n 1"""
_CREATE = 'copy=$1; shift; docker volume create "$@" "$name" >/dev/null; enter; add "$copy"; printf %s "$PWD/$copy"'
_MARK = 'enter; cat >"$1.new"; sync "$1.new"; mv -T "$1.new" "$1.marker"; sync .'
_SET_ASIDE = """
enter; [ -d "$1" ] || exit 0
if rmdir "$1" 2>/dev/null; then rm -f "$1.marker"; else rename "$1" "$(mktemp -d "$2-$(date +%F)-XXXX")"; fi
"""
_SPLIT_OFF = 'enter; docker volume create "$2" >/dev/null; mv -T "$1" "../$2/_data"; sync "../$2"'
# The remains of an interrupted deletion must not be taken for a complete copy.
_DELETE = """
enter; [ -d "$1" ] || exit 0
rm -f "$1.marker"; gone=$(mktemp -d incoming-XXXX); mv -T "$1" "$gone"; rm -rf --one-file-system "$gone"
ls -d ./*/ >/dev/null 2>&1 || add _data
"""


def off_limits(ctx: Context, host: str) -> str:
    """Return why a host must not be contacted, or an empty string."""
    facts = ctx.fleet.facts(host)
    if facts is None:
        return "not in the inventory"
    return LOST if facts.lost else f"on hold ({facts.hold})" if facts.hold else ""


def connect(ctx: Context, host: str) -> Ssh:
    return _connect(ctx, ctx.access(host))


def _connect(ctx: Context, access: Access) -> Ssh:
    return ctx.ssh.connect(access, deadline=ctx.run.deadline(_LOOK_SECONDS).look(_LOOK_SECONDS))


def read_stock(ctx: Context, access: Access) -> Stock:
    """Return the named volumes of a host, also if its Docker Engine is stopped or not installed.

    :raises HostError: the host does not answer.
    """
    ssh, remote, running = _connect(ctx, access), set[str](), True
    devices: dict[str, str] = {}
    try:
        with DockerApi(ssh, timeout=_LOOK_SECONDS) as api:
            root, listed = str(api.info()["DockerRootDir"]), api.request("GET", "/volumes").json().get("Volumes")
        remote = {one["Name"] for one in listed or () if one["Driver"] != "local" or one.get("Options")}
        devices = {one["Name"]: path for one in listed or () if (path := local_device(one.get("Options") or {}))}
    except ClusterError:
        root, running = data_folder(ssh, ctx.fleet.docker.data_root).path, False
    lines = [line.partition(" ") for line in ssh.script(_STOCK, root).stdout.splitlines()]
    remote |= {rest for word, _, rest in lines if word == "remote"}
    copies = (_copy(access.host, rest) for word, _, rest in lines if word == "copy")
    return Stock(
        tuple(one for one in copies if one and not (one.volume in remote and one.kind is DATA)),
        frozenset(remote),
        running,
        in_swarm=("swarm", "", "") in lines,
        closed=frozenset(rest for word, _, rest in lines if word == "closed") - remote,
        devices=devices,
    )


def _copy(host: str, line: str) -> Copy | None:
    """Read a line of the listing. A marker that is damaged proves nothing, like a missing one."""
    volume, directory, filled, text = line.split("/", 3)
    if directory.partition("-")[0] not in {*Kind}:
        return None
    try:
        marker = decode(Marker, json.loads(text))
    except (TypeError, ValueError):
        marker = Marker()
    has_data = bool(filled or (is_pin(volume) and marker.lineage))
    return Copy(host, volume, directory, has_data, marker if marker.lineage else None)


def anonymous_volumes(ssh: Ssh) -> dict[str, tuple[str, ...]]:
    """Return the paths of the anonymous volumes of each service on a host, including those that its image declares."""
    with DockerApi(ssh) as api:
        return {
            service: tuple(
                sorted(
                    mount["Destination"]
                    for mount in one.get("Mounts") or ()
                    if mount.get("RW") and _ANONYMOUS.fullmatch(mount.get("Name") or "")
                )
            )
            for one in api.containers()
            if (service := (one.get("Labels") or {}).get(_SERVICE))
        }


class Volume:
    """A volume on one host. Each change needs its Docker Engine, and can be repeated."""

    def __init__(self, ctx: Context, host: str, name: str) -> None:
        self.name, self.ssh = name, connect(ctx, host)
        self._seconds, self._root = ctx.fleet.deadlines.move, ctx.fleet.docker.data_root

    def inspect(self) -> Mapping[str, Any]:
        with DockerApi(self.ssh) as api:
            return dict(api.request("GET", f"/volumes/{self.name}").json())

    def writers(self) -> dict[str, str]:
        """Return the running containers that can write to it: the name of the service or container, by ID."""
        with DockerApi(self.ssh) as api:
            return {
                one["Id"]: (one.get("Labels") or {}).get(_SERVICE) or one["Names"][0].removeprefix("/")
                for one in api.containers()
                if any(mount.get("Name") == self.name and mount.get("RW") for mount in one.get("Mounts") or ())
            }

    def measure(self, directory: str = DATA) -> Usage:
        """Read the size and the last write of a copy, also without the engine. Files may vanish meanwhile."""
        path = PurePosixPath(data_folder(self.ssh, self._root).path, "volumes", self.name, directory)
        script = 'du -sB1 --time --time-style=+%s -- "$1/" | grep .'
        return Usage(*map(int, self._run("measure", script, str(path)).split()[:2]))

    def free(self) -> int:
        """Return the free bytes for volumes on the host."""
        return int(self._run("find space for", _FREE))

    def create(self, labels: Mapping[str, str], directory: str = DATA) -> str:
        """Create the volume and a directory of it, unless they exist. Return the directory's path."""
        return self._run("create", _CREATE, directory, *(f"--label={key}={value}" for key, value in labels.items()))

    def reopen(self) -> None:
        """Let containers start with an empty volume if it has no `_data`."""
        self._run("reopen", 'docker volume inspect "$name" >/dev/null 2>&1 || exit 0; enter; add _data')

    def mark(self, directory: str, marker: Marker | None) -> None:
        """Write the marker of a copy. None removes it."""
        self._run("mark", _MARK, directory, stdin=json.dumps(encode(marker or Marker())))

    def rename(self, old: str, new: str) -> None:
        """Rename a copy, if it exists. A directory with the new name must be empty."""
        self._run("rename", 'enter; [ ! -d "$1" ] || rename "$1" "$2"', old, new)

    def set_aside(self, directory: str, kind: Kind) -> None:
        """Give a copy an unused name of a kind, if it exists. An empty one is removed."""
        self._run("set aside", _SET_ASIDE, directory, kind)

    def split_off(self, directory: str, name: str) -> None:
        """Make a copy the data of another volume, which must be new or empty."""
        self._run("split", _SPLIT_OFF, directory, name)

    def delete(self, directory: str) -> None:
        """Delete a copy, if it exists. After the last one, the volume is empty."""
        self._run("delete", _DELETE, directory)

    def _run(self, verb: str, script: str, *more: str, stdin: str | None = None) -> str:
        # Errors show the first line.
        text = f"# {verb} a volume{_COMMON}{script}"
        return self.ssh.script(text, self.name, *map(str, more), stdin=stdin, timeout=self._seconds).stdout
