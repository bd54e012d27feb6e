"""All copies of all volumes of a stack, and the deletion of those that are proved to be outdated."""

from collections.abc import Collection, Iterator
from dataclasses import dataclass, replace
from enum import StrEnum
from typing import Any

from metalswarm.context import Context
from metalswarm.settings.spec import Fleet, PowerState
from metalswarm.settings.validate import natural
from metalswarm.swarm.managers import ReachableManagers
from metalswarm.volumes.inspecting.review import Review, review
from metalswarm.volumes.records.observe import observe
from metalswarm.volumes.stock.census import measure_copies, take_census
from metalswarm.volumes.stock.census_spec import DATA, Census, Copy, Kind, Usage
from metalswarm.volumes.stock.copies import Volume


class CopyState(StrEnum):
    CURRENT = "current"
    DIVERGED = "diverged"
    NOT_BOUND = "not bound"
    OUTDATED = "outdated"
    INCOMPLETE = "incomplete"
    OLDER = "older"
    GIVEN_UP = "given up"
    UNKNOWN = "unknown"


@dataclass(frozen=True)
class ListedCopy:
    """A copy with its state.

    :ivar cluster: name of its host's cluster; empty without one.
    :ivar prunable: another host has all of its data.
    """

    copy: Copy
    cluster: str
    state: CopyState
    usage: Usage | None = None
    prunable: bool = False

    def to_dict(self) -> dict[str, Any]:
        copy, marker, usage = self.copy, self.copy.marker, self.usage
        return {
            "volume": copy.volume,
            "cluster": self.cluster,
            "host": copy.host,
            "directory": str(copy.directory),
            "state": self.state,
            "bytes": usage and usage.size,
            "last_write": usage and usage.time,
            "data": marker.lineage[0] if marker else "",
            "from": marker.origin if marker else "",
        }


@dataclass(frozen=True)
class Listing:
    """The copies on all hosts that are on.

    :ivar gaps: a line for each host or cluster that has not answered.
    """

    copies: tuple[ListedCopy, ...]
    gaps: tuple[str, ...]


def list_copies(ctx: Context, volumes: Collection[str] = ()) -> Listing:
    """Ask all hosts in a pool, and all clusters. Nothing is changed.

    :param volumes: names; default: all.
    """
    reviews, gaps = _review_clusters(ctx)
    census = _complete_census(ctx, reviews.values())
    gaps += [f"{host}: is {why}, so its copies are not listed" for host, why in sorted(census.silent.items())]
    rows = [*_reported_copies(ctx.fleet, census, reviews), *_unseen_copies(ctx.fleet, census, reviews)]
    if volumes:
        rows = [row for row in rows if row.copy.volume in volumes]
    usage = measure_copies(ctx, [row.copy for row in rows if row.copy.host in census.stocks])
    rows.sort(key=lambda row: (row.copy.volume, row.copy.kind is not DATA, natural(row.copy.host)))
    return Listing(tuple(replace(row, usage=usage.get(row.copy)) for row in rows), tuple(gaps))


def _review_clusters(ctx: Context) -> tuple[dict[str, Review], list[str]]:
    """Return the review of each cluster that answers, by its id, and a line about each other one."""
    reviews, gaps = {}, []
    for id_, cluster in ctx.fleet.clusters.items():
        managers = ReachableManagers(ctx, id_)
        with managers.open(None) as answer:
            seen = observe(answer[0], ctx.fleet, id_) if answer else None
        if seen:
            reviews[id_] = review(ctx, id_, seen, seen.managed())
        else:
            gaps.append(f"{cluster.name}: no manager answers, so the current copies are not known ({managers.seen})")
    return reviews, gaps


def _complete_census(ctx: Context, reviews: Collection[Review]) -> Census:
    """Merge the answers in the reviews with those of all other hosts that are on."""
    stocks = {host: stock for cluster in reviews for host, stock in cluster.census.stocks.items()}
    silent = {host: why for cluster in reviews for host, why in cluster.census.silent.items()}
    powered_on = {name for name, host in ctx.fleet.hosts.items() if host.power is PowerState.ON}
    rest = take_census(ctx, powered_on.difference(stocks, silent))
    return Census({**stocks, **rest.stocks}, {**silent, **rest.silent})


def _reported_copies(fleet: Fleet, census: Census, reviews: dict[str, Review]) -> Iterator[ListedCopy]:
    """List the copies that the hosts report. An empty `_data` counts only if it is the current copy."""
    current = {found.copy for cluster in reviews.values() for found in cluster.found.values()}
    for name in census.volumes:
        for copy in census.copies(name):
            if copy.filled or copy.kind is not DATA or copy in current:
                yield _classify(copy, fleet, census, reviews)


def _classify(copy: Copy, fleet: Fleet, census: Census, reviews: dict[str, Review]) -> ListedCopy:
    cluster_id = fleet.hosts[copy.host].cluster if copy.host in fleet.hosts else None
    cluster_name = fleet.clusters[cluster_id].name if cluster_id else ""
    swarm_is_silent = cluster_id is not None and cluster_id not in reviews
    if swarm_is_silent and copy.kind is DATA:
        return ListedCopy(copy, cluster_name, CopyState.UNKNOWN)
    state = _state(copy, census, reviews)
    prunable = state is CopyState.OUTDATED or (state is CopyState.INCOMPLETE and _is_left_over(copy, reviews))
    return ListedCopy(copy, cluster_name, state, prunable=prunable)


def _unseen_copies(fleet: Fleet, census: Census, reviews: dict[str, Review]) -> Iterator[ListedCopy]:
    """List the bound volumes whose host is silent, or keeps them outside Docker's directory."""
    for id_, cluster in reviews.items():
        for name, binding in cluster.seen.bindings.items():
            if binding.host in census.silent or census.is_remote(name, [binding.host]):
                yield ListedCopy(Copy(binding.host, name), fleet.clusters[id_].name, CopyState.UNKNOWN)


def _state(copy: Copy, census: Census, reviews: dict[str, Review]) -> CopyState:
    name, host = copy.volume, copy.host
    if copy.kind is Kind.INCOMING:
        return CopyState.INCOMPLETE
    if copy.kind is Kind.ABANDONED:
        return CopyState.GIVEN_UP
    if copy.kind is not DATA:
        # Deleting the last copy of a host lets a service that the swarm still sends there start empty.
        is_open = any(copy.volume in one.doubts or one.unsettled(copy.volume) for one in reviews.values())
        return CopyState.OUTDATED if census.superseding(copy) and not is_open else CopyState.OLDER
    for one in reviews.values():
        if (doubt := one.doubts.get(name)) and copy in doubt.copies:
            return CopyState.NOT_BOUND if doubt.missing else CopyState.DIVERGED
        if (found := one.found.get(name)) and host in (found.host, *found.given_up):
            return CopyState.CURRENT if host == found.host else CopyState.GIVEN_UP
    return CopyState.NOT_BOUND


def _is_left_over(copy: Copy, reviews: dict[str, Review]) -> bool:
    """Return True if an incoming copy belongs to no move, and the original has answered."""
    for one in reviews.values():
        found, binding = one.found.get(copy.volume), one.seen.bindings.get(copy.volume)
        if (
            copy.host in one.census.stocks
            and found
            and binding
            and not (binding.is_moving or one.unsettled(copy.volume))
        ):
            return bool(found.copy and found.copy.filled)
    return False


def prune(ctx: Context, copies: Collection[ListedCopy]) -> Iterator[ListedCopy]:
    """Delete those of the copies that are prunable, and yield each one afterwards. No update may run.

    :raises HostError: a host does not answer, or its Docker Engine does not run.
    """
    for one in copies:
        if one.prunable:
            Volume(ctx, one.copy.host, one.copy.volume).delete(one.copy.directory)
            yield one
