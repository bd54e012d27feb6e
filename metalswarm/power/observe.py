"""Owner of a server and quorums of its cluster, read with short timeouts because the server may be hung."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace

from metalswarm.consul.connect import find_leader, member_api, reachable_hosts
from metalswarm.consul.spec import MemberSpec
from metalswarm.consul.state import read_voters
from metalswarm.context import Context
from metalswarm.errors import SILENT, ClusterError, HostError, HostFault
from metalswarm.host.marker import MARKER_PATH, MarkerState, parse_marker
from metalswarm.power.plan import Group, System
from metalswarm.settings.spec import ClusterSpec, Fleet
from metalswarm.ssh.session import ABSENT, READ
from metalswarm.swarm.managers import ReachableManagers
from metalswarm.wait import LOOK_SECONDS, Pending

__all__ = ["observe_groups", "observe_system"]

_SSH_SECONDS = 8.0
# Managers come first, so these are enough to tell a hung host from a broken network.
_MOST_ASKED = 7


def observe_system(ctx: Context, host: str) -> System:
    """Read the ownership marker of a server that may be hung."""
    pinned = False
    try:
        access = ctx.access(host)
        pinned = bool(access.host_key)
        ssh = ctx.ssh.connect(access, deadline=ctx.run.deadline(_SSH_SECONDS).look(_SSH_SECONDS), auth_grace=0)
        done = ssh.script(READ, MARKER_PATH, timeout=_SSH_SECONDS, check=False)
        if done.rc not in (0, ABSENT):
            return System(unread=f"{MARKER_PATH} cannot be read ({done.stderr.strip()})")
        marker = None if done.rc else parse_marker(done.raw, host=host)
        return System(marker.owner if marker and marker.state is MarkerState.CLAIMED else "")
    except HostError as error:
        # A refused login with the pinned host key comes from our own system, for example with a failed disk.
        doubtful = error.fault in (HostFault.HOST_KEY, HostFault.NOT_OURS, HostFault.SETUP) or (
            error.fault is HostFault.AUTH and not pinned
        )
        return System(unread=error.brief, silent=error.fault in SILENT, doubtful=doubtful)


def observe_groups(ctx: Context, fleets: Sequence[Fleet], host: str, system: System) -> Iterator[Group]:
    """Ask each group in which the host votes for its members.

    :param fleets: settings of the last update, then those of the files. A role in either of them counts.
    """
    clusters = [(fleet, cluster) for fleet in fleets for cluster in fleet.clusters.values()]
    managed = next((cluster for _, cluster in clusters if host in cluster.managers), None)
    if managed:
        yield _with_reach(ctx, managed, host, system, _managers(ctx, managed, host, system))
    for fleet, cluster in clusters:
        if host in cluster.consul_servers:
            group = _servers(ctx, cluster, MemberSpec.of(fleet, host), system)
            yield _with_reach(ctx, cluster, host, system, group)
            break


def _managers(ctx: Context, cluster: ClusterSpec, host: str, system: System) -> Group:
    title = f"Swarm managers of {cluster.name}"
    access = None if system.unread else ctx.access(host)
    managers = ReachableManagers(ctx, cluster.id, host=host, access=access, peers=cluster.managers)
    with managers.open(None) as found:
        if found is None:
            return Group(title, unread=managers.seen)
    # A host can have a second, dead node from an earlier installation, which still counts as a voter.
    voters = {host if node.is_of(host) and node.reachable else node.id: node for node in found[1].nodes if node.voter}
    return Group(title, frozenset(voters), frozenset(name for name, node in voters.items() if node.reachable))


def _servers(ctx: Context, cluster: ClusterSpec, spec: MemberSpec, system: System) -> Group:
    title = f"Consul servers of {cluster.name}"
    seconds = LOOK_SECONDS * len(cluster.consul_servers)
    try:
        asked = find_leader(ctx, spec, without=spec.host if system.unread else "", deadline=ctx.run.deadline(seconds))
        if isinstance(asked, Pending):
            return Group(title, unread=asked.seen)
        with member_api(ctx, spec, asked, deadline=ctx.run.deadline(LOOK_SECONDS)) as api:
            voters = read_voters(api, ctx.run)
    except (HostError, ClusterError) as error:
        return Group(title, unread=error.brief)
    return Group(title, voters.all, voters.healthy)


def _with_reach(ctx: Context, cluster: ClusterSpec, host: str, system: System, group: Group) -> Group:
    if group.voters or not system.silent:
        return group
    others = reachable_hosts(ctx, cluster.hosts, without=host)[:_MOST_ASKED]
    with ThreadPoolExecutor(_MOST_ASKED) as threads:
        seen = list(threads.map(lambda name: observe_system(ctx, name), others))
    return replace(group, reachable=any(not each.unread for each in seen))
