"""The part of each host in the volume backups of a cluster, and the rules that involve other keys."""

from collections.abc import Iterator
from dataclasses import replace

from metalswarm.features.firewall.spec import FirewallSpec
from metalswarm.settings.access import is_loopback
from metalswarm.settings.codec import decode, encode
from metalswarm.settings.problems import Problems
from metalswarm.settings.sections.volume_backups import BackupRole, StateRole, VolumeBackups
from metalswarm.settings.spec import ClusterSpec, Fleet, HostSpec, PowerState, Purpose

_TAKEN = (22, 2376, 2377, 7946, 8300, 8301, 8501)


def assign_roles(fleet: Fleet, problems: Problems) -> Fleet:
    """Give the feature `backups` to the members and keepers of the clusters with `backup.volumes`.

    :raises SettingsError: the backups cannot work.
    """
    hosts = dict(fleet.hosts)
    # While an update refuses a keeper of two clusters, the host serves the one that names it.
    for cluster in sorted(
        fleet.clusters.values(), key=lambda one: not (one.backup.volumes and one.backup.volumes.chosen)
    ):
        if not (wanted := cluster.backup.volumes):
            continue
        find_problems = _url_problems if wanted.url else _problems
        for what, allowed in () if wanted.chosen else find_problems(fleet, cluster, wanted):
            problems.add(("clusters", cluster.name, "backup", "volumes", "to"), what, allowed, value=[*wanted.to])
        for what, allowed in () if wanted.chosen else _shared_keepers(fleet, cluster, wanted):
            problems.harms.add(("clusters", cluster.name, "backup", "volumes", "to"), what, allowed, value=[*wanted.to])
        if {*wanted.keepers} & {*cluster.hosts} and wanted.port in (*_TAKEN, cluster.swarm.port):
            path = ("clusters", cluster.name, "backup", "volumes", "port")
            problems.add(path, "is a port of SSH, Docker or Consul", "an unused port", value=wanted.port)
        problems.raise_if_any()
        addresses = {name: _address(hosts[name], cluster) for name in wanted.keepers}
        maintainers = wanted.keepers or sorted(cluster.managers, key=lambda name: bool(hosts[name].hold))[:1]
        for name in {*cluster.hosts, *wanted.keepers}:
            member = hosts[name].cluster == cluster.id
            role = BackupRole(cluster.id, wanted, addresses, fleet.seed_number, member, name in maintainers)
            if cluster.backup.automatic and name in cluster.managers:
                role = replace(
                    role, state=StateRole(cluster.identity.acl, cluster.identity.join, cluster.identity.swarm)
                )
            hosts[name] = replace(hosts[name], features={**hosts[name].features, "backups": encode(role)})
    return replace(fleet, hosts=hosts)


def _address(keeper: HostSpec, cluster: ClusterSpec) -> str:
    return keeper.access.address if keeper.cluster == cluster.id else keeper.access.own_address


def is_in_service(fleet: Fleet, name: str) -> bool:
    host = fleet.hosts.get(name)
    return host is not None and host.purpose is not Purpose.FREE and host.power is PowerState.ON


def _problems(fleet: Fleet, cluster: ClusterSpec, wanted: VolumeBackups) -> Iterator[tuple[str, str]]:
    if len(wanted.to) == 1 and wanted.to[0] in cluster.hosts:
        yield "would have the only backup of its own volumes", "two hosts or more, one outside the cluster, or no `to`"
    for name in wanted.keepers:
        host = fleet.hosts.get(name)
        if host is None or not is_in_service(fleet, name):
            yield f"has {name}, which is not in service", "hosts of a cluster, or with the purpose ready or docker"
        elif blocked := [one for one in fleet.members(cluster.id) if _blocks(host, one, wanted.port)]:
            allowed = f"a host that admits them; add them to `firewall.ports.{wanted.port}`"
            yield f"has {name}, whose firewall blocks {', '.join(one.access.own_address for one in blocked)}", allowed


def _shared_keepers(fleet: Fleet, cluster: ClusterSpec, wanted: VolumeBackups) -> Iterator[tuple[str, str]]:
    others = [(one, one.backup.volumes) for one in fleet.clusters.values() if one is not cluster]
    for name in wanted.keepers:
        if taken := [one.name for one, theirs in others if theirs and name in (*one.hosts, *theirs.keepers)]:
            allowed = f"hosts that serve one cluster's backups, or `clusters.{taken[0]}.backup.volumes: none`"
            yield f"has {name}, which takes part in the backups of {taken[0]}", allowed


def _blocks(keeper: HostSpec, member: HostSpec, port: int) -> bool:
    rules = keeper.features.get("firewall")
    if not rules or keeper.cluster == member.cluster:
        return False
    return not decode(FirewallSpec, rules).admits(member.access.own_address, f"{port}/tcp")


def _url_problems(fleet: Fleet, cluster: ClusterSpec, wanted: VolumeBackups) -> Iterator[tuple[str, str]]:
    is_sftp = wanted.url.startswith("sftp:")
    # Every member gets the SSH key, so it must open no host of the stack.
    hosts = fleet.hosts.values() if is_sftp else fleet.members(cluster.id)
    own = {each for host in hosts for each in (host.name, host.access.own_address, host.access.ssh_address)}
    if wanted.server in own or is_loopback(wanted.server):
        yield "is on a host of this stack", "the URL of another server, or a list of hosts"
    if is_sftp and not (wanted.credentials and wanted.host_key):
        yield "needs an SSH key and the server's host key", "`credentials` and `host_key` beside `to`"
