"""Connections to a Consul cluster through any server that answers."""

from collections.abc import Collection, Iterator
from contextlib import contextmanager, suppress
from dataclasses import replace

from metalswarm.advice import quorum_lost
from metalswarm.consul import spec as paths
from metalswarm.consul.api import ConsulApi, ConsulRefused, ConsulSilent, open_api
from metalswarm.consul.renew import renew_expired
from metalswarm.consul.spec import MemberSpec
from metalswarm.consul.stopped import start_stopped_on
from metalswarm.context import Context
from metalswarm.errors import ClusterError, HostError
from metalswarm.host.failure import find_failure
from metalswarm.pki.expiry import EXPIRED
from metalswarm.ssh.forwarding import ForwardingForbidden
from metalswarm.wait import Deadline, Pending, wait_until

# Time limit for one server, in seconds. After it the next server is asked.
_LOOK_SECONDS = 8.0


class _LastServer(dict[str, str]):
    """The server that has answered last in this run, by cluster. A dead server then delays only one search."""


def reachable_hosts(ctx: Context, names: Collection[str], *, without: str = "") -> list[str]:
    """Return the names that are in the inventory and neither on hold nor lost."""
    known = [(name, ctx.fleet.facts(name)) for name in names if name != without]
    return [name for name, facts in known if facts is not None and facts.hold is None and not facts.lost]


def dialable_servers(ctx: Context, spec: MemberSpec, *, without: str = "") -> list[str]:
    """Return the current Consul servers that can be asked. For a removed cluster, use those of the spec."""
    cluster = ctx.fleet.clusters.get(spec.cluster)
    return reachable_hosts(ctx, cluster.consul_servers if cluster else tuple(spec.servers), without=without)


@contextmanager
def member_api(
    ctx: Context, spec: MemberSpec, host: str, *, deadline: Deadline, explained: bool = True
) -> Iterator[ConsulApi]:
    """Connect to the agent on `host`, with the tokens of the spec's cluster.

    Requests wait for a leader until the deadline.

    :param explained: look for the reason why an agent does not answer.
    """
    access = spec.access if host == spec.host else ctx.access(host)
    if not access.host_key and ctx.fleet.facts(host):
        # A spec that is made from the settings has only the host key of the inventory.
        access = replace(access, host_key=ctx.access(host).host_key)
    ssh = ctx.ssh.connect(access, deadline=deadline)
    with open_api(ssh, spec.keys(ctx), deadline=deadline) as api:
        try:
            yield api
        except ConsulSilent as silent:
            if explained and (failure := find_failure(ssh, paths.UNIT, paths.DATA)):
                silent.seen, silent.next_step = str(failure), failure.cure or silent.next_step
            raise


def find_leader(ctx: Context, spec: MemberSpec, *, without: str = "", deadline: Deadline) -> str | Pending:
    """Return a server through which the leader answers, or the answers of all servers if there is none.

    :raises ForwardingForbidden: by sshd on all servers.
    """
    failures: list[str] = []
    forbidden: list[ForwardingForbidden] = []
    cluster = ctx.fleet.clusters.get(spec.cluster)
    # The successor of a single server joins before the old one leaves. Every agent of the cluster knows the leader.
    names = dialable_servers(ctx, spec, without=without) or reachable_hosts(
        ctx, cluster.hosts if cluster else (), without=without
    )
    last = ctx.shared(_LastServer)
    for name in sorted(names, key=lambda name: name != last.get(spec.cluster)):
        # An agent that is being installed does not answer yet, and its own operation reports a failure.
        explained = not ctx.slots.is_under_way(name)
        try:
            with member_api(ctx, spec, name, deadline=deadline.look(_LOOK_SECONDS), explained=explained) as api:
                if api.leader():
                    _ask_leader(api)
                    last[spec.cluster] = name
                    return name
                failures.append(f"{name}: no leader")
        except (HostError, ClusterError) as error:
            failures.append(f"{name}: {error.brief}")
            forbidden += [error] if isinstance(error, ForwardingForbidden) else []
    if forbidden and len(forbidden) == len(names):
        raise forbidden[0]
    return Pending("; ".join(failures) or "the cluster has no other server")


def _ask_leader(api: ConsulApi) -> None:
    """Check that the leader answers through this agent.

    A follower of Consul 1.22.7 may know the leader's address and still not find the leader, until the next change of
    members. Other servers answer meanwhile. Source: release notes of Consul 2.0.1.

    :raises ConsulSilent: the leader does not answer, or has no majority.
    """
    # A refusal comes from a leader too.
    with suppress(ConsulRefused):
        api.get("kv/metalswarm", consistent="")


@contextmanager
def leader_api(
    ctx: Context, spec: MemberSpec, *, without: str = "", deadline: Deadline, starts: bool = False
) -> Iterator[ConsulApi]:
    """Wait for a server that knows a leader, and connect to it.

    :param without: host that must not be asked.
    :param starts: start stopped servers, and renew expired certificates. For updates, not for looks.
    :raises ClusterError: no server knows a leader in time. The error has each server's answer.
    """

    def fail(late: str, seen: str) -> ClusterError:
        return ClusterError(
            f"no server of the Consul cluster {spec.cluster} knows a leader, within {deadline}",
            seen=seen,
            next_step=quorum_lost(spec.cluster),
        )

    def probe() -> str | Pending:
        found = find_leader(ctx, spec, without=without, deadline=deadline)
        if starts and isinstance(found, Pending):
            if EXPIRED in found.seen:
                renew_expired(ctx, spec.cluster)
            start_stopped_on(ctx, dialable_servers(ctx, spec, without=without))
        return found

    host = wait_until(
        f"the Consul cluster {spec.cluster} has a leader",
        probe,
        deadline=deadline,
        fail=fail,
        host=spec.host,
    )
    with member_api(ctx, spec, host, deadline=deadline) as api:
        yield api
