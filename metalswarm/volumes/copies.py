"""Copies of volumes on a host.

Docker mounts the directory `_data` of a volume. Beside it, `incoming` is a copy in progress, `stale` is the copy that a
move has left behind, and `kept-*` is data of unknown origin that was in the way. No container starts with a volume that
has no `_data`, so neither an incomplete nor a stale copy can be used by mistake. `docker volume rm` deletes them all.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from metalswarm.context import Context
from metalswarm.docker.api import DockerApi
from metalswarm.errors import HostError
from metalswarm.ssh.session import Ssh
from metalswarm.volumes.spec import Copy

__all__ = ["Volume", "anonymous_volumes", "connect", "find_copies", "off_limits"]

_LOOK_SECONDS = 8.0
_AT_ONCE = 32
_SERVICE = "com.docker.swarm.service.name"

_COMMON = """
docker() { command docker --host unix:///var/run/docker.sock "$@"; }
all=$(docker volume ls --quiet)
exists() { printf '%s\\n' "$all" | grep -qxF -- "$1"; }
enter() { path=$(docker volume inspect --format '{{.Mountpoint}}' "$1"); cd -- "${path%/_data}"; }
keep() { [ ! -e "$1" ] || rmdir "$1" 2>/dev/null || mv -T "$1" "$(mktemp -d "kept-$(date +%F)-XXXX")"; }
filled() { [ -n "$(find _data/ -mindepth 1 -print -quit)" ]; }
"""

_STATES = """
for name; do
  exists "$name" || { echo absent; continue; }
  kind=$(docker volume inspect --format '{{.Driver}}{{if .Options}} with options{{end}}' "$name")
  [ "$kind" = local ] || { echo remote; continue; }
  enter "$name"
  if [ ! -d _data ]; then echo stale; elif filled; then echo data
  elif [ -d stale ]; then echo stale; else echo empty; fi
done
"""

# Prints the free bytes, and those of earlier copies that a move replaces.
_SPACE = """
root=$(docker info --format '{{.DockerRootDir}}')
df -B1 --output=avail "$root/volumes" | tail -n 1
exists "$1" || exit 0
enter "$1"
for each in incoming stale; do [ ! -d $each ] || du -sB1 $each | cut -f 1; done
"""

_RECEIVE = """
name=$1; shift
exists "$name" || docker volume create "$@" "$name" >/dev/null
enter "$name"
keep _data
rm -rf stale
mkdir -p incoming
printf %s "$PWD/incoming"
"""

_ACTIVATE = 'enter "$1"; if [ -d incoming ]; then keep _data; mv -T incoming _data; fi; sync . _data'
_RETIRE = 'exists "$1" || exit 0; enter "$1"; if [ -d _data ]; then keep stale; mv -T _data stale; sync .; fi'
_REOPEN = 'exists "$1" || exit 0; enter "$1"; mkdir -p _data'
_CLEAR = f"{_REOPEN}; keep stale; keep incoming; if filled; then keep _data; mkdir _data; fi"


def off_limits(ctx: Context, host: str) -> str:
    """Return why a host must not be contacted, or an empty string."""
    facts = ctx.fleet.facts(host)
    if facts is None:
        return "not in the inventory"
    return "declared lost" if facts.lost else f"on hold ({facts.hold})" if facts.hold else ""


def connect(ctx: Context, host: str) -> Ssh:
    return ctx.ssh.connect(ctx.access(host), deadline=ctx.run.deadline(_LOOK_SECONDS).look(_LOOK_SECONDS))


def find_copies(ctx: Context, hosts: Collection[str], volumes: Collection[str]) -> dict[str, dict[str, Copy]]:
    """Return the state of each volume on each host, by volume and host."""
    names = sorted(volumes)

    def ask(host: str) -> list[Copy]:
        try:
            if names and not off_limits(ctx, host):
                return [*map(Copy, connect(ctx, host).script(_COMMON + _STATES, *names).stdout.split())]
        except HostError as error:
            ctx.run.progress(f"{host}: cannot list its volumes ({error.brief})")
        return [Copy.UNKNOWN] * len(names)

    with ThreadPoolExecutor(_AT_ONCE) as pool:
        found = dict(zip(hosts, pool.map(ask, hosts), strict=True))
    return {name: {host: states[at] for host, states in found.items()} for at, name in enumerate(names)}


def anonymous_volumes(ssh: Ssh) -> dict[str, tuple[str, ...]]:
    """Return the paths of the anonymous volumes of each service on a host, including those that its image declares."""
    with DockerApi(ssh) as api:
        return {
            service: tuple(
                sorted(
                    mount["Destination"]
                    for mount in one.get("Mounts") or ()
                    if mount.get("RW") and re.fullmatch("[0-9a-f]{64}", mount.get("Name") or "")
                )
            )
            for one in api.containers()
            if (service := (one.get("Labels") or {}).get(_SERVICE))
        }


class Volume:
    """A volume on one host. Each change can be repeated."""

    def __init__(self, ctx: Context, host: str, name: str) -> None:
        self.name, self.ssh = name, connect(ctx, host)
        self._seconds = ctx.fleet.deadlines.move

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

    def size(self) -> int:
        """Return the bytes that it takes on the disk. Files may vanish meanwhile."""
        return int(self._run("measure", 'enter "$1"; du -sB1 _data/ | cut -f 1'))

    def space(self) -> tuple[int, int]:
        """Return the free bytes of the host, and the bytes of earlier copies that a move replaces."""
        free, *replaced = map(int, self._run("find space for", _SPACE).split())
        return free, sum(replaced)

    def receive(self, labels: Mapping[str, str]) -> str:
        """Create the directory for an incoming copy, and return its path."""
        return self._run("receive", _RECEIVE, *(f"--label={key}={value}" for key, value in labels.items()))

    def activate(self) -> None:
        """Let containers use the incoming copy."""
        self._run("activate", _ACTIVATE)

    def retire(self) -> None:
        """Keep the data as a stale copy."""
        self._run("retire", _RETIRE)

    def reopen(self) -> None:
        """Let services that are not bound start with an empty volume in place of a stale one."""
        self._run("reopen", _REOPEN)

    def clear(self) -> None:
        """Make it empty, and keep all earlier copies."""
        self._run("clear", _CLEAR)

    def _run(self, verb: str, script: str, *more: str) -> str:
        # Errors show the first line.
        return self.ssh.script(f"# {verb} a volume{_COMMON}{script}", self.name, *more, timeout=self._seconds).stdout
