"""Rolling changes: wait for a slot, drain the host, change it, wait until it is healthy, and reactivate it."""

from __future__ import annotations

import json
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from enum import StrEnum

from metalswarm.context import Context
from metalswarm.docker.api import DockerApi, EngineSilent, EngineUnready
from metalswarm.errors import Cancelled, ClusterError, MetalError
from metalswarm.locks import DRAINED_NOTE, Disrupt
from metalswarm.rollout.health import NodeHealth
from metalswarm.run_state import Neighbours, Slot, WaveStopped, slot_of
from metalswarm.settings.access import Access
from metalswarm.settings.spec import OnStuck
from metalswarm.ssh.session import Ssh
from metalswarm.swarm.drain import (
    WorkLeft,
    await_empty,
    await_whole,
    drain_replaced,
    read_replicas,
    services_whole_on,
)
from metalswarm.swarm.managers import ReachableManagers
from metalswarm.swarm.nodes import set_availability
from metalswarm.swarm.placement import stuck_policy
from metalswarm.swarm.plan import LocalState, Role
from metalswarm.swarm.state import Node, View
from metalswarm.volumes.binding import bind_before_drain
from metalswarm.wait import Pending, wait_until

__all__ = ["Layer", "await_host", "await_slot", "away_hosts", "rolling"]


def await_slot(ctx: Context, slot: Slot, look: Callable[[], Neighbours | Pending]) -> None:
    """Wait for the host's rollout slot and take it. The caller must release it.

    :param look: called only when this process has a free slot.
    :raises WaveStopped: an earlier host is not healthy.
    """
    deadline = ctx.run.deadline(_timeout(ctx))
    idle = _Idle(ctx, slot)

    def probe() -> bool | Pending:
        asked = ctx.slots.take(slot, really=False)
        if isinstance(asked, Pending):
            idle.reset()
            return asked
        found = Neighbours() if ctx.slots.holds(slot.host) else look()
        if isinstance(found, Pending):
            idle.wait(found.seen)
            return found
        taken = ctx.slots.take(slot, found)
        if isinstance(taken, Pending):
            idle.check(found.away - {slot.host})
        return taken

    with ctx.slots.waiting(slot):
        wait_until(
            f"{slot.pool.name} can spare this host",
            probe,
            deadline=deadline,
            next_step="run `metalswarm status`, which has the cure for the named hosts",
            interval=0.5,
            host=slot.host,
        )


def await_host(ctx: Context, host: str) -> None:
    """Take the rollout slot of a host that will be reinstalled. It is released when the new system is complete.

    :raises WaveStopped: an earlier host is not healthy.
    :raises ClusterError: no free slot in time.
    """
    slot = slot_of(ctx.fleet, host)
    if slot is None:
        return
    cluster = ctx.fleet.hosts[host].cluster
    managers = ReachableManagers(ctx, cluster) if cluster else None

    def look() -> Neighbours | Pending:
        if managers is None:
            return Neighbours()
        with managers.open(None) as found:
            # Without a leader, the removal from the swarm waits for one itself.
            return _neighbours(ctx, host, *found) if found else Neighbours()

    await_slot(ctx, slot, look)


# Time in which the operations on other managers of an update begin.
_BEGIN_SECONDS = 5.0


def _neighbours(ctx: Context, host: str, manager: DockerApi, view: View) -> Neighbours:
    """Read what must stay in service while the host is changed."""
    own = view.incarnations_of(host)
    services = {
        each.service.name: each.substitutes([name for name in each.closed if ctx.slots.holds(name)])
        for node in own
        for each in read_replicas(manager, node.id)
    }
    return Neighbours(away_hosts(ctx, host, view), services, leads=any(node.leader for node in own))


def away_hosts(ctx: Context, host: str, view: View) -> frozenset[str]:
    """Return the hosts of the pool that should serve in the swarm, but are drained, missing or not ready.

    Hosts on hold and lost hosts do not count, because the settings already exclude them.
    """
    pool = ctx.fleet.hosts[host].pool
    mates = [one for one in ctx.fleet.hosts.values() if one.pool == pool and not one.hold and not one.lost]
    return frozenset(one.name for one in mates if not any(map(_serves, view.incarnations_of(one.name))))


class _Idle:
    """Timer for a free slot that cannot be used, while no operation of this run can change that. Not thread-safe."""

    def __init__(self, ctx: Context, slot: Slot) -> None:
        self._ctx, self._slot = ctx, slot
        self._since: float | None = None

    def check(self, away: frozenset[str]) -> None:
        """Wait for unavailable hosts of the pool, unless this run is working on them.

        :raises WaveStopped: the hosts blocked the slot for the whole deadline `swarm`.
        """
        if not away or any(self._ctx.slots.is_under_way(host) for host in away):
            self.reset()
            return
        names = ", ".join(sorted(away))
        self.wait(f"{names} of {self._slot.pool.name}: not ready, drained, or not in the swarm")

    def reset(self) -> None:
        self._since = None

    def wait(self, seen: str) -> None:
        """Start or check the timer.

        :raises WaveStopped: `seen` blocked the slot for the whole deadline `swarm`.
        """
        if self._ctx.slots.is_anybody_held(but=self._slot.host):
            # The other host may be a rebooting manager: it returns soon, or its own operation fails.
            self.reset()
            return
        now, limit = self._ctx.run.clock(), self._ctx.fleet.deadlines.swarm
        self._since = now if self._since is None else self._since
        if now - self._since < limit:
            return
        raise WaveStopped(
            f"not started: the cluster could not spare this host for {limit:.0f} s",
            host=self._slot.host,
            seen=seen,
            next_step="run `metalswarm status`, which has the cure for these hosts",
        )


def _serves(node: Node) -> bool:
    return node.ready and node.availability == "active" and (node.role is Role.WORKER or node.reachable)


def _timeout(ctx: Context) -> float:
    """Return the seconds in which all hosts can be changed one after another, including installations."""
    limits = ctx.fleet.deadlines
    install = limits.boot + limits.ssh + limits.ready + limits.packages
    hooks = max((host.hook_seconds for host in ctx.fleet.hosts.values()), default=0.0)
    each = install + limits.engine + limits.consul + limits.swarm + limits.drain + hooks
    return each * max(1, len(ctx.fleet.hosts))


# A swarm elects a new leader within seconds. After this time it counts as leaderless.
_ELECTION_SECONDS = 30.0


class Layer(StrEnum):
    """Layer that an operation changes. The layer that drained a host also reactivates it."""

    SYSTEM = "system"
    ENGINE = "engine"
    CONSUL = "consul"
    SWARM = "swarm"


@contextmanager
def rolling(ctx: Context, host: str, access: Access, layer: Layer) -> Iterator[Disrupt]:
    """Yield the function that an operation on a host calls before it disrupts the host.

    At the end, a host that an earlier run left drained is reactivated.

    :raises WaveStopped: an earlier host is not healthy; nothing was changed.
    :raises ClusterError: the host was not drained, or not healthy afterwards, within the deadlines.
    """
    disruption = _Disruption(ctx, host, access, layer)
    yield disruption.disrupt
    disruption.finish()


class _Disruption:
    """Disruptions of one host by one operation. Not thread-safe."""

    def __init__(self, ctx: Context, host: str, access: Access, layer: Layer) -> None:
        self.ctx, self.host, self.layer = ctx, host, layer
        self.slot = slot_of(ctx.fleet, host)
        self.health = NodeHealth(ctx, host, access)
        self.whole: tuple[str, ...] = ()
        self._leaderless = False
        self._silent_since: float | None = None
        self._leads_since: float | None = None

    @contextmanager
    def disrupt(self, why: str) -> Iterator[None]:
        if self.slot is None:
            yield
            return
        slots = self.ctx.slots
        self.health.learn()
        await_slot(self.ctx, self.slot, self._look)
        served = self.health.in_swarm
        try:
            with slots.guard(self.host):
                self._drain(why)
            yield
            with slots.guard(self.host):
                if served and slots.acts(self.host) == 1 and not slots.has_stopped(self.host):
                    self._restore()
        except Cancelled:
            raise
        except MetalError as error:
            slots.stop(self.host, error.brief, error.next_step)
            raise
        finally:
            slots.done(self.host)

    def finish(self) -> None:
        """Reactivate the host if an earlier run left it drained."""
        if self.slot is None or self.ctx.slots.holds(self.host):
            return
        if not self.health.cluster and self.layer is not Layer.ENGINE:
            return
        ssh = self.health.ssh()
        note = _read(ssh)
        if note is None:
            return
        if self._has_left():
            ssh.remove(DRAINED_NOTE)
            return
        if not self._may_await(note):
            return
        self.ctx.run.progress(f"{self.host}: left drained by an earlier run; reactivating")
        with self.ctx.slots.guard(self.host):
            self._restore()

    def _has_left(self) -> bool:
        """Return True if the drained node is in no swarm any more, also if the host does not know it yet."""
        local = self.health.learn() if self.health.cluster else None
        if not self.health.cluster or (local is not None and local.state is LocalState.INACTIVE):
            return True
        with self.health.manager() as found:
            return found is not None and self.health.node is not None and found[1].node(self.health.node) is None

    def _may_await(self, note: dict[str, str]) -> bool:
        """Return True if the host can become healthy without another layer's operation. Its engine may be down."""
        if self.layer is Layer.ENGINE or note.get("by") == self.layer:
            return True
        self.health.learn()
        return self.health.in_swarm

    def _look(self) -> Neighbours | Pending:
        """Return the host's neighbours, once the swarm and Consul can spare this host."""
        if not self.health.in_swarm:
            return Neighbours()
        with self.health.manager() as found:
            if found is None:
                return self._without_manager()
            self._silent_since, self._leaderless = None, False
            neighbours = _neighbours(self.ctx, self.host, *found)
        return self._before_leader(neighbours) or self.health.blocks_quorum(found[1]) or neighbours

    def _before_leader(self, neighbours: Neighbours) -> Pending | None:
        """Return the managers that may restart before this one, which leads the swarm."""
        cluster = self.ctx.fleet.clusters.get(self.health.cluster)
        if cluster is None or not neighbours.leads:
            return None
        now = self.ctx.run.clock()
        self._leads_since = now if self._leads_since is None else self._leads_since
        others = [name for name in cluster.managers if name != self.host and self.ctx.slots.may_ask(name)]
        if not others or now - self._leads_since > _BEGIN_SECONDS:
            return None
        return Pending(f"it leads the swarm, so {', '.join(others)} may restart first")

    def _without_manager(self) -> Neighbours | Pending:
        if self.health.forget_given_up():
            self.ctx.run.progress(f"{self.host}: not drained, because its swarm was abandoned")
            return Neighbours()
        now = self.ctx.run.clock()
        self._silent_since = now if self._silent_since is None else self._silent_since
        if not self.health.is_manager or now - self._silent_since < _ELECTION_SECONDS:
            return Pending(f"cannot drain: no manager of its swarm answers ({self.health.silence})")
        # Without a leader, restarting this manager costs nothing and may restore the swarm.
        self.ctx.run.progress(f"{self.host}: not drained, because no manager answers")
        self._leaderless = True
        return Neighbours()

    def _drain(self, why: str) -> None:
        if self.health.in_swarm and not self._leaderless:
            self._ask_manager(
                "has its services bound to their volumes",
                lambda _, view: bind_before_drain(self.ctx, self.health.cluster, self.host, view.swarm),
            )
            self.ctx.run.progress(f"{self.host}: draining: {why}")
            self._ask_manager("is drained", self._drain_by)

    def _drain_by(self, manager: DockerApi, view: View) -> None:
        ssh, node = self.health.ssh(), self.health.node or ""
        own = view.node(node)
        if own is None:
            return
        whole = services_whole_on(manager, node)
        if _read(ssh) is None:  # otherwise another operation or an earlier run drained it
            note = {"availability": own.availability, "by": self.layer.value}
            ssh.write(DRAINED_NOTE, json.dumps(note) + "\n", mode=0o644)
        self.whole = whole or self.whole
        try:
            self._empty(manager, node, whole)
        except WorkLeft as stuck:
            if stuck_policy(self.ctx.fleet.facts(self.host), self.health.cluster, OnStuck.WAIT) is OnStuck.FORCE:
                self.ctx.run.progress(f"{self.host}: changed although not empty (on_stuck: force): {stuck.seen}")
                self._set_drain(manager, node)
                return
            # The change has not started yet, so the host can be reactivated.
            self._give_back(manager, ssh)
            raise

    def _ask_manager(self, what: str, act: Callable[[DockerApi, View], None]) -> None:
        """Run a call on a manager. If the manager stops answering, try the next one."""

        def probe() -> bool | Pending:
            with self.health.manager() as found:
                if found is None:
                    return Pending(self.health.silence)
                act(*found)
            return True

        wait_until(
            f"{self.host} {what}",
            probe,
            deadline=self.ctx.run.deadline(self.health.timeout),
            fail=lambda late, seen: ClusterError(
                f"{late}: no manager answers",
                seen=seen,
                next_step="run `metalswarm status`, which has the cure for the managers",
            ),
            host=self.host,
            passing=(EngineSilent, EngineUnready),
        )

    def _empty(self, manager: DockerApi, node: str, whole: tuple[str, ...]) -> None:
        deadline = self.ctx.run.deadline(self.ctx.fleet.deadlines.drain)
        drain_replaced(
            self.ctx,
            self.health.cluster,
            manager,
            node,
            lambda: self._set_drain(manager, node),
            deadline=deadline,
            host=self.host,
        )
        # A drain does not move containers outside services. They stop and start with the engine.
        await_empty(manager, None, node, returns=True, deadline=deadline, host=self.host)
        what = "its services run on other nodes"
        await_whole(manager, whole, homeless=True, deadline=deadline, host=self.host, what=what)

    def _set_drain(self, manager: DockerApi, node: str) -> None:
        deadline = self.ctx.run.deadline(self.ctx.fleet.deadlines.swarm)
        set_availability(manager, node, "drain", deadline=deadline, host=self.host)

    def _restore(self) -> None:
        """Wait until the host is healthy, then reactivate it."""
        ssh = self.health.ssh()
        drained = _read(ssh) is not None
        if not self.health.cluster or not (self.health.in_swarm or drained):
            return
        self.health.await_back()
        if not drained:
            return
        self._ask_manager("is active again", lambda manager, view: self._give_back(manager, ssh))
        self._ask_manager("runs its services again", lambda manager, view: self._await_whole(manager))

    def _await_whole(self, manager: DockerApi) -> None:
        deadline = self.ctx.run.deadline(self.ctx.fleet.deadlines.drain)
        what = "its services have all replicas"
        await_whole(manager, self.whole, homeless=False, deadline=deadline, host=self.host, what=what)

    def _give_back(self, manager: DockerApi, ssh: Ssh) -> None:
        availability = (_read(ssh) or {}).get("availability") or "active"
        limit = self.ctx.run.deadline(self.ctx.fleet.deadlines.swarm)
        set_availability(manager, self.health.node or "", availability, deadline=limit, host=self.host)
        ssh.remove(DRAINED_NOTE)


def _read(ssh: Ssh) -> dict[str, str] | None:
    """Read the note of a drain on the host. Return None if there is none, and {} if it is unreadable."""
    content = ssh.read(DRAINED_NOTE)
    if content is None:
        return None
    try:
        found = json.loads(content)
    except ValueError:
        return {}
    return {str(key): str(value) for key, value in found.items()} if isinstance(found, dict) else {}
