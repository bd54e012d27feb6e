"""The volumes of replicated services, which are not bound. One of their last copies is erased only with consent."""

from __future__ import annotations

from collections.abc import Iterator

from metalswarm.context import Context
from metalswarm.settings.spec import Fleet
from metalswarm.swarm.redundancy.count import Redundancy
from metalswarm.swarm.redundancy.observe import count_replicas, minimum_of
from metalswarm.volumes.decisions.doubts import Doubt, give_up, is_abandoned
from metalswarm.volumes.records.observe import Seen, consumer_of
from metalswarm.volumes.stock.census_spec import DATA, Stock


def has_minimums(seen: Seen) -> bool:
    return any(map(minimum_of, seen.entries.values()))


def last_copies(ctx: Context, host: str, stock: Stock | None, seen: Seen) -> list[Doubt]:
    """Return the copies on a host whose services have too few healthy replicas on other hosts.

    :param stock: None if the host does not answer.
    """
    counts = count_replicas(ctx, seen.entries.values(), seen.tasks, seen.nodes)
    short = (count for count in counts if not count.holds_without(host))
    return [doubt for count in short for doubt in _doubts(ctx.fleet, host, stock, seen, count)]


def _doubts(fleet: Fleet, host: str, stock: Stock | None, seen: Seen, count: Redundancy) -> Iterator[Doubt]:
    name = count.service.name
    if stock is None and not _may_have_run(fleet, host, seen, name):
        return
    for volume in consumer_of(seen.entries[name]).written:
        filled = (copy for copy in stock.copies if copy.kind is DATA and copy.filled) if stock else ()
        copies = tuple(copy for copy in filled if copy.volume == volume)
        if (stock and not copies) or is_abandoned(fleet.limits.abandon, host, [volume]):
            continue
        why = (
            f"{'has' if copies else 'may have'} one of its last copies on {host}, which an installation would erase: "
            f"{name} has {count.describe(without=host)}"
        )
        yield Doubt(why, count.cure, (host,), (give_up([host], [volume]),), copies, what=f"volume {volume}")


def _may_have_run(fleet: Fleet, host: str, seen: Seen, service: str) -> bool:
    """Swarm forgets the tasks of a removed node. So any member without a node may have a copy, unless it is blank."""
    if host in seen.ever_on([service]):
        return True
    spec = fleet.hosts.get(host)
    clusters = {fleet.hosts[node.host].cluster for node in seen.nodes if node.host in fleet.hosts}
    return bool(spec and spec.cluster in clusters and not spec.blank and not seen.node_of(host))
