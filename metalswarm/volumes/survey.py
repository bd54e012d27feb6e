"""Survey of the data on a cluster's hosts, including data that cannot be bound."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace

from metalswarm.context import Context
from metalswarm.errors import ClusterError, HostError
from metalswarm.volumes.census import take_census
from metalswarm.volumes.census_spec import Kind
from metalswarm.volumes.copies import anonymous_volumes, connect, off_limits
from metalswarm.volumes.hosts import RunNotes, list_hosts
from metalswarm.volumes.known import Known, digest_members
from metalswarm.volumes.observe import Seen
from metalswarm.volumes.plan import find_groups, unbound_data
from metalswarm.volumes.snapshots import restored_from

__all__ = ["survey"]


def survey(ctx: Context, cluster: str, seen: Seen, last: Known, *, ask_hosts: bool) -> Known:
    """Return the data on the hosts. A volume that is not bound yet counts for the host on which it is used.

    :param ask_hosts: ask them about anonymous and remote volumes, which the managers do not know.
    """
    remote = {*last.remote, *ctx.shared(RunNotes).remote.get(cluster, ())} - {*seen.bindings}
    anonymous, devices = last.anonymous, last.devices
    if ask_hosts:
        anonymous = _anonymous(ctx, seen, anonymous)
        writers = [one for one in seen.consumers if {*one.written} - {*seen.bindings}]
        asked = {host for one in writers for host in seen.running_on(one.name)[:1]}
        census = take_census(ctx, asked)
        remote = {name for one in writers for name in one.written if census.is_remote(name, asked)} - {*seen.bindings}
        devices = {name: path for stock in census.stocks.values() for name, path in stock.devices.items()}
    # A service that was deployed by hand is bound when its host is drained or leaves.
    consumers = seen.managed(None, [node.host for node in seen.nodes])
    groups = find_groups(consumers, seen.bindings, list_hosts(ctx, cluster, seen), remote)
    bindable = {name for group in groups for name in group.volumes}
    used = {name: seen.used_on([one.name for one in consumers if name in one.written]) for name in bindable}
    hosts = {name: min(found) for name, found in used.items() if len(found) == 1}
    unbound = {}
    managed = {one.name: one for one in seen.managed()}
    for one in (managed.get(one.name, one) for one in seen.consumers):
        data = {*one.other_data, *(f"anonymous volume {path}" for path in anonymous.get(one.name, ()))}
        data |= {f"volume {name} on {devices[name]}" for name in one.written if name in devices}
        for what in unbound_data(replace(one, other_data=tuple(sorted(data))), bindable, remote):
            unbound[what] = tuple(sorted(seen.used_on([one.name])))
    return Known(
        members=digest_members(ctx.fleet, cluster),
        hosts=hosts | {name: one.host for name, one in seen.bindings.items()},
        # A constraint may hold the value of a secret.
        consumers=tuple(replace(one, constraints=(), labels={}) for group in groups for one in group.consumers),
        by_hand=tuple(sorted(seen.by_hand)),
        remote=tuple(sorted(remote)),
        unbound=unbound,
        anonymous=anonymous,
        warned=last.warned,
        rivals=last.rivals,
        devices=devices,
        homes=_homes(ctx, cluster, seen, last, ask_hosts=ask_hosts),
        replaced=_replaced(ctx, seen, last),
    )


def _replaced(ctx: Context, seen: Seen, last: Known) -> dict[str, tuple[str, ...]]:
    """Follow the copies that a backup has replaced. A binding names them only until their hosts return."""
    census = take_census(ctx, {node.host for node in seen.nodes if node.open and node.host in last.replaced})
    copies = {
        (host, name)
        for host, names in last.replaced.items()
        for name in names
        if host not in census.stocks or any(copy.host == host for copy in census.copies(name, Kind.ABANDONED))
    }
    for name, binding in seen.bindings.items():
        if restored_from(binding.copy):
            copies.update((host, name) for host in binding.abandoned)
    replaced: dict[str, tuple[str, ...]] = {}
    for host, name in sorted(copies):
        replaced[host] = (*replaced.get(host, ()), name)
    return replaced


def _homes(ctx: Context, cluster: str, seen: Seen, last: Known, *, ask_hosts: bool) -> dict[str, tuple[str, ...]]:
    """Keep the earlier hosts of volumes, which a swarm forgets when a binding ends or a backup is restored."""
    members = {*ctx.fleet.clusters[cluster].hosts, *(node.host for node in seen.nodes)}
    bound = {(name, one.host) for name, one in seen.bindings.items()}
    former = {(name, host) for name, hosts in last.homes.items() for host in hosts if host in members} - bound
    former -= {(name, host) for name, one in seen.bindings.items() for host in one.abandoned}
    census = take_census(ctx, {host for name, host in former if ask_hosts or last.hosts.get(name) == host})
    kept = {(name, host) for name, host in former if host not in census.stocks or name in census.marked_on(host)}
    homes: dict[str, tuple[str, ...]] = {}
    for name, host in sorted(bound | kept):
        homes[name] = (*homes.get(name, ()), host)
    return homes


def _anonymous(ctx: Context, seen: Seen, last: Mapping[str, tuple[str, ...]]) -> dict[str, tuple[str, ...]]:
    """Ask one host of each service."""
    found: dict[str, tuple[str, ...]] = {}
    asked = set()
    for service in seen.entries:
        for host in seen.running_on(service):
            if service not in found and host not in asked and not off_limits(ctx, host):
                asked.add(host)
                try:
                    found |= anonymous_volumes(connect(ctx, host))
                except (ClusterError, HostError) as error:
                    ctx.run.progress(f"{host}: cannot list its anonymous volumes ({error.brief})")
    return {service: paths for service, paths in {**last, **found}.items() if paths and service in seen.entries}
