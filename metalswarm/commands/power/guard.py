"""All checks before a server is switched by hand. They have short timeouts, because the server may be hung."""

from collections.abc import Iterator
from dataclasses import replace

from metalswarm.bmc.interface import Power
from metalswarm.commands.power.plan import Group, System, describe_outages, owner_objection, quorum_objection
from metalswarm.consul.connect import find_leader, member_api, reachable_hosts
from metalswarm.consul.spec import MemberSpec
from metalswarm.consul.state import read_voters
from metalswarm.context import Context
from metalswarm.errors import SILENT, ClusterError, HostError, HostFault, SettingsError
from metalswarm.host.marker import MARKER_PATH, MarkerState, parse_marker
from metalswarm.machine.identity import other_machine
from metalswarm.parallel import in_parallel
from metalswarm.settings.access import BmcAddress
from metalswarm.settings.spec import ClusterSpec, Fleet
from metalswarm.ssh.session import ABSENT, READ
from metalswarm.stored.state import State
from metalswarm.swarm.managers import ReachableManagers
from metalswarm.wait import LOOK_SECONDS, Pending

_SSH_SECONDS = 8.0
# Managers come first, so these are enough to tell a hung host from a broken network.
_MOST_ASKED = 7


def find_objection(ctx: Context, address: BmcAddress, state: State, *, stops: bool, starts: bool) -> str:
    """Return the first reason against switching a server, or an empty string.

    :param state: without resources if it cannot be read.
    :param stops: the server is switched off, if it is on.
    :param starts: the server boots afterwards.
    :raises BmcError: its BMC does not answer.
    """
    host = address.host
    with ctx.bmcs.open(address, deadline=ctx.run.deadline(ctx.fleet.deadlines.bmc)) as bmc:
        try:
            if other := other_machine(ctx, address, bmc):
                return other
        except HostError as error:
            return f"it is unknown whether the BMC at {address.address} is still its own: {error.seen}"
        is_on = bmc.power() is Power.ON
        if starts and bmc.boot_device().installs:
            return "its BMC has a pending network boot, which may erase its disks"
    ctx.run.progress(f"{host}: checking its owner{' and its cluster' if stops and is_on else ''}")
    system = observe_system(ctx, host) if is_on else System(unread="it is off", silent=True)
    in_state = bool(state.host_outputs("BootDevice", host))
    if objection := owner_objection(system, owner=ctx.fleet.owner, in_state=in_state):
        return objection
    if not (stops and is_on):
        return ""
    objections = (quorum_objection(host, system, group) for group in observe_groups(ctx, state, host, system))
    return next(filter(None, objections), "")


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


def _clusters(ctx: Context, state: State) -> list[tuple[Fleet, ClusterSpec]]:
    """Return the clusters of the last update, then those of the files. A role in either of them counts."""
    return [(fleet, cluster) for fleet in (state.fleet, ctx.fleet) if fleet for cluster in fleet.clusters.values()]


def observe_groups(ctx: Context, state: State, host: str, system: System) -> Iterator[Group]:
    """Ask each group in which the host votes for its members."""
    clusters = _clusters(ctx, state)
    managed = next((cluster for _, cluster in clusters if host in cluster.managers), None)
    if managed:
        yield _with_reach(ctx, managed, host, system, _managers(ctx, managed, host, system))
    for fleet, cluster in clusters:
        if host in cluster.consul_servers:
            group = _servers(ctx, cluster, MemberSpec.of(fleet, host), system)
            yield _with_reach(ctx, cluster, host, system, group)
            break


def find_outages(ctx: Context, host: str, state: State) -> list[str]:
    """Describe the services that stop with the host, or why they are unknown. Empty for a host in no cluster.

    :param state: as in :func:`find_objection`.
    """
    cluster = next((one for _, one in _clusters(ctx, state) if host in one.hosts), None)
    if cluster is None:
        return []
    try:
        access = ctx.access(host) if host in cluster.managers else None
        # Only the managers, because each silent worker would delay an emergency.
        managers = ReachableManagers(ctx, "", host=host, access=access, peers=cluster.managers)
        with managers.open(None) as found:
            if found is None:
                return [f"its services are unknown: no manager of {cluster.name} answers ({managers.seen})"]
            swarm = found[0].snapshot()
    except (HostError, ClusterError, SettingsError) as error:
        return [f"its services are unknown: {error.brief}"]
    return list(describe_outages(host, swarm)) or [f"{cluster.name} has no running task on it"]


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
    systems = in_parallel(lambda name: observe_system(ctx, name), others)
    return replace(group, reachable=any(not other.unread for other in systems.values()))
