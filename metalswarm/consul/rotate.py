"""Rotation of a running Consul cluster's secrets.

The first member that notices a new rotation number updates all members through the cluster's API. So no member waits
for the update of another one, even with few parallel operations.
"""

import json
from collections.abc import Callable, Collection
from dataclasses import dataclass, replace
from typing import NamedTuple

from metalswarm.advice import continue_or_read_log
from metalswarm.consul import spec as paths
from metalswarm.consul.api import ConsulApi, await_consul
from metalswarm.consul.connect import find_leader, leader_api, reachable_hosts
from metalswarm.consul.full_disks import refuse_full_disks
from metalswarm.consul.plan import CaMember, CaPhase, CaStep, ca_step, candidates
from metalswarm.consul.secrets import (
    ensure_management,
    ensure_tokens,
    has_stale_keyring,
    holder,
    reload_agent,
    remove_token,
    remove_tokens,
    remove_user_tokens,
    rotate_gossip,
)
from metalswarm.consul.spec import MemberSpec
from metalswarm.consul.state import LocalFiles, observe_files
from metalswarm.context import Context
from metalswarm.errors import ClusterError, HostError, MetalError
from metalswarm.host.connection import connect
from metalswarm.locks import cluster_lock
from metalswarm.parallel import in_parallel
from metalswarm.pki.authority import BOTH, Authority, generation_of, generations_in, joined, trusted
from metalswarm.pki.certificates import CertificateResult, ensure_host_certificate
from metalswarm.pki.renewal import CONSUL_DAYS, CONSUL_RENEW_DAYS
from metalswarm.pki.secrets import ClusterSecrets
from metalswarm.settings.secrets.seeds import describe_number
from metalswarm.settings.sections.swarm import Identity
from metalswarm.ssh.session import Ssh
from metalswarm.wait import LOOK_SECONDS, Deadline, Pending

_CA = f"{paths.TLS_FOLDER}/ca.pem"
# Three phases, each with one repetition.
_ROUNDS = 6
# serf's states `alive` and `leaving`. An agent may list a member that has left and joined again as leaving for good.
_RUNNING = (1, 2)


@dataclass(frozen=True)
class Reached:
    """Certificates that a member may use now.

    :ivar ca: rotation number of the CA that signs its certificate.
    :ivar trusted: content of its `ca.pem`.
    :ivar left: reason for an incomplete rotation; empty if there is none.
    """

    ca: int
    trusted: str
    left: str = ""

    @classmethod
    def wanted(cls, ctx: Context, spec: MemberSpec) -> Reached:
        number = spec.wanted(ctx).ca
        return cls(number, trusted(ctx.credentials.seeds(), spec.cluster, number))

    @classmethod
    def kept(cls, ctx: Context, spec: MemberSpec, ssh: Ssh, left: str) -> Reached:
        """Keep the member's certificate and trust both CAs."""
        goal, own = cls.wanted(ctx, spec), observe_certificates(ctx, spec, ssh)
        number = goal.ca if own.leaf is None else own.leaf
        return cls(number, joined(_text(ssh.read(_CA)), goal.trusted), left)


def ensure_certificate(
    ctx: Context, ssh: Ssh, spec: MemberSpec, reached: Reached, *, in_service: bool, deadline: Deadline
) -> CertificateResult:
    """Write the member's key, certificate and trusted CAs. Does not reload the agent.

    :raises PlanRefused: the agent is in service with certificates of another seed.
    """
    role = "server" if spec.server else "client"
    return ensure_host_certificate(
        ssh,
        authority=Authority.of(ctx.credentials.seeds(), spec.cluster, reached.ca),
        name=f"{role}.{spec.datacenter}.consul",
        names=[f"{role}.{spec.datacenter}.consul", "localhost"],
        addresses=["127.0.0.1", *([spec.address] if spec.server else [])],
        usages=BOTH,
        days=CONSUL_DAYS,
        renew_before_days=CONSUL_RENEW_DAYS,
        directory=paths.TLS_FOLDER,
        owner=f"{paths.USER}:{paths.USER}",
        trusted=reached.trusted,
        in_service=in_service,
        deadline=deadline,
    )


def observe_certificates(ctx: Context, spec: MemberSpec, ssh: Ssh) -> CaMember:
    """Return which of the cluster's CAs the host trusts, and which one signed its certificate."""
    seed, goal = ctx.credentials.seeds(), spec.wanted(ctx).ca
    known = (goal + 1, *candidates(goal, spec.identity.ca))
    bundle, certificate = _text(ssh.read(_CA)), _text(ssh.read(paths.CERTIFICATE))
    return CaMember(
        generations_in(seed, spec.cluster, bundle, known), generation_of(seed, spec.cluster, certificate, known)
    )


def rotate_authority(ctx: Context, spec: MemberSpec, api: ConsulApi, *, deadline: Deadline) -> str:
    """Move every member that gossip sees to the wanted CA. Return what is unfinished, or an empty string.

    Offline members get new certificates in their own next update. If a running member is on hold or cannot be
    reached, the old CA stays in use everywhere.

    :param api: of a server that knows a leader.
    :raises ClusterError: the servers were not healthy with the new certificates.
    """
    rotation = _Rotation(ctx, spec, deadline)
    goal = spec.wanted(ctx).ca
    for round_ in range(_ROUNDS):
        members, silent = rotation.look(alive := _alive(api))
        # Reload all agents in the first round, because an interrupted run may have written files without a reload.
        silent |= rotation.reload(members if round_ == 0 else rotation.outdated)
        step = ca_step(goal, members, silent)
        if step.phase is CaPhase.DONE:
            return ""
        if held := [one.name for one in ctx.fleet.members(spec.cluster) if one.hold and one.name in alive]:
            return f"the old CA stays in use: a new one would cut off {', '.join(held)} (on hold and running)"
        if step.phase is CaPhase.BLOCKED:
            return f"the old CA stays in use: cannot reach or reload {', '.join(step.hosts)} ({rotation.failures})"
        ctx.run.progress(
            f"{spec.host}: CA {describe_number(goal)} of {spec.cluster}: {step.phase} on " + ", ".join(step.hosts)
        )
        rotation.carry_out(step)
        _await_health(ctx, api, spec, ctx.run.deadline(ctx.fleet.deadlines.consul))
    return f"the old CA stays in use: {rotation.failures or 'the members did not load the new certificates'}"


class _Rotation:
    """Steps of a CA rotation, each on many hosts in parallel. Failed hosts appear in the next :meth:`look`.

    :ivar outdated: hosts whose agent may not have loaded its new files.
    """

    def __init__(self, ctx: Context, spec: MemberSpec, deadline: Deadline) -> None:
        self._ctx = ctx
        self._spec = spec
        self._deadline = deadline
        self._goal = Reached.wanted(ctx, spec)
        self._failures: dict[str, str] = {}
        self.outdated: set[str] = set()

    @property
    def failures(self) -> str:
        return "; ".join(f"{host}: {failure}" for host, failure in sorted(self._failures.items()))

    def look(self, alive: Collection[str]) -> tuple[dict[str, CaMember], set[str]]:
        """Return the running members that gossip sees, and the hosts that cannot be asked.

        A running member that gossip does not see missed an earlier rotation. It is cut off already, so it is ignored.
        """
        members: dict[str, CaMember] = {}

        def one(host: str, ssh: Ssh) -> None:
            if observe_files(ssh).active:
                members[host] = observe_certificates(self._ctx, self._spec, ssh)

        names = reachable_hosts(self._ctx, self._ctx.fleet.clusters[self._spec.cluster].hosts)
        self._failures = {}
        self._each([name for name in names if name in alive], one)
        self.outdated &= set(alive)
        return members, set(self._failures)

    def carry_out(self, step: CaStep) -> None:
        """Write the files of a phase, and reload the agents. They trust both CAs until the last phase."""

        def change(host: str, ssh: Ssh) -> None:
            bundle = self._goal.trusted
            if step.phase is not CaPhase.DROP:
                bundle = joined(_text(ssh.read(_CA)), bundle)
            if step.phase is CaPhase.LEAF:
                spec, both = MemberSpec.of(self._ctx.fleet, host), Reached(self._goal.ca, bundle)
                ensure_certificate(self._ctx, ssh, spec, both, in_service=True, deadline=self._deadline)
            else:
                ssh.write(_CA, bundle, mode=0o644, owner=f"{paths.USER}:{paths.USER}")
            self._reload(ssh)

        self._each(step.hosts, change)

    def reload(self, hosts: Collection[str]) -> set[str]:
        """Reload the agents. Return the hosts whose agent may not have loaded its new files."""
        self._each(list(hosts), lambda host, ssh: self._reload(ssh))
        return set(self.outdated)

    def _reload(self, ssh: Ssh) -> None:
        self.outdated.add(ssh.access.host)
        limit = self._ctx.run.deadline(LOOK_SECONDS)
        reload_agent(ssh, self._spec.keys(self._ctx), deadline=limit)
        self.outdated.discard(ssh.access.host)

    def _each(self, hosts: Collection[str], act: Callable[[str, Ssh], None]) -> None:
        def guarded(host: str) -> None:
            try:
                act(host, connect(self._ctx, host))
            except (HostError, ClusterError) as error:
                self._failures[host] = _brief(error)

        in_parallel(guarded, hosts, limit=16)


def _alive(api: ConsulApi) -> set[str]:
    return {str(member["Name"]) for member in api.get("agent/members") or [] if member["Status"] in _RUNNING}


def _await_health(ctx: Context, api: ConsulApi, spec: MemberSpec, deadline: Deadline) -> None:
    def probe() -> bool | Pending:
        health = api.autopilot()
        ill = sorted(server["Name"] for server in health.get("Servers") or [] if not server["Healthy"])
        if health.get("Healthy"):
            return True
        refuse_full_disks(ctx, spec, ill)
        return Pending(f"not healthy: {', '.join(ill) or 'no leader'}")

    what = f"the Consul servers of {spec.cluster} are healthy with the new certificates"
    logs = continue_or_read_log(paths.UNIT, *sorted(spec.servers))
    await_consul(what, probe, deadline, host=spec.host, next_step=logs)


def _text(content: bytes | None) -> str:
    return (content or b"").decode("ascii", "replace")


def _brief(error: MetalError) -> str:
    return f"{error.what} ({error.seen})" if error.seen else error.what


class _Behind(NamedTuple):
    """Secrets of a host that differ from the wanted ones."""

    ca: bool
    gossip: bool
    acl: bool


def rotate(ctx: Context, spec: MemberSpec, ssh: Ssh, files: LocalFiles) -> Reached:
    """Give the running cluster the wanted secrets, if this host's secrets are outdated.

    Do nothing for a host that was never a member, or if no server knows a leader. In the second case a running member
    keeps its certificate.

    :raises ClusterError: a step took longer than the deadline `consul`.
    """
    goal = Reached.wanted(ctx, spec)
    if not files.config or not any(_behind(ctx, spec, ssh)):
        return goal
    seconds = ctx.fleet.deadlines.consul * max(1, len(spec.servers))
    with cluster_lock("consul", spec.cluster, host=spec.host, deadline=ctx.run.deadline(seconds)):
        # Another host may have rotated the secrets while this one waited for the lock.
        behind = _behind(ctx, spec, ssh)
        if not any(behind):
            return goal
        deadline = ctx.run.deadline(ctx.fleet.deadlines.consul)
        if isinstance(find_leader(ctx, spec, deadline=deadline), Pending):
            return Reached.kept(ctx, spec, ssh, "no Consul server knows a leader") if files.active else goal
        with leader_api(ctx, spec, deadline=deadline, starts=True) as api:
            return _rotate(ctx, spec, ssh, api, behind)


def _rotate(ctx: Context, spec: MemberSpec, ssh: Ssh, api: ConsulApi, behind: _Behind) -> Reached:
    secrets = spec.secrets(ctx)
    if behind.acl:
        ensure_management(api, spec.cluster, secrets, spec.wanted(ctx).acl)
        ensure_tokens(api, spec, secrets)
    if behind.gossip:
        deadline = ctx.run.deadline(ctx.fleet.deadlines.consul)
        rotate_gossip(api, secrets.gossip_key, host=spec.host, deadline=deadline)
    if behind.ca:
        deadline = ctx.run.deadline(ctx.fleet.deadlines.consul)
        left = rotate_authority(ctx, spec, api, deadline=deadline)
        if left:
            ctx.run.progress(f"{spec.host}: {left}")
            return Reached.kept(ctx, spec, ssh, left)
    return Reached.wanted(ctx, spec)


def retire(ctx: Context, spec: MemberSpec) -> tuple[str, ...]:
    """Delete the host's old tokens after a rotation. After the last host, also delete the old management tokens.

    :returns: hosts that still use old tokens; for them the old management token stays.
    """
    goal, *old = candidates(spec.wanted(ctx).acl, spec.identity.acl)
    if goal == 1:
        return ()
    with leader_api(ctx, spec, deadline=ctx.run.deadline(ctx.fleet.deadlines.consul), starts=True) as api:
        if not _old_management(ctx, spec, api):
            return ()
        for number in old:
            remove_tokens(api, spec, _secrets(ctx, spec.cluster, number))
        return retire_management(ctx, spec, api)


def retire_management(ctx: Context, spec: MemberSpec, api: ConsulApi) -> tuple[str, ...]:
    """Delete the old management tokens if no reachable host has old tokens. Otherwise return those hosts.

    The tokens of users end in any case.

    :param api: of a server, because clients cache answers.
    """
    cluster = ctx.fleet.clusters.get(spec.cluster)
    old = _old_management(ctx, spec, api)
    if cluster is None or not old:
        return ()
    tokens = api.get("acl/tokens") or []
    remove_user_tokens(api, tokens, ctx.fleet.owner)
    there = {str(token["AccessorID"]) for token in tokens}
    goal, left = cluster.identity.acl, []
    for host in reachable_hosts(ctx, cluster.hosts):
        generations = [_secrets(ctx, spec.cluster, number) for number in candidates(goal) if number != goal]
        if any({one.agent_accessor(host), one.swarm_accessor(host)} & there for one in generations):
            left.append(host)
    if not left:
        for accessor in old:
            remove_token(api, accessor)
    return tuple(left)


def reissue_tokens(ctx: Context, cluster: str) -> None:
    """Repeat the rotation of tokens that a restored backup has undone."""
    spec = MemberSpec.asking(ctx.fleet, cluster)
    goal, *old = candidates(spec.identity.acl)
    if not old:
        return
    with leader_api(ctx, spec, deadline=ctx.run.deadline(ctx.fleet.deadlines.consul)) as api:
        ensure_management(api, cluster, spec.secrets(ctx), goal)
    with leader_api(ctx, spec, deadline=ctx.run.deadline(ctx.fleet.deadlines.consul)) as api:
        if not _old_management(ctx, spec, api):
            return
        members = ctx.fleet.clusters[cluster].hosts
        for host in members:
            ensure_tokens(api, MemberSpec.of(ctx.fleet, host), spec.secrets(ctx))
        held = {host for host in members if ctx.fleet.hosts[host].hold}
        for host in sorted({*ctx.fleet.hosts, *ctx.fleet.unmanaged} - held):
            for number in old:
                remove_tokens(api, replace(spec, host=host), _secrets(ctx, cluster, number))
        retire_management(ctx, spec, api)


def _old_management(ctx: Context, spec: MemberSpec, api: ConsulApi) -> tuple[str, ...]:
    """Return the accessor IDs of old management tokens that still work."""
    keys, goal = spec.keys(ctx), spec.wanted(ctx).acl
    numbers = [number for number in candidates(goal, spec.identity.acl) if number != goal]
    found = [holder(api, keys.token(number)) for number in numbers]
    return tuple(accessor for accessor in found if accessor is not None)


def _behind(ctx: Context, spec: MemberSpec, ssh: Ssh) -> _Behind:
    goal, secrets = spec.wanted(ctx), spec.secrets(ctx)
    final = CaMember(frozenset({goal.ca, goal.ca + 1}), goal.ca)
    return _Behind(
        ca=observe_certificates(ctx, spec, ssh) != final,
        gossip=has_stale_keyring(ssh, secrets.gossip_key),
        acl=_agent_token(ssh) not in (None, secrets.agent_token(spec.host), secrets.management_token),
    )


def _agent_token(ssh: Ssh) -> str | None:
    """Return the token in the agent's configuration."""
    try:
        return str(json.loads(ssh.read(paths.CONFIG) or b"")["acl"]["tokens"]["agent"])
    except ValueError, KeyError, TypeError:
        return None


def _secrets(ctx: Context, cluster: str, acl: int) -> ClusterSecrets:
    return ClusterSecrets.derive(ctx.credentials.seeds(), cluster, Identity(acl=acl))
