"""Survey of the data on a cluster's hosts, including data that cannot be bound."""

from collections.abc import Collection, Mapping
from dataclasses import replace

from metalswarm.compose.services.volumes import Consumer, is_disposable
from metalswarm.context import Context
from metalswarm.deployment.image_volumes import names_in_swarm
from metalswarm.grouping import grouped
from metalswarm.stored.volume_records import Known, digest_members
from metalswarm.volumes.decisions.plan import find_groups, unbound_data
from metalswarm.volumes.decisions.snapshots import restored_from
from metalswarm.volumes.records.hosts import RunNotes, list_hosts
from metalswarm.volumes.records.observe import SwarmVolumes
from metalswarm.volumes.stock.census import take_census
from metalswarm.volumes.stock.census_spec import Kind
from metalswarm.volumes.stock.copies import ask_anonymous


def survey(ctx: Context, cluster: str, seen: SwarmVolumes, last: Known, *, ask_hosts: bool) -> Known:
    """Return the data on the hosts. A volume that is not bound yet counts for the host on which it is used.

    :param ask_hosts: ask them about anonymous and remote volumes, which the managers do not know.
    """
    if ask_hosts:
        facts = _ask_hosts(ctx, seen, last)
    else:
        remote = {*last.remote, *ctx.shared(RunNotes).remote.get(cluster, ())}
        facts = replace(last, remote=tuple(sorted(remote.difference(seen.bindings))))
    # A service that was deployed by hand is bound when its host is drained or leaves.
    consumers = seen.managed(None, [node.host for node in seen.nodes])
    groups = find_groups(consumers, seen.bindings, list_hosts(ctx, cluster, seen), facts.remote)
    bindable = {name for group in groups for name in group.volumes}
    return replace(
        facts,
        members=digest_members(ctx.fleet, cluster),
        hosts=_hosts_of_volumes(seen, consumers, bindable),
        # A constraint may hold the value of a secret.
        consumers=tuple(replace(one, constraints=(), labels={}) for group in groups for one in group.consumers),
        by_hand=tuple(sorted(seen.by_hand)),
        unbound=_hosts_of_unbound_data(seen, facts, bindable),
        homes=_homes(ctx, cluster, seen, last, ask_hosts=ask_hosts),
        replaced=_replaced(ctx, seen, last),
        replicas=_hosts_of_replicas(ctx, cluster, seen, last),
        image_volumes=names_in_swarm(seen.services),
    )


def _hosts_of_replicas(ctx: Context, cluster: str, seen: SwarmVolumes, last: Known) -> dict[str, tuple[str, ...]]:
    """Keep the earlier entries of the members without a node, about which a new swarm knows nothing."""
    outside = {spec.name for spec in ctx.fleet.members(cluster) if not seen.node_of(spec.name)}
    hosts = {volume: outside.intersection(earlier) for volume, earlier in last.replicas.items()}
    services = (service for service in seen.consumers if seen.by_name[service.name].minimum)
    for volume in (volume for service in services for volume in service.written):
        hosts.setdefault(volume, set()).update(seen.ever_on(seen.writers_of(volume)))
    return {volume: tuple(sorted(names)) for volume, names in hosts.items() if names}


def _ask_hosts(ctx: Context, seen: SwarmVolumes, last: Known) -> Known:
    """Ask one host of each service for its anonymous volumes, and for the definitions of its unbound ones."""
    anonymous = _anonymous(ctx, seen, last.anonymous)
    unbound, hosts = set[str](), set[str]()
    for service in seen.consumers:
        if volumes := set(service.written).difference(seen.bindings):
            unbound.update(volumes)
            hosts.update(seen.running_on(service.name)[:1])
    census = take_census(ctx, hosts)
    remote = {name for name in unbound if census.is_remote(name, hosts)}
    devices = {name: path for stock in census.stocks.values() for name, path in stock.devices.items()}
    return replace(last, remote=tuple(sorted(remote)), anonymous=anonymous, devices=devices)


def _hosts_of_volumes(seen: SwarmVolumes, consumers: Collection[Consumer], bindable: Collection[str]) -> dict[str, str]:
    """Return the host of each volume's binding, or else the only host of its writers."""
    hosts = {}
    for name in bindable:
        used_on = seen.used_on([service.name for service in consumers if name in service.written])
        if len(used_on) == 1:
            hosts[name] = used_on.pop()
    return hosts | {name: binding.host for name, binding in seen.bindings.items()}


def _hosts_of_unbound_data(seen: SwarmVolumes, facts: Known, bindable: Collection[str]) -> dict[str, tuple[str, ...]]:
    managed = {service.name: service for service in seen.managed()}
    hosts = {}
    for listed in seen.consumers:
        service = managed.get(listed.name, listed)
        data = set(service.other_data)
        data.update(f"volume {name} on {facts.devices[name]}" for name in service.written if name in facts.devices)
        paths = {*service.anonymous, *facts.anonymous.get(service.name, ())}
        service = replace(service, other_data=tuple(sorted(data)), anonymous=tuple(sorted(paths)))
        for description in unbound_data(service, bindable, facts.remote):
            hosts[description] = tuple(sorted(seen.used_on([service.name])))
    return hosts


def _replaced(ctx: Context, seen: SwarmVolumes, last: Known) -> dict[str, tuple[str, ...]]:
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
    return {host: tuple(names) for host, names in grouped(sorted(copies)).items()}


def _homes(
    ctx: Context, cluster: str, seen: SwarmVolumes, last: Known, *, ask_hosts: bool
) -> dict[str, tuple[str, ...]]:
    """Keep the earlier hosts of volumes, which a swarm forgets when a binding ends or a backup is restored."""
    members = {*ctx.fleet.clusters[cluster].hosts, *(node.host for node in seen.nodes)}
    bound = {(name, one.host) for name, one in seen.bindings.items()}
    former = {(name, host) for name, hosts in last.homes.items() for host in hosts if host in members} - bound
    former -= {(name, host) for name, one in seen.bindings.items() for host in one.abandoned}
    census = take_census(ctx, {host for name, host in former if ask_hosts or last.hosts.get(name) == host})
    kept = {(name, host) for name, host in former if host not in census.stocks or name in census.marked_on(host)}
    return {name: tuple(hosts) for name, hosts in grouped(sorted(bound | kept)).items()}


def _anonymous(ctx: Context, seen: SwarmVolumes, last: Mapping[str, tuple[str, ...]]) -> dict[str, tuple[str, ...]]:
    """Ask one host of each service."""
    found: dict[str, set[str]] = {}
    asked = set()
    for service in seen.by_name:
        for host in seen.running_on(service):
            if service not in found and host not in asked:
                asked.add(host)
                if (listed := ask_anonymous(ctx, host)) is not None:
                    for name in (name for name in seen.by_name if host in seen.running_on(name)):
                        found[name] = {volume.path for volume in listed if volume.service == name}
    paths = {service: _with_data(seen, service, found.get(service, last.get(service, ()))) for service in seen.by_name}
    return {service: own for service, own in paths.items() if own}


def _with_data(seen: SwarmVolumes, service: str, paths: Collection[str]) -> tuple[str, ...]:
    """Leave out the disposable paths, and those that only an old container has as anonymous volumes."""
    running = seen.by_name[service]
    named = {mount.target for mount in running.mounts if mount.source}
    return tuple(sorted(path for path in paths if path not in named and not is_disposable(running.all_labels, path)))
