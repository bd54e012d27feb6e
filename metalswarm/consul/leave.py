"""Removal of a host from Consul."""

from collections.abc import Callable
from dataclasses import replace

from metalswarm.actions import Action, Verb
from metalswarm.advice import by_bmc, continue_or_read_log
from metalswarm.cluster.quorum import Rule, waives
from metalswarm.cluster.verdict import Refuse, Wait
from metalswarm.consul import spec as paths
from metalswarm.consul.api import ConsulApi, ConsulRefused, ConsulSilent, await_consul, open_api
from metalswarm.consul.connect import dialable_servers, leader_api
from metalswarm.consul.node_list import remove_entry
from metalswarm.consul.plan import candidates, decide_removal
from metalswarm.consul.removed import CHECK_UNIT
from metalswarm.consul.rotate import retire_management
from metalswarm.consul.secrets import remove_tokens
from metalswarm.consul.spec import MemberSpec
from metalswarm.consul.state import keep_quorum, observe_files, raft_id, read_voters
from metalswarm.consul.stopped import start_stopped_on
from metalswarm.context import Context
from metalswarm.errors import PlanRefused
from metalswarm.host.service import remove_unit
from metalswarm.locks import cluster_lock
from metalswarm.machine.fencing import reach_leaver
from metalswarm.pki.certificates import remove_host_certificate
from metalswarm.ssh.session import Ssh
from metalswarm.wait import Deadline, Pending

# serf's member states.
_ALIVE, _LEAVING, _LEFT, _FAILED = 1, 2, 3, 4
_STATES = {_ALIVE: "alive", _LEAVING: "leaving", _FAILED: "failed"}

_CLEAR = """
rm -rf -- "$1" "$2"
[ ! -d "$3" ] || rmdir --ignore-fail-on-non-empty -- "$3"
"""


def remove_member(
    ctx: Context, spec: MemberSpec, *, destroying_cluster: bool, leave: Callable[[], None] | None = None
) -> None:
    """Remove the host from its Consul cluster, and delete the agent's files.

    A server leaves only when the other wanted servers vote and the quorum stays intact. If the host does not answer
    within the deadline `evict`, the other servers remove it. Succeeds if the host is already removed.

    :param destroying_cluster: skip the quorum and the deregistration, because the whole cluster is destroyed.
    :param leave: removes the host from its swarm; called before the agent stops. None if the host stays in the swarm.
    :raises PlanRefused: it is the last server, and the cluster is not destroyed.
    :raises ClusterError: no other server was ready in time, or the removal took longer than the deadline `consul`.
    :raises HostError: deleting the files failed.
    """
    ssh = reach_leaver(ctx, spec.access, instead="the other Consul servers remove it")
    if leave is not None:
        leave()
    if destroying_cluster:
        if ssh is not None:
            _clear(ctx, ssh)
        return
    if not _wanted(ctx, spec):
        raise PlanRefused("no other Consul server can be asked", host=spec.host, next_step=_add_server(spec.cluster))
    if spec.server:
        _remove_server(ctx, spec, ssh)
    else:
        _deregister(ctx, spec, ssh)
    if ssh is not None:
        _clear(ctx, ssh)


def step_down(ctx: Context, spec: MemberSpec) -> None:
    """Remove a server from Raft, because its host should be a client."""
    ctx.run.record(Action(Verb.RESTART_CONSUL, spec.host))
    remove_member(ctx, replace(spec, server=True), destroying_cluster=False)


def _remove_server(ctx: Context, spec: MemberSpec, ssh: Ssh | None) -> None:
    """Wait for the other servers without the cluster lock, because they need the lock to join."""
    limits, servers = ctx.fleet.deadlines, max(1, len(spec.servers), len(_wanted(ctx, spec)))
    # The replacement may have to be installed first.
    timeout = ctx.run.deadline(limits.boot + limits.ssh + limits.ready + limits.packages + servers * limits.consul)

    def probe() -> bool | Pending:
        return _waits_for(ctx, spec, dead=ssh is None) or True

    while True:
        others = sorted(name for name in spec.servers if name != spec.host)
        logs = continue_or_read_log(paths.UNIT, *others)
        await_consul(f"{spec.host} may leave the Consul servers", probe, timeout, host=spec.host, next_step=logs)
        with cluster_lock("consul", spec.cluster, host=spec.host, deadline=ctx.run.deadline(servers * limits.consul)):
            # Another server may have left while this one waited for the lock.
            if _waits_for(ctx, spec, dead=ssh is None) is None:
                _deregister(ctx, spec, ssh)
                return


def _deregister(ctx: Context, spec: MemberSpec, ssh: Ssh | None) -> None:
    deadline = ctx.run.deadline(ctx.fleet.deadlines.consul)
    with leader_api(ctx, spec, without=spec.host, deadline=deadline, starts=True) as api:
        if ssh is not None:
            _leave(ctx, ssh, spec)
        await_gone(spec, api, dead=ssh is None, deadline=deadline)
    deadline = ctx.run.deadline(ctx.fleet.deadlines.consul)

    def forget() -> bool:
        with leader_api(ctx, spec, without=spec.host, deadline=deadline, starts=True) as api:
            remove_entry(api, spec)
            for number in candidates(spec.wanted(ctx).acl, spec.identity.acl):
                remove_tokens(api, spec, replace(spec, identity=replace(spec.identity, acl=number)).secrets(ctx))
            retire_management(ctx, spec, api)
            if spec.server:
                keep_quorum(api, len(_wanted(ctx, spec)))
        return True

    # Repeated, because the leader may change during a write.
    logs = continue_or_read_log(paths.UNIT, *dialable_servers(ctx, spec, without=spec.host))
    await_consul(f"Consul has no entries and tokens of {spec.host}", forget, deadline, host=spec.host, next_step=logs)


def _add_server(cluster: str) -> str:
    return (
        f"add a host to `clusters.{cluster}.managers` in the stack file, and run `pulumi up`. "
        f"Or remove the whole cluster {cluster} from the stack file"
    )


def _wanted(ctx: Context, spec: MemberSpec) -> frozenset[str]:
    return frozenset(dialable_servers(ctx, spec, without=spec.host))


def _waits_for(ctx: Context, spec: MemberSpec, *, dead: bool) -> Pending | None:
    """Return the reason why a server may not leave yet. None if it may leave or is no Raft peer."""
    cluster = ctx.fleet.clusters.get(spec.cluster)
    waived = cluster is not None and waives(cluster.override, Rule.QUORUM)
    deadline = ctx.run.deadline(ctx.fleet.deadlines.consul)
    with leader_api(ctx, spec, without=spec.host, deadline=deadline, starts=True) as api:
        if raft_id(api, spec.host) is None:
            return None
        wanted, voters = _wanted(ctx, spec), read_voters(api, ctx.run)
        start_stopped_on(ctx, voters.ill & wanted)
        decision = decide_removal(spec.host, voters, wanted=wanted, dead=dead, waived=waived)
    if isinstance(decision, Refuse):
        raise PlanRefused(decision.reason, host=spec.host, next_step=_add_server(spec.cluster))
    return Pending(decision.reason) if isinstance(decision, Wait) else None


def _leave(ctx: Context, ssh: Ssh, spec: MemberSpec) -> None:
    """Ask the agent to leave. If it is stopped or refuses, the other servers remove it like a dead one."""
    if not observe_files(ssh).active:
        return
    # The timer would write the node list entry again.
    ssh.run(["systemctl", "stop", "--", paths.ENTRY_TIMER], check=False)
    # Before it leaves, because other operations start an enabled agent that has exited. It would get its vote back,
    # and then be stopped with it.
    ssh.run(["systemctl", "disable", "--", paths.UNIT], check=False)
    if spec.server:
        try:
            with open_api(ssh, spec.keys(ctx)) as api:
                api.put("agent/leave")
        except (ConsulSilent, ConsulRefused) as error:
            ctx.run.progress(f"{spec.host}: the agent refused to leave, so the other servers remove it ({error.seen})")
    # A client leaves when it is stopped. systemd would start an agent that only left.
    ssh.run(["systemctl", "stop", "--", paths.UNIT], check=False)


def await_gone(spec: MemberSpec, api: ConsulApi, *, dead: bool, deadline: Deadline) -> None:
    """Remove the host from gossip, Raft and the catalogue, and wait until all three have no entry for it."""

    def probe() -> bool | Pending:
        members = {member["Name"]: member["Status"] for member in api.get("agent/members") or []}
        status = members.get(spec.host)
        if status == _FAILED or (status == _ALIVE and not dead):
            # Without `prune`: a pruned host that returns within minutes stays unregistered until the leader's next full
            # reconciliation. A host that left is registered at once.
            api.put(f"agent/force-leave/{spec.host}")
        if status not in (None, _LEFT):
            return Pending(f"gossip state: {_STATES.get(status, status)}")
        peer = raft_id(api, spec.host) if spec.server else None
        if peer is not None:
            api.delete("operator/raft/peer", id=peer)
            return Pending("removed from the Raft peers, checking again")
        if api.get(f"catalog/node/{spec.host}"):
            api.put("catalog/deregister", {"Datacenter": spec.datacenter, "Node": spec.host})
            return Pending("removed from the catalogue, checking again")
        return True

    # A host that is off fails in gossip within seconds. One that runs would stay forever.
    first = f"switch {spec.host} off if it still runs, and " if dead else ""
    last = f". {by_bmc(spec.host, console=False, power='off')}" if dead else ""
    next_step = f"{first}{continue_or_read_log(paths.UNIT, api.host)}{last}"
    await_consul(f"{spec.host} is removed from Consul", probe, deadline, host=spec.host, next_step=next_step)


def _clear(ctx: Context, ssh: Ssh) -> None:
    """Delete units, configuration, secrets and data. The binary and the user stay."""
    deadline = ctx.run.deadline(ctx.fleet.deadlines.consul)
    remove_unit(ssh, CHECK_UNIT, paths.ENTRY_TIMER, paths.ENTRY_UNIT, paths.UNIT, deadline=deadline)
    remove_host_certificate(ssh, paths.TLS_FOLDER)
    ssh.remove(paths.CONFIG, paths.SERVICE)
    ssh.script(_CLEAR, paths.DATA, paths.OWN_FOLDER, paths.CONFIG_FOLDER)
