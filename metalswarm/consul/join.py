"""Installation of a host's Consul agent, and its registration in the cluster."""

from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager, nullcontext, suppress
from dataclasses import dataclass

from metalswarm.actions import Action, Verb
from metalswarm.advice import continue_or_read_log
from metalswarm.cluster.quorum import Rule, waives
from metalswarm.cluster.rollout_state.disrupt import Disrupt, at_once
from metalswarm.cluster.verdict import Refuse, Wait
from metalswarm.consul import spec as paths
from metalswarm.consul.api import ConsulApi, ConsulRefused, ConsulSilent, await_consul
from metalswarm.consul.connect import dialable_servers, find_leader, leader_api, member_api
from metalswarm.consul.full_disks import refuse_full_disks, refuse_restart_with_full_disks
from metalswarm.consul.install import Installed, install, write_config
from metalswarm.consul.leave import step_down
from metalswarm.consul.node_list import replace_old_entry
from metalswarm.consul.plan import (
    Birth,
    JoinServers,
    StartState,
    decide_join,
    decide_restart,
    decide_start,
    servers_behind,
)
from metalswarm.consul.register import CHECK_SECONDS, SWARM_CHECK
from metalswarm.consul.renew import renew_expired
from metalswarm.consul.rotate import retire, rotate
from metalswarm.consul.secrets import discard_stale_keyring, ensure_tokens, has_stale_keyring, reload_agent
from metalswarm.consul.spec import MemberResult, MemberSpec
from metalswarm.consul.state import (
    LocalFiles,
    MemberStatus,
    is_swarm_port_open,
    keep_quorum,
    node_checks,
    observe_files,
    observe_others,
    publish_service,
    read_voters,
    refuse_foreign,
    see_member,
)
from metalswarm.consul.stopped import start_stopped_on
from metalswarm.context import Context
from metalswarm.errors import ClusterError, PlanRefused
from metalswarm.host.data import DataFolder, record_data, refuse_lost_data
from metalswarm.host.failure import refuse_damaged
from metalswarm.host.service import ensure_active
from metalswarm.locks import cluster_lock
from metalswarm.pki.secrets import ClusterSecrets
from metalswarm.ssh.session import Ssh
from metalswarm.wait import Deadline, Pending


def await_servers(ctx: Context, spec: MemberSpec) -> None:
    """Wait until every server runs at least the version that the client will get.

    :raises ClusterError: not within the time for updating all servers one after another.
    Source: Consul documentation, "Upgrade Consul": servers first, then clients.
    """
    limits = ctx.fleet.deadlines
    each = limits.drain + limits.consul + limits.swarm
    deadline = ctx.run.deadline(each * (len(dialable_servers(ctx, spec)) + 1))

    def probe() -> bool | Pending:
        with leader_api(ctx, spec, without=spec.host, deadline=ctx.run.deadline(limits.consul), starts=True) as api:
            servers = {str(one["Name"]): str(one["Version"]) for one in api.autopilot().get("Servers") or []}
        failed = sorted(name for name in servers if name in ctx.slots.failures() or ctx.slots.is_passed_over(name))
        behind = servers_behind(spec.artifact.version, servers)
        if behind and failed:
            raise ClusterError(
                f"not started: the Consul servers must run {spec.artifact.version} first",
                host=spec.host,
                seen=f"{', '.join(behind)} older; failed in this run: {', '.join(failed)}",
                next_step=ctx.slots.cure(failed[0]),
            )
        return Pending(f"older: {', '.join(behind)}") if behind else True

    logs = continue_or_read_log(paths.UNIT, *sorted(spec.servers))
    await_consul(f"the Consul servers run {spec.artifact.version}", probe, deadline, host=spec.host, next_step=logs)


_DATA = DataFolder(paths.DATA, paths.UNIT, record=paths.DATA_RECORD, used=paths.CONFIG)
_WHY = "Consul agent restart: binary, configuration or certificate changed"


def ensure_member(ctx: Context, spec: MemberSpec, *, disrupt: Disrupt = at_once) -> MemberResult:
    """Make the host a live, registered member of its Consul cluster. Idempotent, also after an interrupted run.

    The first servers start together and elect a leader. A server that joins later, or must restart, does so alone and
    waits until all servers are healthy. The swarm node's service is registered too; its check fails until the host
    joins the swarm.

    After an increase of a rotation number the running cluster gets the new secrets first. See
    :func:`metalswarm.consul.rotate.rotate`. Running agents load new secrets with a reload.

    :param disrupt: entered before a running agent is restarted.
    :raises HostError: the host, its download or its unit failed, or the agent's data is gone.
    :raises PlanRefused: the agent has secrets of another seed, or was not installed by Metalswarm.
    :raises ClusterError: no leader, no vote, or no registration within the deadline `consul`.
    """
    ssh = ctx.ssh.connect(spec.access, deadline=ctx.run.deadline(ctx.fleet.deadlines.ssh))
    if spec.known:
        refuse_lost_data(ssh, _DATA)
    secrets = spec.secrets(ctx)
    files = observe_files(ssh)
    refuse_foreign(ssh, files)
    if files.config:
        renew_expired(ctx, spec.cluster, spec.host)
    if files.raft and not spec.server:
        step_down(ctx, spec)
        files = observe_files(ssh)
    expect = len(dialable_servers(ctx, spec))
    reached = rotate(ctx, spec, ssh, files)
    installed = install(ctx, ssh, spec, secrets, reached, expect=expect, in_service=files.active or files.formed)
    act = _Ensuring(ctx, spec, ssh, secrets, installed, disrupt, rotated=not reached.left)
    if spec.server:
        act.server()
    else:
        act.client()
    seen = act.registered()
    if seen.swarm != "passing" and is_swarm_port_open(ssh):
        act.await_first_check()
    record_data(ssh, _DATA)
    if waiting := retire(ctx, spec):
        ctx.run.progress(f"{spec.host}: Consul's old management token is still needed by {', '.join(waiting)}")
    return MemberResult(
        host=spec.host,
        cluster=spec.cluster,
        datacenter=spec.datacenter,
        node_id=spec.node_id(secrets),
        server=spec.server,
        version=seen.version,
        not_after=installed.not_after,
        unfinished=reached.left,
    )


@dataclass(repr=False)
class _Ensuring:
    """One call of :func:`ensure_member`, after the files are written.

    :ivar rotated: the running cluster has the wanted secrets.
    """

    ctx: Context
    spec: MemberSpec
    ssh: Ssh
    secrets: ClusterSecrets
    installed: Installed
    disrupt: Disrupt
    rotated: bool

    def client(self) -> None:
        """Create the tokens, then start or reload the client agent."""
        deadline = self._deadline()

        def tokens() -> bool:
            with leader_api(self.ctx, self.spec, without=self.spec.host, deadline=deadline, starts=True) as api:
                return ensure_tokens(api, self.spec, self.secrets)

        # Repeated, because the leader may change during the write.
        made = self._wait("Consul has the host's tokens", tokens, deadline)
        files = observe_files(self.ssh)
        changed = write_config(self.ssh, self.installed, birth=False)
        # An agent that used its token before it existed caches the refusal for a while. A new token has no such entry.
        restarted = (made and not changed) or not self._is_current(files)
        replaced = files.active and restarted
        if replaced:
            await_servers(self.ctx, self.spec)
        with self._restarting() if replaced else nullcontext():
            self._start(restarted=restarted, deadline=self._deadline())
        if not files.config:
            self._publish()  # after a reload, the agent takes its service for published
        self._reload(self._deadline())

    def server(self) -> None:
        files = observe_files(self.ssh)
        if self._is_current(files) and not self._birth_changed(files):
            self._settle()
            return
        decision = decide_start(self._start_state(files))
        if isinstance(decision, Refuse):
            raise PlanRefused(decision.reason, host=self.spec.host, next_step=decision.next_step)
        self.ctx.run.progress(f"{self.spec.host}: {decision.reason}")
        if files.active and isinstance(decision, Birth | JoinServers):
            self.ctx.run.record(Action(Verb.RESTART_CONSUL, self.spec.host))
        if isinstance(decision, Birth):
            write_config(self.ssh, self.installed, birth=True)
            self._start(restarted=files.active, deadline=self._deadline())
            self._settle()
            self._publish()
        elif isinstance(decision, JoinServers):
            self._join()
        elif files.active:
            self._restart()
        else:
            write_config(self.ssh, self.installed, birth=False)
            self._start(restarted=False, deadline=self._deadline())
            self._settle()

    def _start_state(self, files: LocalFiles) -> StartState:
        ctx, spec = self.ctx, self.spec
        asked = {} if files.formed else observe_others(ctx, spec)
        others = {name: is_formed for name, is_formed in asked.items() if is_formed is not None}
        # The hosts of a new cluster do not answer while they are installed.
        had_cluster = spec.known and not waives(ctx.fleet.overrides_of(spec.host), Rule.LAST)
        held = {one.name for one in ctx.fleet.members(spec.cluster) if one.hold and not one.given_up}
        silent = tuple(sorted((asked.keys() | held) - others.keys())) if had_cluster else ()
        return StartState(spec.host, tuple(dialable_servers(ctx, spec)), files.formed, others, silent)

    def _is_current(self, files: LocalFiles) -> bool:
        """Return True if the running agent needs no restart and shares the cluster's gossip key."""
        # After an incomplete rotation the old keyring may still be the one of the whole cluster.
        isolated = files.active and self.rotated and has_stale_keyring(self.ssh, self.secrets.gossip_key)
        return files.active and files.edition == self.installed.edition and not isolated

    def _birth_changed(self, files: LocalFiles) -> bool:
        """Return True if the agent still waits for a leader, with an outdated number of servers."""
        if not files.birth or self.ssh.read(paths.CONFIG) == self.installed.birth.encode():
            return False
        try:
            with self._own_api(self._deadline()) as api:
                return not api.leader()
        except ConsulSilent:
            return True

    def registered(self) -> MemberStatus:
        """Wait until the catalogue shows the host as alive, with its service and its entry in the node list."""

        def probe() -> MemberStatus | Pending:
            with self._own_api(deadline) as api:
                seen = see_member(api, self.spec)
                listed = replace_old_entry(api, self.spec)
                if seen.serf == "passing" and not seen.registered:
                    # An interrupted run may have written the service without a reload.
                    api.put("agent/reload")
                elif seen.serf == "passing" and not listed:
                    # Start the unit now instead of waiting for its timer.
                    self.ssh.run(["systemctl", "start", "--", paths.ENTRY_UNIT], check=False)
                    listed = replace_old_entry(api, self.spec)
            if seen.serf != "passing":
                return Pending(f"its node is {seen.serf or 'missing'} in the catalogue")
            if not seen.registered:
                return Pending("its node is alive, but its service is not in the catalogue")
            return seen if listed else Pending("its service is registered, but its entry in the node list is missing")

        deadline = self._deadline()
        return self._wait(f"{self.spec.host} is registered in Consul", probe, deadline)

    def await_first_check(self) -> None:
        """Give a started agent time to check the swarm port. A failure is left to the swarm node, which may mend it."""

        def probe() -> bool | Pending:
            with self._own_api(deadline) as api:
                state = node_checks(api, self.spec.host).get(SWARM_CHECK, "missing")
            return state == "passing" or patience.passed or Pending(f"its check {SWARM_CHECK} is {state}")

        deadline, patience = self._deadline(), self.ctx.run.deadline(CHECK_SECONDS + 1)
        self._wait(f"Consul has checked the swarm port of {self.spec.host}", probe, deadline)

    def _publish(self) -> None:
        with suppress(ConsulSilent, ConsulRefused), self._own_api(self._deadline()) as api:  # `registered` checks it
            publish_service(api)

    def _join(self) -> None:
        """Add a new server to an existing cluster. The next server can join when this one votes."""
        with self._lock():
            deadline = self._deadline()
            with leader_api(self.ctx, self.spec, without=self.spec.host, deadline=deadline, starts=True) as api:
                ensure_tokens(api, self.spec, self.secrets)
                self._await_healthy(api, deadline)
                through = api.host
            write_config(self.ssh, self.installed, birth=False)
            self._start(restarted=True, deadline=self._deadline())
            if through not in self.spec.servers:
                self._join_through(through)
            self._settle()

    def _join_through(self, host: str) -> None:
        """Let another agent bring this one into the gossip.

        The successor of a single server finds only itself in its configuration. Without a leader it accepts no token.
        """
        deadline = self._deadline()

        def joined() -> bool:
            with member_api(self.ctx, self.spec, host, deadline=deadline) as api:
                api.put(f"agent/join/{self.spec.address}")
            return True

        self._wait(f"{self.spec.host} has joined Consul through {host}", joined, deadline)

    @contextmanager
    def _restarting(self) -> Iterator[None]:
        with self.disrupt(_WHY):
            self.ctx.run.record(Action(Verb.RESTART_CONSUL, self.spec.host))
            yield

    def _restart(self) -> None:
        """Restart a server's agent when the other servers keep the quorum."""
        with self._restarting(), self._lock():
            deadline = self._deadline()
            # Without a leader there is no quorum to protect, and this restart may bring one back.
            if isinstance(find_leader(self.ctx, self.spec, deadline=deadline), str):
                with leader_api(self.ctx, self.spec, deadline=deadline, starts=True) as api:
                    self._await_gate(api, deadline)
            write_config(self.ssh, self.installed, birth=False)
            self._start(restarted=True, deadline=self._deadline())
            self._settle()

    def _settle(self) -> None:
        """Wait for the leader, the tokens and the server's vote. Then remove the bootstrap settings from the file."""
        deadline = self._deadline()

        def led() -> str | Pending:
            with self._own_api(deadline) as api:
                return api.leader() or Pending("no leader yet")

        self._wait("Consul has a leader", led, deadline)
        # A new deadline, because the leader election may have waited for the installation of other servers.
        deadline = self._deadline()

        def made() -> bool | Pending:
            with self._own_api(deadline) as api:
                ensure_tokens(api, self.spec, self.secrets)
            return True

        self._wait("Consul has the host's tokens", made, deadline)

        def votes() -> bool | Pending:
            with self._own_api(deadline) as api:
                voters = read_voters(api, self.ctx.run)
                keep_quorum(api, len(self.spec.servers))
            if self.spec.host in voters.healthy:
                return True
            state = "is not healthy" if self.spec.host in voters.all else "does not vote yet"
            return Pending(f"{state}; healthy voters: {', '.join(sorted(voters.healthy)) or 'none'}")

        self._wait(f"{self.spec.host} is a healthy voter", votes, deadline)
        write_config(self.ssh, self.installed, birth=False)
        self._reload(deadline)

    def _start(self, *, restarted: bool, deadline: Deadline) -> None:
        if restarted or not observe_files(self.ssh).active:
            discard_stale_keyring(self.ssh, self.secrets.gossip_key)
        ensure_active(self.ssh, paths.UNIT, deadline=deadline, restarted=restarted, data=paths.DATA)
        ensure_active(self.ssh, paths.ENTRY_TIMER, deadline=deadline)

    def _reload(self, deadline: Deadline) -> None:
        """Reload the agent if its secrets, certificates or service changed since the last reload."""
        if observe_files(self.ssh).secrets != self.installed.secrets:
            reload_agent(self.ssh, self.spec.keys(self.ctx), deadline=deadline)
            self.ssh.write(paths.LOADED_SECRETS, self.installed.secrets, mode=0o644)

    def _await_healthy(self, api: ConsulApi, deadline: Deadline) -> None:
        wanted = frozenset(dialable_servers(self.ctx, self.spec))

        def probe() -> bool | Pending:
            voters = read_voters(api, self.ctx.run)
            start_stopped_on(self.ctx, voters.ill & wanted)
            refuse_full_disks(self.ctx, self.spec, voters.ill - {self.spec.host})
            verdict = decide_join(self.spec.host, voters, wanted=wanted)
            return Pending(verdict.reason) if isinstance(verdict, Wait) else True

        self._wait("the other Consul servers are healthy", probe, deadline)

    def _await_gate(self, api: ConsulApi, deadline: Deadline) -> None:
        wanted = frozenset(dialable_servers(self.ctx, self.spec, without=self.spec.host))

        def probe() -> bool | Pending:
            voters = read_voters(api, self.ctx.run)
            start_stopped_on(self.ctx, voters.ill & wanted)
            refuse_restart_with_full_disks(self.ctx, self.spec, voters)
            verdict = decide_restart(self.spec.host, voters)
            return Pending(verdict.reason) if isinstance(verdict, Wait) else True

        self._wait(f"the Consul cluster keeps its quorum without {self.spec.host}", probe, deadline)

    def _own_api(self, deadline: Deadline) -> AbstractContextManager[ConsulApi]:
        return member_api(self.ctx, self.spec, self.spec.host, deadline=deadline)

    def _lock(self) -> AbstractContextManager[None]:
        seconds = self.ctx.fleet.deadlines.consul * max(1, len(self.spec.servers))
        return cluster_lock("consul", self.spec.cluster, host=self.spec.host, deadline=self.ctx.run.deadline(seconds))

    def _wait[T](self, what: str, probe: Callable[[], T | Pending], deadline: Deadline) -> T:
        def look() -> T | Pending:
            try:
                return probe()
            except ConsulSilent:
                refuse_damaged(self.ssh, paths.UNIT, paths.DATA)
                raise

        logs = continue_or_read_log(paths.UNIT, self.spec.host)
        return await_consul(what, look, deadline, host=self.spec.host, next_step=logs, interval=0.5)

    def _deadline(self) -> Deadline:
        return self.ctx.run.deadline(self.ctx.fleet.deadlines.consul)
