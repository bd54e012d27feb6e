"""Recovery of a cluster that has lost its quorum for good, and restore of backups."""

import json
from collections.abc import Callable, Sequence
from dataclasses import dataclass

from metalswarm.advice import continue_or_read_log
from metalswarm.commands.cluster_backup.backup import (
    BackupKind,
    put_raft,
    put_snapshot,
    raft_age,
    read_member,
    split_swarm,
    unseal,
)
from metalswarm.commands.cluster_backup.locked_key import KEY_FILE, decrypt_key, is_encrypted
from metalswarm.commands.cluster_backup.plan import Recovery, RecoveryState, Voter, refuse_second_swarm
from metalswarm.consul import spec as paths
from metalswarm.consul.api import ConsulRefused, ConsulSilent
from metalswarm.consul.connect import find_leader, member_api
from metalswarm.consul.leave import await_gone
from metalswarm.consul.rotate import reissue_tokens
from metalswarm.consul.spec import MemberSpec
from metalswarm.consul.state import observe_files, read_voters
from metalswarm.context import Context
from metalswarm.docker.api import PASSING_ERRORS, DockerApi
from metalswarm.docker.data import data_folder, swarm_folder
from metalswarm.errors import SILENT, HostError, PlanRefused
from metalswarm.host.connection import connect
from metalswarm.host.service import restart, start, stop
from metalswarm.machine.identity import refuse_other_machine
from metalswarm.machine.observe import own_power
from metalswarm.model.node import Role
from metalswarm.parallel import in_parallel
from metalswarm.settings.access import with_port
from metalswarm.settings.spec import ClusterSpec
from metalswarm.swarm.addresses import advertise_address
from metalswarm.swarm.contents import is_empty
from metalswarm.swarm.managers import ReachableManagers
from metalswarm.swarm.membership.engine import control_listen, leave
from metalswarm.swarm.membership.join import ensure_node
from metalswarm.swarm.membership.nodes import prune
from metalswarm.swarm.plan import LocalState
from metalswarm.swarm.record import ReachedRecord
from metalswarm.swarm.spec import NodeSpec
from metalswarm.swarm.state import View, observe_local, observe_view
from metalswarm.swarm.supervision.maintain import revoke_restored_tokens
from metalswarm.volumes.inspecting.unasked import possible_members
from metalswarm.volumes.records.record import Record
from metalswarm.wait import Deadline, Pending, wait_until

_PEERS = f"{paths.DATA}/raft/peers.json"
_RPC_PORT = 8300


def shrink_consul(ctx: Context, cluster: str, servers: Sequence[str], *, gone: Sequence[str]) -> None:
    """Let `servers` continue as the only servers of the cluster, with all data.

    All of them restart, so Consul is down for some seconds. Agents and registered services stay.

    :param gone: removed hosts; Consul forgets them, so that they can join again later.
    :raises ClusterError: the servers elect no leader within the deadline `consul`. Source: Consul, "Disaster recovery",
        manual recovery using peers.json (raft protocol 3).
    """
    deadline = ctx.run.deadline(ctx.fleet.deadlines.consul)
    specs = {name: MemberSpec.of(ctx.fleet, name) for name in servers}
    links = {name: ctx.ssh.connect(ctx.access(name), deadline=deadline) for name in servers}
    peers = [
        {"id": spec.node_id(spec.secrets(ctx)), "address": with_port(spec.address, _RPC_PORT), "non_voter": False}
        for spec in specs.values()
    ]
    for name, ssh in links.items():
        ctx.run.progress(f"{name}: restarting Consul with only these servers: {', '.join(servers)}")
        stop(ssh, paths.UNIT, deadline=deadline, disable=False)
    for ssh in links.values():
        ssh.write(_PEERS, json.dumps(peers), mode=0o640, owner=f"{paths.USER}:{paths.USER}")
    for ssh in links.values():
        start(ssh, paths.UNIT, deadline=ctx.run.deadline(ctx.fleet.deadlines.consul), data=paths.DATA)
    deadline = ctx.run.deadline(ctx.fleet.deadlines.consul)
    first = specs[servers[0]]

    def healthy() -> bool | Pending:
        with member_api(ctx, first, first.host, deadline=deadline) as api:
            if not api.leader():
                return Pending("no leader yet")
            voters = read_voters(api, ctx.run)
        missing = sorted(set(servers) - voters.healthy)
        return Pending(f"not yet healthy: {', '.join(missing)}") if missing else True

    wait_until(
        "the remaining servers elect a leader",
        healthy,
        deadline=deadline,
        next_step=continue_or_read_log(paths.UNIT, *servers),
        host=first.host,
        passing=(ConsulSilent, ConsulRefused),
    )
    with member_api(ctx, first, first.host, deadline=deadline) as api:
        for name in gone:
            limit = ctx.run.deadline(ctx.fleet.deadlines.consul)
            await_gone(MemberSpec.of(ctx.fleet, name), api, dead=True, deadline=limit)


def shrink_swarm(
    ctx: Context, cluster: str, founder: str, *, gone: Sequence[str], ask_key: Callable[[], str] = str
) -> str:
    """Make `founder` the only manager of the swarm, with all data, and return the swarm's unchanged id.

    Services keep running, and workers find the founder by themselves.

    :param gone: removed hosts; the swarm forgets them.
    :param ask_key: returns the unlock key; called only for a swarm with autolock.
    :raises ClusterError: the founder does not lead within the deadline `swarm`.
    """
    limits = ctx.fleet.deadlines
    ssh = connect(ctx, founder, limits.ssh)
    path = f"{swarm_folder(ssh, ctx.fleet.docker.data_root)}/{KEY_FILE}"
    autolock = is_encrypted(file := ssh.read(path) or b"")
    with DockerApi(ssh) as api:
        if autolock:
            ssh.write(path, decrypt_key(file, ask_key(), host=founder), mode=0o600)
            if observe_local(ssh, api).state is LocalState.LOCKED:
                restart(ssh, "docker.service", deadline=ctx.run.deadline(limits.engine))
        spec = node_spec(ctx, cluster, founder)
        view = force_new(ctx, api, spec, deadline=ctx.run.deadline(limits.swarm), autolock=autolock)
        for node in view.nodes:
            lost = next((name for name in gone if node.is_of(name)), None)
            if lost is not None:
                # A new leader reports a node as down only after half a minute.
                prune(api, node.id, deadline=ctx.run.deadline(limits.swarm), host=lost)
        return view.swarm


def force_new(ctx: Context, api: DockerApi, spec: NodeSpec, *, deadline: Deadline, autolock: bool = False) -> View:
    """Create a new raft group with only this manager, under its old address.

    :param autolock: the swarm has it, and keeps it.
    :raises ClusterError: the manager does not lead in time, or has another address.
    """
    ctx.run.progress(f"{spec.host}: making it the only manager of its swarm")
    # Without an address the engine would ask the routing table for one (docker/for-linux#523).
    advertise = advertise_address(ctx, spec)
    api.swarm_force_new(
        {
            "ListenAddr": control_listen(spec),
            "AdvertiseAddr": advertise,
            "DataPathAddr": advertise,
            "DataPathPort": spec.swarm.data_path_port,
            "Spec": {"EncryptionConfig": {"AutoLockManagers": autolock}},
        }
    )

    def leads() -> View | Pending:
        view = observe_view(api)
        own = [node for node in view.nodes if node.leader and node.is_of(spec.host)]
        if not own:
            return Pending("not the leader yet")
        if view.managers != (own[0].id,):
            return Pending(f"{len(view.managers)} managers take part in raft")
        if own[0].raft.rpartition(":")[0].strip("[]") != spec.access.address and not spec.swarm.interface:
            return Pending(f"it advertises {own[0].raft}")
        return view if own[0].ready else Pending(f"its node is {own[0].state}")

    return wait_until(
        "leads the swarm as its only manager",
        leads,
        deadline=deadline,
        next_step=continue_or_read_log("docker.service", spec.host),
        host=spec.host,
        passing=PASSING_ERRORS,
    )


def rejoin(ctx: Context, cluster: str, host: str, *, founder: str) -> None:
    """Let a running manager drop its raft data and join the founder's swarm under a new node id."""
    limits = ctx.fleet.deadlines
    ssh = connect(ctx, host, limits.ssh)
    with DockerApi(ssh) as api:
        local = observe_local(ssh, api)
        if local.state is not LocalState.INACTIVE:
            ctx.run.progress(f"{host}: leaving its old swarm to join the swarm of {founder}")
            leave(ssh, api, deadline=ctx.run.deadline(limits.engine))
    if local.node is not None:
        manager = connect(ctx, founder, limits.ssh)
        with DockerApi(manager) as asked:
            prune(asked, local.node, left=True, deadline=ctx.run.deadline(limits.down), host=host)
    spec = node_spec(ctx, cluster, host)
    record = ReachedRecord(
        ctx,
        cluster,
        host=host,
        access=spec.access,
        identity=ctx.fleet.clusters[cluster].identity,
        timeout=limits.consul,
    )
    ensure_node(ctx, spec, record)


def node_spec(ctx: Context, cluster: str, host: str) -> NodeSpec:
    wanted = ctx.fleet.hosts[host]
    return NodeSpec(
        host=host,
        access=ctx.access(host),
        cluster=cluster,
        role=Role.MANAGER,
        swarm=ctx.fleet.clusters[cluster].swarm,
        labels=dict(wanted.labels),
    )


_LOOK_SECONDS = 15.0


@dataclass(frozen=True)
class RecoveryResult:
    """The result of a recovery.

    :ivar swarm: unchanged id of the swarm; empty if the swarm had its quorum.
    """

    swarm: str
    servers: tuple[str, ...]
    managers: tuple[str, ...]


def observe_recovery(ctx: Context, cluster: str) -> RecoveryState:
    """Observe all wanted managers and Consul servers, their BMCs, the swarm and Consul. Changes nothing."""
    spec = ctx.fleet.clusters[cluster]
    names = sorted({*spec.managers, *spec.consul_servers})
    voters = tuple(in_parallel(lambda name: _voter(ctx, cluster, name), names, limit=16).values())
    member = MemberSpec.asking(ctx.fleet, cluster)
    consul = find_leader(ctx, member, deadline=ctx.run.deadline(_LOOK_SECONDS * len(names)))
    with ReachableManagers(ctx, cluster).open(None) as found:
        voting = () if found is None else (found[0].host, *_voting(found[1], names))
    return RecoveryState(voters, tuple(dict.fromkeys(voting)), isinstance(consul, str), spec.name)


def recover(ctx: Context, cluster: str, plan: Recovery, *, ask_key: Callable[[], str] = str) -> RecoveryResult:
    """Carry out the plan: power off, Consul, swarm. After a crash, run again with a new plan.

    :param ask_key: see :func:`shrink_swarm`.
    :raises BmcError: a host cannot be powered off; nothing else was changed.
    :raises ClusterError: no leader in time.
    """
    for name in plan.fence:
        _fence(ctx, name)
    if plan.servers:
        shrink_consul(ctx, cluster, plan.servers, gone=plan.dead)
    swarm, managers = "", ctx.fleet.clusters[cluster].managers
    if plan.founder:
        swarm = shrink_swarm(ctx, cluster, plan.founder, gone=plan.dead, ask_key=ask_key)
        managers = tuple(sorted({plan.founder, *plan.rejoin}))
    for name in plan.rejoin:
        rejoin(ctx, cluster, name, founder=plan.through)
    return RecoveryResult(swarm, plan.servers, managers)


def _voting(view: View, names: list[str]) -> list[str]:
    return [name for name in names if any(node.voter for node in view.incarnations_of(name))]


def _voter(ctx: Context, cluster: str, name: str) -> Voter:
    spec = ctx.fleet.clusters[cluster]
    manager, server = name in spec.managers, name in spec.consul_servers
    wanted = ctx.fleet.hosts[name]
    if wanted.hold or wanted.lost:  # never contacted; a lost host is off for good
        return Voter(name, manager, server, answers=False, power="off" if wanted.lost else "")
    try:
        ssh = connect(ctx, name, _LOOK_SECONDS)
    except HostError as error:
        if error.fault not in SILENT:
            raise
        return Voter(name, manager, server, answers=False, power=_power(ctx, name))
    return Voter(name, manager, server, answers=True, raft=raft_age(ctx, ssh), consul=observe_files(ssh).formed)


def _power(ctx: Context, name: str) -> str:
    facts = ctx.fleet.facts(name)
    if facts is None or facts.bmc is None:
        return ""
    power = own_power(ctx, facts.bmc)
    return power.value if power else ""


def _fence(ctx: Context, name: str) -> None:
    facts = ctx.fleet.facts(name)
    assert facts is not None
    assert facts.bmc is not None
    with ctx.bmcs.open(facts.bmc, deadline=ctx.run.deadline(ctx.fleet.deadlines.power)) as bmc:
        refuse_other_machine(ctx, facts.bmc, bmc)
        ctx.run.progress(f"{name}: powering it off, because it is on but does not answer")
        bmc.power_off(soft=0)


def restore_consul(ctx: Context, cluster: str, sealed: bytes) -> str:
    """Replace the content of the cluster's Consul by the backup, and return the asked host.

    :raises PlanRefused: the backup is of another cluster or kind.
    :raises ClusterError: no server knows a leader; form a cluster first.
    """
    content = open_backup(ctx, cluster, sealed, BackupKind.CONSUL)
    host = put_snapshot(ctx, cluster, content, deadline=ctx.run.deadline(ctx.fleet.deadlines.consul))
    reissue_tokens(ctx, cluster)
    return host


def restore_swarm(ctx: Context, cluster: str, host: str, sealed: bytes, *, ask_key: Callable[[], str] = str) -> str:
    """Make `host` the only manager of the swarm in the backup, and return the swarm's id.

    Docker Engine is stopped for this. The host's old swarm data is kept beside the new one.

    :param host: host on which the backup was taken, or its successor with the same name and address.
    :param ask_key: returns the unlock key; called only if the backup needs one and does not have it.
    :raises PlanRefused: the backup is of another cluster or host, or the swarm may still have a leader.
    """
    key, content = split_swarm(open_backup(ctx, cluster, sealed, BackupKind.SWARM, host=host))
    refuse_living_swarm(ctx, cluster, host)
    file = _key_file(content)
    plain = decrypt_key(file, key or ask_key(), host=host) if is_encrypted(file) else None
    limits = ctx.fleet.deadlines
    deadline = ctx.run.deadline(limits.engine)
    ssh = connect(ctx, host, limits.engine)
    for unit in ("docker.socket", "docker.service"):
        stop(ssh, unit, deadline=deadline, disable=False)
    put_raft(ctx, ssh, content)
    data = data_folder(ssh, ctx.fleet.docker.data_root).path
    if plain:
        ssh.write(f"{data}/swarm/{KEY_FILE}", plain, mode=0o600)
    start(ssh, "docker.service", deadline=ctx.run.deadline(limits.engine), data=data)
    with DockerApi(ssh) as api:
        spec = node_spec(ctx, cluster, host)
        restored = force_new(ctx, api, spec, deadline=ctx.run.deadline(limits.swarm), autolock=bool(plain))
        if revoke_restored_tokens(api, ctx.fleet.clusters[cluster].identity, ctx.run.deadline(limits.swarm)):
            ctx.run.progress(f"{cluster}: replaced the join tokens, because the backup is older than their rotation")
    Record(ctx, cluster, restored.swarm, (host,)).write_unasked(possible_members(ctx.fleet, cluster))
    return restored.swarm


def _key_file(archive: bytes) -> bytes:
    return read_member(archive, f"swarm/{KEY_FILE}")


def refuse_living_swarm(ctx: Context, cluster: str, host: str) -> None:
    """Refuse a restore on `host` while the swarm may have a leader."""
    with ReachableManagers(ctx, cluster).open(None) as found:
        if found is not None and not _is_new(*found, host, ctx.fleet.clusters[cluster]):
            raise PlanRefused(
                f"the swarm {found[1].swarm} of {cluster} has a leader, so a restore would create a second swarm",
                host=found[0].host,
                next_step=f"keep this swarm: a restore replaces only an empty swarm whose one node is {host}",
            )
    if found is None:
        others = [name for name in ctx.fleet.clusters[cluster].managers if name != host]
        refuse_second_swarm(_voter(ctx, cluster, name) for name in others)


def _is_new(api: DockerApi, view: View, host: str, spec: ClusterSpec) -> bool:
    """Return True for a swarm that was created for the restore: nothing is lost with it."""
    return [node.is_of(host) for node in view.nodes] == [True] and is_empty(api, has_proxy=bool(spec.https))


def open_backup(ctx: Context, cluster: str, sealed: bytes, kind: BackupKind, *, host: str = "") -> bytes:
    """Decrypt a backup, and refuse one of another cluster, kind or host."""
    label, content = unseal(ctx.credentials.seeds(), sealed)
    if (label.owner, label.cluster, label.kind) != (ctx.fleet.owner, cluster, kind) or host not in ("", label.host):
        raise PlanRefused(
            f"this backup does not fit: it is {label.kind} of {label.cluster} ({label.owner}), taken on {label.host}",
            host=host or None,
            next_step=f"choose a file whose name begins with `{cluster}-{kind}-`"
            + (f" and that was taken on {host}" if host else ""),
        )
    return content
