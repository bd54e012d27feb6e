"""The volumes that stay on a host after it has left a stack. The host's ownership marker says whose they are."""

import json
from collections.abc import Callable
from dataclasses import dataclass

from metalswarm.advice import on_host
from metalswarm.compose.services.volumes import is_pin
from metalswarm.context import Context
from metalswarm.docker.data import data_folder
from metalswarm.errors import HostError, PlanRefused
from metalswarm.host.connection import connect_quietly
from metalswarm.host.marker import Marker as Ownership
from metalswarm.host.marker import MarkerState, read_marker, write_marker
from metalswarm.host.script import HostScript
from metalswarm.settings.access import Access
from metalswarm.settings.codec import encode
from metalswarm.volumes.decisions.locate import older_copies
from metalswarm.volumes.stock.census_spec import DATA, Census, Copy, Marker, Stock
from metalswarm.volumes.stock.copies import off_limits, read_stock

_SCRIPT = HostScript.load(__package__, "leftovers.sh")


@dataclass(frozen=True)
class Leftovers:
    """The named volumes of a host that is in no swarm.

    :ivar owner: the stack that has left them.
    """

    host: str
    owner: str
    stock: Stock

    @property
    def copies(self) -> list[Copy]:
        return [copy for copy in self.stock.copies if copy.filled]

    @property
    def with_data(self) -> list[str]:
        """Volumes that would give a service data. Docker keeps the mount options of a volume that exists."""
        return sorted({copy.volume for copy in self.copies} | self.stock.mounts)

    @property
    def names(self) -> list[str]:
        """All volumes, also empty ones."""
        return sorted({copy.volume for copy in self.stock.copies} | self.stock.mounts | self.stock.closed)

    @property
    def latest(self) -> list[Copy]:
        """The most recent complete copy of each volume."""
        census = Census({self.host: self.stock})
        usable = {copy.volume: copy for copy in self.copies if copy.kind is DATA}
        older = (copy for name in self.with_data if name not in usable for copy in older_copies(census, name))
        return sorted((*usable.values(), *older), key=lambda copy: copy.volume)

    def describe(self, volume: str) -> str:
        if is_pin(volume):
            return f"{volume} (a pin; the directories of its bind mounts must be deleted by hand)"
        if volume in self.stock.mounts:
            return f"{volume} (only its mount options; the data is on its device or server)"
        return f"{volume} ({', '.join(copy.directory for copy in self.copies if copy.volume == volume)})"

    def __str__(self) -> str:
        return ", ".join(map(self.describe, self.with_data))


def check_takeover(ctx: Context, access: Access, owner: str) -> bool:
    """Return True if a host that is about to be claimed still has volumes of another stack.

    :raises PlanRefused: it has some, and is to run Docker. Swarm may start a task there as soon as it has joined.
    """
    host = access.host
    left = Leftovers(host, owner, read_stock(ctx, access))
    if left.with_data and ctx.fleet.hosts[host].purpose.has_docker:
        raise PlanRefused(
            f"is not taken over, because it has volumes of the stack {owner}; nothing was changed on it",
            host=host,
            seen=str(left),
            next_step=f"decide whether {ctx.fleet.owner} may have this data. To use it, run "
            f"`metalswarm volume accept {host}`. To delete it for good, run `metalswarm volume purge {host}`. "
            "Then run `pulumi up` again",
        )
    return bool(left.with_data)


def report_leftovers(ctx: Context, access: Access, owner: str, warn: Callable[[str], None], *, off: bool) -> None:
    """Name the volumes on a host that has just been released, and the command that deletes them.

    :param off: the host is switched off next.
    """
    host = access.host
    steps = [] if ctx.fleet.facts(host) else [f"add {host} to the inventory again"]
    steps += [f"run `metalswarm power {host} on`, wait until it has booted"] if off else []
    deletion = ", and ".join((*steps, f"run `metalswarm volume purge {host}`"))
    try:
        left = Leftovers(host, owner, read_stock(ctx, access))
    except HostError as error:
        warn(f"{host}: its volumes stay, and cannot be listed ({error.brief})\n  To list and delete them, {deletion}")
        return
    if left.with_data:
        warn(f"{host}: these volumes of {owner} stay on its disk: {left}\n  To delete them, {deletion}")


def find_leftovers(ctx: Context, host: str) -> Leftovers:
    """Return the volumes of a host for a command that changes them.

    :raises PlanRefused: a stack may still use them.
    """
    if reason := off_limits(ctx, host):
        raise PlanRefused(f"is {reason}, so it is not contacted", host=host, next_step="undo that in the settings")
    ownership, stock = _read_unused(ctx, host), read_stock(ctx, ctx.access(host))
    if stock.in_swarm:
        raise PlanRefused(
            "its volumes are not changed, because its Docker Engine is still in a swarm",
            host=host,
            next_step=f"if no stack uses that swarm, run {on_host(host, _LEAVE)}",
        )
    return Leftovers(host, ownership.data_owner, stock)


_LEAVE = "systemctl start docker && docker swarm leave --force"


def _read_unused(ctx: Context, host: str) -> Ownership:
    """Return the ownership marker of a host on which no stack runs Docker."""
    ownership, wanted = read_marker(connect_quietly(ctx, host)), ctx.fleet.hosts.get(host)
    if ownership is None:
        raise PlanRefused(
            "its volumes are not changed, because it has no ownership marker, so no stack has left them",
            host=host,
            next_step=f"manage them with Docker, starting at {on_host(host, 'docker volume ls')}",
        )
    is_spare = wanted is not None and not wanted.purpose.has_docker and ownership.host == host
    if ownership.state is MarkerState.CLAIMED and not (ownership.owner == ctx.fleet.owner and is_spare):
        raise PlanRefused(
            f"its volumes are not changed, because {ownership.owner} still uses the host",
            host=host,
            next_step=f"remove {ownership.host} from its pool with an update of the stack {ownership.owner}",
        )
    return ownership


def purge(ctx: Context, left: Leftovers) -> None:
    """Delete the volumes with all their copies."""
    if left.names:
        _read_unused(ctx, left.host)  # an update may have claimed the host since the listing
        _run(ctx, left, "remove" if left.stock.running else "delete", *left.names)


def accept(ctx: Context, left: Leftovers) -> None:
    """Give the volumes to this stack. The latest copy of each becomes the one that containers mount."""
    ownership = _read_unused(ctx, left.host)
    for copy in left.latest:
        # With a new ID, its backups form a series apart from the former owner's.
        marker = copy.marker.fork() if copy.marker else Marker()
        _run(ctx, left, "reuse", copy.volume, str(copy.directory), stdin=json.dumps(encode(marker)))
    write_marker(connect_quietly(ctx, left.host), ownership.with_data_of(ctx.fleet.owner))


def _run(ctx: Context, left: Leftovers, command: str, *arguments: str, stdin: str = "") -> None:
    ssh = connect_quietly(ctx, left.host)
    _SCRIPT.run(
        ssh,
        *(command, data_folder(ssh, ctx.fleet.docker.data_root).path, *arguments),
        what=f"cannot change the volumes that {left.owner} has left",
        next_step=f"correct that on {left.host}, and run the same command again",
        stdin=stdin,
        timeout=ctx.fleet.deadlines.move,
    )
