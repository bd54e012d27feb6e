"""The lock between updates and the commands that change volumes, from whichever machines they run.

A command locks every reachable manager, and an update at least one, so the two always meet. Updates share the lock:
Pulumi keeps them apart. An update that reboots a manager locks it again before its next change of a volume.
"""

import socket
from collections.abc import Callable, Collection, Iterator
from contextlib import closing, contextmanager

from metalswarm.context import Context
from metalswarm.docker.api import DockerApi
from metalswarm.errors import HostError, PlanRefused
from metalswarm.host.connection import connect_quietly
from metalswarm.host.lock import Busy, HeldLock, Mode, try_lock
from metalswarm.local.local_files import is_locked
from metalswarm.swarm.managers import ReachableManagers
from metalswarm.swarm.state import observe_view
from metalswarm.volumes.records.record import Record
from metalswarm.volumes.stock.copies import off_limits
from metalswarm.wait import Pending, wait_until

_FILE = "/run/metalswarm-volumes.lock"


class _Locks:
    """The locks of this process, by host."""

    def __init__(self) -> None:
        self.held: dict[str, HeldLock] = {}

    def take(self, ctx: Context, host: str, mode: Mode, command: str) -> Busy | None:
        if host in self.held:
            if self.held[host].is_held:
                return None
            self.held.pop(host).close()
        answer = try_lock(connect_quietly(ctx, host), _FILE, mode, f"`{command}` on {socket.gethostname()}")
        if isinstance(answer, Busy):
            return answer
        self.held[host] = answer
        return None

    def close(self) -> None:
        while self.held:
            self.held.popitem()[1].close()


def lock_for_update(record: Record) -> None:
    """Wait for a running volume command, and keep further ones out until this run ends. Needs `volumes_lock`."""
    ctx = record.ctx

    def lock_managers(api: DockerApi) -> Busy | Pending | None:
        for host in _managers(ctx, api):
            if host != api.host and ctx.slots.holds(host):
                continue  # it may be rebooting
            try:
                if busy := ctx.shared(_Locks).take(ctx, host, "shared", "pulumi up"):
                    return busy
            except HostError as error:
                if host == api.host:
                    return Pending(f"{host}: {error.brief}")
                ctx.run.progress(f"{host}: not locked against volume commands, but {api.host} is: {error.brief}")
        return None

    def probe() -> bool | Pending:
        busy = record.ask(lock_managers)
        return Pending(busy.holder) if busy else True

    wait_until(
        f"no command changes the volumes of {record.cluster}",
        probe,
        deadline=ctx.run.deadline(ctx.fleet.deadlines.move),
        next_step="run `pulumi up` again when that command has ended",
    )


@contextmanager
def locked_for_command(ctx: Context, records: Collection[Record], command: str) -> Iterator[Callable[[], None]]:
    """Keep updates and other commands away from the volumes of clusters.

    Yields a check to call before each step that cannot be undone.

    :raises PlanRefused: an update or another command runs. The check also raises it if the lock was lost.
    """

    def check() -> None:
        if is_locked(ctx.fleet.data(ctx.folder).lock):
            raise PlanRefused(
                f"`{command}` changes nothing while an update runs", next_step="run `metalswarm status --watch`"
            )
        for host, lock in locks.held.items():
            if not lock.is_held:
                raise PlanRefused(
                    f"`{command}` has stopped, because it lost its lock against updates",
                    host=host,
                    seen="the connection to this manager has ended",
                    next_step="run the same command again",
                )

    with closing(_Locks()) as locks:
        check()
        for record in records:
            _lock_exclusively(record, locks, command)
        yield check


def answering_clusters(ctx: Context) -> list[Record]:
    """Return the clusters that can be locked."""
    records = []
    for cluster in sorted(ctx.fleet.clusters):
        with ReachableManagers(ctx, cluster).open(None) as answer:
            if answer:
                records.append(Record(ctx, cluster, answer[1].swarm))
    return records


def _lock_exclusively(record: Record, locks: _Locks, command: str) -> None:
    # In a fixed order, so that one of two simultaneous commands wins.
    for host in sorted(record.ask(lambda api: _managers(record.ctx, api))):
        if busy := locks.take(record.ctx, host, "exclusive", command):
            raise PlanRefused(
                f"`{command}` changes nothing while an update or another volume command runs",
                host=host,
                seen=f"locked by {busy.holder}",
                next_step="run the same command again when that one has ended. If its machine is gone, the lock ends "
                "within a minute",
            )


def _managers(ctx: Context, api: DockerApi) -> list[str]:
    """Return the reachable managers, beginning with the one that answers."""
    reachable = {node.host for node in observe_view(api).nodes if node.voter and node.reachable}
    return [api.host, *sorted(host for host in reachable - {api.host} if not off_limits(ctx, host))]
