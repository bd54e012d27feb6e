"""The check before a drain: the swarm and Consul must be able to spare the host."""

from metalswarm.cluster.rollout_state.plan import Neighbours
from metalswarm.cluster.rollout_state.trials import Layer
from metalswarm.rollout.handover import Elections
from metalswarm.rollout.node import RolledNode
from metalswarm.rollout.note import read_drain
from metalswarm.rollout.slots import read_neighbours
from metalswarm.wait import Pending

# Time in which the operations on other managers of an update begin.
_BEGIN_SECONDS = 5.0
# A swarm elects a new leader within seconds. After this time it counts as leaderless.
_ELECTION_SECONDS = 30.0


class Quorum:
    """The looks of one wait for a rollout slot.

    :param repairs: the change repairs the host.
    :ivar leaderless: the host may be changed without a drain, because its swarm has no leader.
    """

    def __init__(self, node: RolledNode, *, repairs: bool = False) -> None:
        self.node, self.ctx, self.host, self.health = node, node.ctx, node.host, node.health
        self.leaderless = False
        self._repairs = repairs
        self._silent_since: float | None = None
        self._leads_since: float | None = None

    def look(self) -> Neighbours | Pending:
        """Return the host's neighbours, once the swarm and Consul can spare this host."""
        if not self.health.in_swarm:
            # A reboot stops its Consul agent too.
            return (self.health.blocks_consul() if self.node.layer is Layer.SYSTEM else None) or Neighbours()
        if election := self._election():
            return election
        with self.health.manager() as found:
            if found is None:
                return self._without_manager()
            if found[1].node(self.health.node) is None:
                self.health.leave_former_swarm()
                return Pending("it has left the swarm that had removed it")
            self._silent_since, self.leaderless = None, False
            neighbours = read_neighbours(self.ctx, self.host, *found)
        return self._before_leader(neighbours) or self.health.blocks_quorum(found[1]) or self._election() or neighbours

    def _election(self) -> Pending | None:
        is_due = self.health.cluster in self.ctx.shared(Elections)
        return Pending("the swarm elects a new leader first") if is_due else None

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
        silence = f"cannot drain: no manager of its swarm answers ({self.health.silence})"
        if not self.health.is_manager or now - self._silent_since < _ELECTION_SECONDS:
            return Pending(silence)
        if not self._may_stay_undrained():
            return Pending(f"{silence}; its tasks still run, and no leader could restart them")
        if blocked := self.health.blocks_consul():
            return blocked
        self.ctx.run.progress(f"{self.host}: not drained, because no manager answers")
        self.leaderless = True
        return Neighbours()

    def _may_stay_undrained(self) -> bool:
        """Return True if the change stops no task, or may be what gives the swarm a leader again."""
        node = self.node
        repairs = self._repairs or node.was_unchecked or node.layer is Layer.SWARM
        return repairs or node.layer is Layer.CONSUL or node.is_forced() or read_drain(self.health.ssh()) is not None
