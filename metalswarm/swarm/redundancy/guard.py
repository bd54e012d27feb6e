"""The waits before a replica stops on a host, and after it has started again."""

from collections.abc import Callable, Collection, Iterable, Sequence
from dataclasses import dataclass, replace

from metalswarm.context import Context
from metalswarm.docker.api import DockerApi
from metalswarm.errors import ClusterError
from metalswarm.locks import cluster_lock
from metalswarm.model.node import Node
from metalswarm.model.replicas import Health
from metalswarm.swarm.health.checkup import Checkup
from metalswarm.swarm.health.patience import Patience, question, with_longer_wait
from metalswarm.swarm.health.tasks import TaskHealth
from metalswarm.swarm.redundancy.count import Redundancy
from metalswarm.swarm.redundancy.observe import read_redundancy
from metalswarm.swarm.tasks.placement import is_forced
from metalswarm.wait import Pending, wait_until

_WHAT = "its services have enough healthy replicas on other hosts"
# Time in which Swarm gives a task to a node that has become active.
_APPEAR_SECONDS = 15.0


class _WaitingHosts(set[str]):
    """The hosts that wait for other replicas. Two of them must not take each other for a host that will return."""


class _IdleHosts(set[str]):
    """The hosts that do nothing but wait for a replica, their own or another one."""


class Stalled(ClusterError):
    """A wait for replicas has ended, because they make no progress. They keep starting."""


@dataclass
class ReplicaGuard:
    """The services that need the replica on one host.

    :ivar after: the host's node with its new settings. Services that still fit it lose no replica. None if all do.
    :ivar needed: the result of the last look.
    """

    ctx: Context
    cluster: str
    manager: DockerApi
    host: str
    after: Node | None = None
    needed: Sequence[Redundancy] = ()

    @classmethod
    def for_change(
        cls, ctx: Context, cluster: str, manager: DockerApi, node: str, change: Callable[[Node], Node]
    ) -> ReplicaGuard:
        """Return the guard for new labels or a new role of a node."""
        found = next((listed for listed in manager.nodes() if listed.id == node), None)
        return cls(ctx, cluster, manager, found.host, change(found)) if found else cls(ctx, cluster, manager, "")

    def obstacle(self) -> Pending | None:
        """Ask the swarm and the hosts. Return None if no service needs the host."""
        counts = read_redundancy(self.ctx, self.cluster, self.manager)
        self.needed = [
            count for count in counts if count.needs(self.host) and not (self.after and count.service.fits(self.after))
        ]
        return Pending(self.seen) if self.needed else None

    @property
    def seen(self) -> str:
        return "; ".join(f"{count.service.name} has {count.describe(without=self.host)}" for count in self.needed)

    @property
    def next_step(self) -> str:
        cures = "; ".join(count.cure for count in self.needed)
        if any(count.is_last(self.host) for count in self.needed):
            return cures
        return f"{cures}. To stop the replica anyway, set `hosts.{self.host}.on_stuck: force` in the stack file"

    def await_catch_up(self) -> None:
        """Wait while other replicas are on their way."""
        health, waiting = TaskHealth(self.ctx), self.ctx.shared(_WaitingHosts)

        def awaited() -> Awaited:
            if self.obstacle():
                waiting.add(self.host)
            restart_unlisted(health, self.manager, self.needed)
            is_worthwhile = all(count.is_catching_up(changing_hosts(self.ctx) - waiting) for count in self.needed)
            return Awaited(self.needed if is_worthwhile else (), self.seen)

        try:
            await_replicas(self.ctx, self.cluster, _WHAT, awaited, host=self.host)
        except Stalled as stall:
            stall.next_step = with_longer_wait(self.next_step, checkups_of(self.needed))
            raise
        finally:
            waiting.discard(self.host)

    def carry_out(self, change: Callable[[], None], *, is_forced: bool) -> None:
        """Make a change that stops replicas, as soon as they can be spared.

        :param is_forced: also make it after the deadline `drain`.
        :raises ClusterError: they cannot be spared; nothing was changed.
        """
        if not is_forced:
            self.await_catch_up()
        deadline = self.ctx.run.deadline(self.ctx.fleet.deadlines.drain)

        def probe() -> bool | Pending:
            # Two hosts could otherwise each count on the other one.
            with cluster_lock("drain", self.cluster, host=self.host, deadline=deadline):
                if pending := self.obstacle():
                    return replace(pending, last=False) if is_forced else pending
                change()
                return True

        def late(what: str, seen: str) -> ClusterError:
            return ClusterError(f"its node is not changed: {what}", seen=seen, next_step=self.next_step)

        if not wait_until(_WHAT, probe, deadline=deadline, fail=late, host=self.host):
            self.ctx.run.progress(f"{self.host}: stopping a needed replica (on_stuck: force): {self.seen}")
            change()


def restart_unlisted(health: TaskHealth, manager: DockerApi, counts: Iterable[Redundancy]) -> None:
    """Restart the replicas that are missing from Swarm's DNS, which never become healthy by themselves."""
    if services := [count.service.id for count in counts if count.hosts(Health.UNLISTED)]:
        health.restart_unlisted(manager, health.look(manager, manager.service_tasks(services)))


def changing_hosts(ctx: Context) -> set[str]:
    """Return the hosts that this update has taken out of service, and will bring back."""
    slots = ctx.slots
    return {*slots.changing(ctx.fleet.hosts), *slots.reinstalling.copy()} - slots.failures()


@dataclass(frozen=True)
class Awaited:
    """The services whose replicas are on their way.

    :ivar seen: describes them.
    :ivar coming: hosts whose arrival may bring a replica, besides those that this update is changing.
    """

    counts: Sequence[Redundancy]
    seen: str
    coming: Collection[str] = ()


def checkups_of(counts: Iterable[Redundancy]) -> list[Checkup]:
    return [checkup for count in counts for checkup in count.checkups]


def await_replicas(
    ctx: Context, cluster: str, what: str, awaited: Callable[[], Awaited], *, host: str | None = None
) -> None:
    """Wait up to the deadline `move`, because a new replica may have to copy all data. The caller judges the result.

    :raises Stalled: no replica advances, and this update is working on no host that could change that.
    """
    patience, idle = Patience(ctx, cluster), ctx.shared(_IdleHosts)
    members = {member.name for member in ctx.fleet.members(cluster)}

    def probe() -> bool | Pending:
        found = awaited()
        if not found.counts:
            return True
        checkups = checkups_of(found.counts)
        patience.note(tuple(count.describe() for count in found.counts), checkups)
        if {*found.coming, *changing_hosts(ctx)} & members - idle:
            patience.begin_again()
        if patience.is_over(checkups):
            raise _stalled(found.counts, patience.verdict(checkups), host)
        return Pending("; ".join(filter(None, (question(checkups), found.seen))), last=False)

    idle.add(host or "")
    try:
        wait_until(what, probe, deadline=ctx.run.deadline(ctx.fleet.deadlines.move), host=host)
    finally:
        idle.discard(host or "")


def _stalled(counts: Sequence[Redundancy], verdict: str, host: str | None) -> Stalled:
    checkups = checkups_of(counts)
    seen = [
        f"{count.service.name} has {count.describe(without=host if host and count.needs(host) else '')}"
        for count in counts
    ]
    seen += [one.standstill for one in checkups if one.health is Health.STARTING or one.condition]
    return Stalled(
        f"{', '.join(count.service.name for count in counts)} {verdict}",
        host=host,
        seen="; ".join(seen),
        next_step=with_longer_wait("; ".join(count.cure for count in counts), checkups),
    )


def await_started(
    ctx: Context, cluster: str, manager: DockerApi, host: str, services: Collection[str] | None = None
) -> None:
    """Wait while a replica of these services is starting on a host.

    :param services: IDs; default: all.
    """
    appearing, health = ctx.run.deadline(_APPEAR_SECONDS), TaskHealth(ctx)

    def awaited() -> Awaited:
        counts = read_redundancy(ctx, cluster, manager, services)
        restart_unlisted(health, manager, counts)
        also = () if appearing.passed else (Health.MISSING,)
        return _not_yet([count for count in counts if host in count.under_way | count.hosts(*also)])

    try:
        await_replicas(ctx, cluster, "its replicas are healthy", awaited, host=host)
    except Stalled as stall:
        if not is_forced(ctx.fleet, host, cluster):
            stall.next_step += (
                f". To continue without this replica, set `hosts.{host}.on_stuck: force` in the stack file"
            )
            raise
        ctx.run.progress(f"{host}: accepted without a healthy replica (on_stuck: force): {stall.brief}")


def await_successors(ctx: Context, cluster: str, manager: DockerApi, host: str, services: Collection[str]) -> None:
    """Wait while replicas that the drain of a host has moved are still copying their data.

    :param services: IDs of the services that ran on the host. Replicas of global services do not move.
    """

    def awaited() -> Awaited:
        counts = read_redundancy(ctx, cluster, manager, services)
        return _not_yet([count for count in counts if count.service.replicas and count.hosts(Health.STARTING)])

    if services:
        await_replicas(ctx, cluster, "its replicas are healthy on other nodes", awaited, host=host)


def _not_yet(counts: Sequence[Redundancy]) -> Awaited:
    return Awaited(counts, f"not yet: {', '.join(count.service.name for count in counts)}")
