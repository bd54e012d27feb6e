"""The data of replicated services, which is not bound. One of its last copies is erased only with consent."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass

from metalswarm.compose.normal_form import has_docker
from metalswarm.compose.services.volumes import Consumer, is_pin, pin_of
from metalswarm.compose.stacks import read_sources
from metalswarm.compose.syntax.constraints import facts_of
from metalswarm.context import Context
from metalswarm.errors import PlanRefused
from metalswarm.model.labels import MIN_REPLICAS
from metalswarm.settings.spec import Fleet
from metalswarm.stored.volume_records import read_known
from metalswarm.swarm.redundancy.observe import count_replicas, read_minimums
from metalswarm.swarm.stacks_values import read_values
from metalswarm.volumes.decisions.doubts import Doubt, give_up, is_abandoned
from metalswarm.volumes.records.hosts import RunNotes, read_declared
from metalswarm.volumes.records.observe import SwarmVolumes, consumer_of
from metalswarm.volumes.spec import Host
from metalswarm.volumes.stock.census_spec import DATA, Stock


@dataclass(frozen=True)
class _Shortage:
    """A volume that is not known to have enough healthy replicas on other hosts.

    :ivar is_suspected: the host counts as having a copy if its census cannot tell, even without a record of one.
    :ivar is_last: no other host has a replica that is as good, so no advice gives this one up.
    """

    volume: str
    why: str
    cure: str
    is_suspected: bool
    is_last: bool = False


def last_copies(
    ctx: Context, host: str, stock: Stock | None, answers: Mapping[str, SwarmVolumes | None]
) -> list[Doubt]:
    """Return the copies on a host whose services are not known to have enough healthy replicas on other hosts.

    :param stock: None if the host does not answer.
    :param answers: by cluster; None if no manager answers.
    """
    if stock and not (stock.copies or stock.in_swarm or _is_reinstalled(ctx.fleet, host)):
        return []
    doubts = []
    for cluster, seen in answers.items():
        replicas = read_known(ctx.fleet, cluster, ctx.folder).replicas
        recorded = {volume for volume, hosts in replicas.items() if host in hosts}
        if seen:
            shortages = [*_below_minimum(ctx, cluster, host, seen), *_not_deployed(ctx, cluster, host, seen)]
        else:
            shortages = _uncounted(ctx, cluster, host, stock, recorded)
        doubts += [doubt for shortage in shortages if (doubt := _doubt(ctx.fleet, host, stock, shortage, recorded))]
    return doubts


def _below_minimum(ctx: Context, cluster: str, host: str, seen: SwarmVolumes) -> Iterator[_Shortage]:
    """Yield the volumes of the swarm's services that have too few healthy replicas."""
    for count in count_replicas(ctx, read_minimums(ctx, cluster, seen.services), seen):
        if count.holds_without(host):
            continue
        service = consumer_of(count.service)
        why = f"{service.name} has {count.describe(without=host)}"
        # A service that was restored or created again has no tasks that tell where its data is.
        is_suspected = _may_have_run(ctx.fleet, host, seen, service.name) or _fitted(ctx.fleet, cluster, host, service)
        is_last = count.is_last(host)
        cure = f"undo the edit that reinstalls {host}, which has the last replica of {service.name}"
        for volume in _data_of(service):
            yield _Shortage(volume, why, cure if is_last else count.cure, is_suspected, is_last)


def _not_deployed(ctx: Context, cluster: str, host: str, seen: SwarmVolumes) -> Iterator[_Shortage]:
    """Yield the volumes of the Compose files whose services the swarm lacks, as it may after a restore."""
    was_checked = host in ctx.shared(RunNotes).cleared
    if was_checked or not (seen.node_of(host) or _may_belong(ctx.fleet, cluster, host)):
        return
    for service in _declared(ctx, cluster):
        why = f"the swarm has no replica of {service.name} that uses the volume"
        cure = f"undo the edit that reinstalls {host}, and run `pulumi up --refresh`, which deploys {service.name}"
        live = next((_data_of(one) for one in seen.consumers if one.name == service.name), ())
        for volume in _data_of(service):
            if volume not in live:
                yield _Shortage(volume, why, cure, _fitted(ctx.fleet, cluster, host, service))


def _uncounted(ctx: Context, cluster: str, host: str, stock: Stock | None, recorded: set[str]) -> list[_Shortage]:
    """Return the volumes of a cluster without a manager, from the data directory and from the Compose files."""
    fleet, services = ctx.fleet, []
    if _may_belong(fleet, cluster, host) and (stock or _is_reinstalled(fleet, host)):
        services = _declared_without_manager(ctx, cluster, host)
    suspected = {
        volume for service in services if _fitted(fleet, cluster, host, service) for volume in _data_of(service)
    }
    volumes = recorded.union(*map(_data_of, services))
    why = f"no manager of {fleet.clusters[cluster].name} answers, so the other replicas cannot be counted"
    cure = f"undo the edit that installs {host}, and run `pulumi up --refresh`, which starts the hosts from their disks"
    return [_Shortage(volume, why, cure, volume in suspected) for volume in sorted(volumes)]


def _data_of(service: Consumer) -> tuple[str, ...]:
    """Return its volumes, and the name of a pin in place of its directories."""
    return (*service.written, pin_of(service.name)) if service.other_data else service.written


def _declared(ctx: Context, cluster: str) -> list[Consumer]:
    declared = read_declared(ctx, cluster)
    return [service for service in declared.services if service.name in declared.minimums]


def _declared_without_manager(ctx: Context, cluster: str, host: str) -> list[Consumer]:
    """Without Docker on this machine, only a manager can tell the meaning of the files."""
    spec = ctx.fleet.clusters[cluster]
    if has_docker() or not spec.has_stacks:
        return _declared(ctx, cluster)
    sources = read_sources(ctx.fleet, cluster, ctx.folder, read_values(spec, ctx.credentials))
    if any(MIN_REPLICAS in text for source in sources for text in source.files.values()):
        raise PlanRefused(
            "not installed, because it may have one of the last copies of a replicated service",
            host=host,
            seen=f"no manager of {spec.name} answers, and this machine has no `docker` command to read its files",
            next_step="install Docker's command line on this machine, which needs no engine, and run `pulumi up`",
        )
    return []


def _doubt(fleet: Fleet, host: str, stock: Stock | None, shortage: _Shortage, recorded: set[str]) -> Doubt | None:
    volume = shortage.volume
    filled = (copy for copy in stock.copies if copy.kind is DATA and copy.filled) if stock else ()
    copies = tuple(copy for copy in filled if copy.volume == volume)
    may_have_copy = bool(copies) if stock and not is_pin(volume) else shortage.is_suspected or volume in recorded
    if not may_have_copy or is_abandoned(fleet.limits.abandon, host, [volume]):
        return None
    has = "has" if copies else "may have"
    why = f"{has} one of its last copies on {host}, which an installation would erase: {shortage.why}"
    choices = () if shortage.is_last else (give_up([host], [volume]),)
    what = f"the bind-mounted data of {volume.rpartition('.')[0]}" if is_pin(volume) else f"volume {volume}"
    return Doubt(why, shortage.cure, (host,), choices, copies, what=what)


def _may_belong(fleet: Fleet, cluster: str, host: str) -> bool:
    """Return False for a member of another cluster, which may have a volume with the same name."""
    return host not in fleet.hosts or fleet.hosts[host].cluster in (None, cluster)


def _is_reinstalled(fleet: Fleet, host: str) -> bool:
    return host in fleet.hosts and fleet.hosts[host].generation > 1


def _fitted(fleet: Fleet, cluster: str, host: str, service: Consumer) -> bool:
    """Return True if a member has had an earlier system, and meets the constraints of a service."""
    if not _is_reinstalled(fleet, host) or fleet.hosts[host].cluster != cluster:
        return False
    return Host(host, None, facts_of(fleet.hosts[host])).fits([service])


def _may_have_run(fleet: Fleet, host: str, seen: SwarmVolumes, service: str) -> bool:
    """Swarm forgets the tasks of a removed node. So any member without a node may have a copy, unless it is blank."""
    if host in seen.ever_on([service]):
        return True
    spec = fleet.hosts.get(host)
    clusters = {fleet.hosts[node.host].cluster for node in seen.nodes if node.host in fleet.hosts}
    return bool(spec and spec.cluster in clusters and not spec.blank and not seen.node_of(host))
