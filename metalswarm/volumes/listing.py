"""All copies of all volumes of a stack, and the deletion of those that are proved to be outdated."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from dataclasses import dataclass, replace
from enum import StrEnum
from typing import Any

from metalswarm.context import Context
from metalswarm.settings.spec import PowerState
from metalswarm.settings.validate import natural
from metalswarm.swarm.managers import ReachableManagers
from metalswarm.volumes.census import measure_copies, take_census
from metalswarm.volumes.census_spec import DATA, Census, Copy, Kind, Usage
from metalswarm.volumes.copies import Volume
from metalswarm.volumes.observe import observe
from metalswarm.volumes.review import Review, review

__all__ = ["CopyState", "ListedCopy", "Listing", "list_copies", "prune"]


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
    fleet, reviews, gaps = ctx.fleet, {}, []
    for name, cluster in fleet.clusters.items():
        managers = ReachableManagers(ctx, name)
        with managers.open(None) as found:
            seen = observe(found[0], fleet, name) if found else None
        if seen:
            reviews[name] = review(ctx, name, seen, seen.managed())
        else:
            gaps.append(f"{cluster.name}: no manager answers, so the current copies are not known ({managers.seen})")
    stocks = {host: stock for one in reviews.values() for host, stock in one.census.stocks.items()}
    silent = {host: why for one in reviews.values() for host, why in one.census.silent.items()}
    rest = take_census(
        ctx, {name for name, one in fleet.hosts.items() if one.power is PowerState.ON} - {*stocks, *silent}
    )
    census = Census({**stocks, **rest.stocks}, {**silent, **rest.silent})
    gaps += [f"{host}: is {why}, so its copies are not listed" for host, why in sorted(census.silent.items())]
    listed = []
    for copy in (one for name in census.volumes if not volumes or name in volumes for one in census.copies(name)):
        is_current = any(copy == one.found[copy.volume].copy for one in reviews.values() if copy.volume in one.found)
        if copy.kind is DATA and not (copy.filled or is_current):
            continue
        id_ = fleet.hosts[copy.host].cluster if copy.host in fleet.hosts else None
        state = _state(copy, census, reviews) if id_ in (None, *reviews) or copy.kind is not DATA else CopyState.UNKNOWN
        prunable = state is CopyState.OUTDATED or (state is CopyState.INCOMPLETE and _is_left_over(copy, reviews))
        listed.append(ListedCopy(copy, fleet.clusters[id_].name if id_ else "", state, prunable=prunable))
    for id_, one in reviews.items():
        bound = ((name, each.host) for name, each in one.seen.bindings.items() if not volumes or name in volumes)
        unseen = (Copy(host, name) for name, host in bound if host in census.silent or census.is_remote(name, [host]))
        listed += [ListedCopy(copy, fleet.clusters[id_].name, CopyState.UNKNOWN) for copy in unseen]
    usage = measure_copies(ctx, [one.copy for one in listed if one.copy.host in census.stocks])
    listed.sort(key=lambda one: (one.copy.volume, one.copy.kind is not DATA, natural(one.copy.host)))
    return Listing(tuple(replace(one, usage=usage.get(one.copy)) for one in listed), tuple(gaps))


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
            return CopyState.DIVERGED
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
