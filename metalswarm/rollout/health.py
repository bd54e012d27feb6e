"""Health of one host in its swarm and in Consul, before and after a disruption."""

from collections.abc import Callable, Collection
from contextlib import AbstractContextManager
from dataclasses import replace

from metalswarm.cluster.preview import names_in_short
from metalswarm.cluster.quorum import abandons_data, may_restart
from metalswarm.cluster.verdict import Wait
from metalswarm.consul.api import ConsulRefused, ConsulSilent
from metalswarm.consul.connect import find_leader, leader_api
from metalswarm.consul.full_disks import refuse_restart_with_full_disks
from metalswarm.consul.plan import Voters, decide_restart
from metalswarm.consul.register import SERF_CHECK, SWARM_CHECK
from metalswarm.consul.secrets import has_agent_token
from metalswarm.consul.spec import SWARM_GOSSIP_PORT, MemberSpec
from metalswarm.consul.state import is_swarm_port_open, node_checks, read_voters
from metalswarm.consul.stopped import start_stopped
from metalswarm.context import Context
from metalswarm.docker.api import DockerApi, EngineSilent, EngineUnready
from metalswarm.errors import HostError
from metalswarm.host.service import observe_unit
from metalswarm.model.node import Role
from metalswarm.settings.access import Access
from metalswarm.ssh.session import Ssh
from metalswarm.swarm.managers import ReachableManagers
from metalswarm.swarm.membership.autolock import unlock
from metalswarm.swarm.membership.engine import leave
from metalswarm.swarm.plan import LocalState
from metalswarm.swarm.state import Local, View, observe_local
from metalswarm.wait import Deadline, Pending, wait_until

_LOOK_SECONDS = 10.0


class NodeHealth:
    """Health of one host, as its engine, the Swarm managers and the Consul servers report it. Not thread-safe.

    :ivar node: node ID in the swarm; None if the host is in no swarm or its engine does not answer.
    :ivar is_manager: the engine reports that it is a manager.
    :ivar is_hung: the engine ran at the last look, and did not answer.
    """

    def __init__(self, ctx: Context, host: str, access: Access) -> None:
        self._ctx, self._host, self._access = ctx, host, access
        spec = ctx.fleet.hosts.get(host)
        self.cluster = (spec.cluster or "") if spec else ""
        self._is_server = bool(spec and spec.is_consul_server)
        self._managers = ReachableManagers(ctx, self.cluster, host=host, access=access)
        self.node: str | None = None
        self.is_manager = False
        self.is_hung = False
        self._swarm: str | None = None

    @property
    def in_swarm(self) -> bool:
        return bool(self.cluster) and self.node is not None

    @property
    def silence(self) -> str:
        """Reasons why no manager answered."""
        return self._managers.seen

    @property
    def timeout(self) -> float:
        """Seconds to wait for a manager. The only manager of a cluster may be rebooting, so it gets more time."""
        limits, spec = self._ctx.fleet.deadlines, self._ctx.fleet.clusters.get(self.cluster)
        return limits.swarm if spec and len(spec.managers) > 1 else limits.swarm + limits.boot

    def ssh(self) -> Ssh:
        return self._ctx.ssh.connect(self._access, deadline=self._ctx.run.deadline(self._ctx.fleet.deadlines.ssh))

    def learn(self) -> Local | None:
        """Read the host's swarm membership from its own engine, and unlock a locked manager.

        Return None if the engine does not answer.
        """
        ssh, self.is_hung = self.ssh(), False
        if not observe_unit(ssh, "docker.service").up:
            return None
        try:
            with DockerApi(ssh, timeout=_LOOK_SECONDS) as api:
                local = observe_local(ssh, api)
                if local.state is LocalState.LOCKED and unlock(self._ctx, api, local, self._managers):
                    local = observe_local(ssh, api)
        except EngineSilent:
            self.is_hung = True
            return None
        if local.state is LocalState.ACTIVE:
            self._swarm, self.node, self.is_manager = local.swarm, local.node, local.role is Role.MANAGER
        return local

    def manager(self, *, briefly: Collection[str] = ()) -> AbstractContextManager[tuple[DockerApi, View] | None]:
        """Connect to a reachable manager of the swarm. The host itself is tried last.

        :param briefly: see :meth:`ReachableManagers.open`.
        """
        return self._managers.open(self._swarm, briefly=briefly)

    def forget_given_up(self) -> bool:
        """Return True if the settings abandoned the host's old swarm and its managers created a new one.

        The host's own engine cannot report this: a worker waits for its old managers forever.
        """
        spec = self._ctx.fleet.clusters.get(self.cluster)
        managers = spec.managers if spec else ()
        if self.is_manager or spec is None or not any(abandons_data(spec.override, managers, one) for one in managers):
            return False
        answers = [local for _, local in self._managers.locals_of(managers)]
        ours = [local for local in answers if local.state is not LocalState.ACTIVE or local.swarm == self._swarm]
        if ours or not answers:
            return False
        self.node = None
        return True

    def leave_former_swarm(self) -> None:
        """End the tasks of a node that the managers have removed. It cannot be drained, or become ready again."""
        self._ctx.run.progress(f"{self._host}: leaving the swarm, which has removed its node")
        ssh = self.ssh()
        with DockerApi(ssh) as api:
            if observe_local(ssh, api).state is not LocalState.INACTIVE:
                leave(ssh, api, deadline=self._ctx.run.deadline(self._ctx.fleet.deadlines.engine))
        self.node, self.is_manager = None, False

    def blocks_quorum(self, view: View) -> Pending | None:
        """Return the reason why this voter must stay in service, or None if it may stop for a moment."""
        own = view.node(self.node)
        if own is not None and own.voter and not may_restart(view.managers, view.reachable, own.id):
            return Pending(f"{len(view.reachable)} of {len(view.managers)} managers are reachable")
        return self.blocks_consul()

    def blocks_consul(self) -> Pending | None:
        """Return the reason why this Consul server must stay in service, or None if it may stop for a moment.

        :raises ClusterError: full disks of other servers are the reason.
        """
        spec = self._consul()
        if spec is None or not self._is_server:
            return None
        if isinstance(find_leader(self._ctx, spec, deadline=self._consul_deadline()), Pending):
            return None  # without a leader there is no quorum to protect
        asked = self._ask_consul(spec)
        if isinstance(asked, Pending):
            return Pending(f"Consul's voters are unknown: {asked.seen}") if len(spec.servers) > 1 else None
        verdict = decide_restart(self._host, asked[1])
        if not isinstance(verdict, Wait):
            return None
        refuse_restart_with_full_disks(self._ctx, spec, asked[1])
        return Pending(f"Consul: {verdict.reason}")

    def await_back(self) -> None:
        """Wait until the host is ready in the swarm, reachable as a manager, and alive in Consul.

        :raises ClusterError: not within the deadlines `swarm` and `consul`.
        """
        limits = self._ctx.fleet.deadlines
        self._until(f"{self._host} is ready in the swarm", self._ready, self.timeout)
        spec = self._consul()
        if spec is not None:
            self._until(f"{self._host} listens for the swarm's gossip", self._listens, limits.consul)
            self._until(f"{self._host} is alive in Consul", lambda: self._alive(spec), limits.consul)

    def await_reconnections(self) -> None:
        """Wait for the nodes that an election has disconnected. One that stays away is no fault of this host."""

        def probe() -> bool | Pending:
            with self.manager() as found:
                if found is None:
                    return Pending(f"no manager answers ({self.silence})")
                # A node without a name has never connected.
                names = sorted(node.name for node in found[1].nodes if node.unheard and node.name)
            return Pending(f"not yet: {names_in_short(names)}", last=False) if names else True

        if not self._until("the other nodes have connected to the swarm's leader", probe, self.timeout):
            self._ctx.run.progress(f"{self._host}: some nodes have not connected again; `metalswarm status` names them")

    def _ready(self) -> bool | Pending:
        """Check the engine's own state first, because the managers' list may be older than the change."""
        local = self.learn()
        if local is None or local.state is not LocalState.ACTIVE or local.role is None:
            state = (local.state, local.error) if local else ("not answering",)
            return Pending(" ".join(filter(None, ("its engine is", *state))))
        with self.manager() as found:
            if found is None:
                return Pending(f"no manager answers ({self.silence})")
            node = found[1].node(self.node)
        if node is None or not node.ready:
            return Pending(f"the managers report it as {node.state if node else 'unknown'}")
        if local.role is Role.MANAGER and not node.reachable:
            return Pending("the leader cannot reach it yet")
        return True

    def _listens(self) -> bool | Pending:
        """Ask the host itself, because a passing check in Consul may be older than the change."""
        return is_swarm_port_open(self.ssh()) or Pending(f"port {SWARM_GOSSIP_PORT}/tcp is closed")

    def _alive(self, spec: MemberSpec) -> bool | Pending:
        asked = self._ask_consul(spec)
        if isinstance(asked, Pending):
            return asked
        checks, voters = asked
        if SWARM_CHECK not in checks and self._is_removed_from_consul(spec):
            return True  # its eviction was taken back half-way, and a later step lets it join again
        for check in (SERF_CHECK, *((SWARM_CHECK,) if self.in_swarm else ())):
            if checks.get(check) != "passing":
                start_stopped(self._ctx, self.ssh())
                return Pending(f"Consul's check {check} is {checks.get(check, 'missing')}")
        # A host that this update promotes is a client until a later step.
        if self._is_server and self._host in (voters.all | voters.settling) - voters.healthy:
            return Pending("not a healthy voter yet")
        return True

    def _is_removed_from_consul(self, spec: MemberSpec) -> bool:
        try:
            with leader_api(self._ctx, spec, deadline=self._consul_deadline()) as api:
                return not has_agent_token(api, spec, spec.secrets(self._ctx))
        except ConsulSilent, ConsulRefused:
            return False

    def _ask_consul(self, spec: MemberSpec) -> tuple[dict[str, str], Voters] | Pending:
        """Return the states of the host's checks, and the voters."""
        try:
            with leader_api(self._ctx, spec, deadline=self._consul_deadline()) as api:
                return node_checks(api, self._host), read_voters(api, self._ctx.run)
        except (ConsulSilent, ConsulRefused) as error:
            return Pending(error.seen or error.what)

    def _consul(self) -> MemberSpec | None:
        if not self.cluster or self._ctx.fleet.consul is None:
            return None
        return replace(MemberSpec.of(self._ctx.fleet, self._host), access=self._access)

    def _consul_deadline(self) -> Deadline:
        return self._ctx.run.deadline(self._ctx.fleet.deadlines.consul)

    def _until[T](self, what: str, probe: Callable[[], T | Pending], seconds: float) -> T:
        return wait_until(
            what,
            probe,
            deadline=self._ctx.run.deadline(seconds),
            next_step="run `metalswarm status`, which has the cause and its cure",
            interval=0.5,
            host=self._host,
            passing=(EngineSilent, EngineUnready, HostError),
        )
