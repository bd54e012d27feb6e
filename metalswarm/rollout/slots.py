"""The wait for a rollout slot: until the cluster can spare a host, and earlier hosts have passed their check."""

from collections.abc import Callable
from functools import partial

from metalswarm.cluster.rollout_state.plan import Neighbours, Quota, Slot
from metalswarm.cluster.rollout_state.slots import WaveStopped
from metalswarm.cluster.rollout_state.trials import Layer
from metalswarm.context import Context
from metalswarm.docker.api import DockerApi
from metalswarm.docker.probe import start_container
from metalswarm.errors import HostError
from metalswarm.model.node import Node, Role
from metalswarm.model.replicas import Health
from metalswarm.rollout.note import read_drain
from metalswarm.rollout.unchecked import end_trial
from metalswarm.swarm.redundancy.count import MAY_WORK, Redundancy
from metalswarm.swarm.redundancy.observe import read_redundancy
from metalswarm.swarm.state import View
from metalswarm.swarm.supervision.steady import read_replicas
from metalswarm.wait import LOOK_SECONDS, Pending, wait_until

# Time in which a host with a broken replica asks for its slot, if this update changes it.
_REPAIR_SECONDS = 30.0


def await_slot(ctx: Context, slot: Slot, look: Callable[[], Neighbours | Pending]) -> None:
    """Wait for the host's rollout slot and take it. The caller must release it.

    :param look: called only when this process has a free slot.
    :raises WaveStopped: an earlier host is not healthy.
    """
    deadline = ctx.run.deadline(_timeout(ctx))
    idle, patience = _Idle(ctx, slot), ctx.run.deadline(_REPAIR_SECONDS)

    def probe() -> bool | Pending:
        asked = ctx.slots.take(slot, really=False)
        if isinstance(asked, Pending):
            idle.check_unchecked(_left_unchecked(ctx, slot))
            return asked
        found = Neighbours() if ctx.slots.holds(slot.host) else look()
        if isinstance(found, Pending):
            idle.wait(found.seen)
            return found
        if found.ailing and not patience.passed:
            ctx.slots.take(slot, found, really=False)  # gives up its place in the order
            return Pending(f"{', '.join(sorted(found.ailing))} may be changed first, for an unhealthy replica")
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


def _left_unchecked(ctx: Context, slot: Slot) -> list[str]:
    """Return the unchecked hosts that hold up this one, and on which no operation is under way."""
    slots, left = ctx.slots, []
    for host, layer in slots.ahead(slot).items():
        if slots.holds(host) or slots.is_under_way(host):
            continue
        guard = slots.guard(host)
        if guard.acquire(blocking=False):  # one of the waiting hosts looks for all
            try:
                inherited = partial(slots.trials.is_inherited, host, layer)
                if inherited() and _is_repaired(ctx, host, layer) and inherited() and not slots.is_under_way(host):
                    end_trial(ctx, host, [layer], proven=False)
                    continue
            finally:
                guard.release()
        left.append(host)
    return left


def _is_repaired(ctx: Context, host: str, layer: Layer) -> bool:
    """Return True if a host that an earlier run left unchecked is in service, as after a run on another machine."""
    access, spec = ctx.access(host), ctx.fleet.hosts[host]
    # A first contact would trust the key of a system that may be about to be replaced.
    if layer is Layer.INSTALL and not (ctx.is_pinned(host) and (ctx.is_settled(host) or not spec.cluster)):
        return False
    try:
        ssh = ctx.ssh.connect(access, deadline=ctx.run.deadline(LOOK_SECONDS).look(LOOK_SECONDS))
        return read_drain(ssh) is None and not (spec.purpose.has_docker and start_container(ssh, timeout=LOOK_SECONDS))
    except HostError:
        return False


def read_neighbours(ctx: Context, host: str, manager: DockerApi, view: View) -> Neighbours:
    """Read what must stay in service while the host is changed."""
    own = view.incarnations_of(host)
    services = {
        each.service.name: each.substitutes([name for name in each.closed if ctx.slots.holds(name)])
        for node in own
        for each in read_replicas(manager, node.id)
    }
    cluster = ctx.fleet.hosts[host].cluster or ""
    counts = (count for count in read_redundancy(ctx, cluster, manager) if host in count.hosts(*MAY_WORK))
    quotas = {count.service.name: _quota(count, host) for count in counts}
    return Neighbours(away_hosts(ctx, host, view), services, any(node.leader for node in own), quotas)


def _quota(count: Redundancy, host: str) -> Quota:
    healthy = count.hosts(Health.HEALTHY, without=host)
    return Quota(count.minimum, healthy, frozenset(count.replicas) - healthy - {host})


def away_hosts(ctx: Context, host: str, view: View) -> frozenset[str]:
    """Return the hosts of the pool that should serve in the swarm, but are drained, missing or not ready.

    Hosts on hold and lost hosts do not count, because the settings already exclude them.
    """
    pool = ctx.fleet.hosts[host].pool
    mates = [one for one in ctx.fleet.hosts.values() if one.pool == pool and not one.hold and not one.lost]
    return frozenset(one.name for one in mates) - {node.host for node in view.nodes if _serves(node)}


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

    def check_unchecked(self, hosts: list[str]) -> None:
        """Wait for hosts that have not passed their health check, and on which this run is not working."""
        if not hosts:
            self.reset()
            return
        self.wait(
            f"{', '.join(hosts)}: changed, but the health check has not passed",
            f"run `pulumi up --refresh`, which checks {hosts[0]} again; or set `hosts.{hosts[0]}.hold: unhealthy` in "
            "the stack file, which lets the other hosts get the change",
        )

    def reset(self) -> None:
        self._since = None

    def wait(self, seen: str, next_step: str = "") -> None:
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
            next_step=next_step or "run `metalswarm status`, which has the cure for these hosts",
        )


def _serves(node: Node) -> bool:
    return node.ready and node.availability == "active" and (node.role is Role.WORKER or node.reachable)


def _timeout(ctx: Context) -> float:
    """Return the seconds in which all hosts can be changed one after another, including installations.

    A host, or a release that goes before it, may wait for the move of a volume or for a replica that copies its data.
    """
    limits = ctx.fleet.deadlines
    install = limits.boot + limits.ssh + limits.ready + limits.packages
    hooks = max((host.hook_seconds for host in ctx.fleet.hosts.values()), default=0.0)
    each = install + limits.engine + limits.consul + 2 * limits.swarm + limits.drain + limits.move + hooks
    return each * max(1, len(ctx.fleet.hosts))
