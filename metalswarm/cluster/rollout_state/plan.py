"""Rules of a rollout: the order of the hosts, and whether one may be taken out of service now. No I/O."""

from collections.abc import Callable, Collection, Iterable, Mapping
from dataclasses import dataclass, field
from functools import cached_property
from typing import NamedTuple

from metalswarm.cluster.rollout_state.trials import Edit
from metalswarm.cluster.verdict import Wait
from metalswarm.settings.spec import Fleet


class Group(NamedTuple):
    """Hosts of which only a limited number may be out of service at once.

    :ivar name: for messages, for example "pool web".
    """

    name: str
    limit: int


@dataclass(frozen=True)
class Slot:
    """One host's position in the rollout.

    :ivar rank: position in the order; voters come before the other hosts of their pool.
    :ivar pool: the host's pool. Every unavailable host of a pool counts against its limit.
    :ivar voters: managers and Consul servers of the cluster; None for a host that is neither.
    :ivar edits: what the host gets with this slot.
    :ivar dependents: hosts that may need this one before they can pass their check, so it does not wait for them.
    :ivar keepers: the hosts with the cluster's backups; None unless this host is one of them, and all are erased.
    """

    host: str
    rank: int
    pool: Group
    voters: Group | None = None
    edits: tuple[Edit, ...] = ()
    dependents: frozenset[str] = frozenset()
    keepers: Group | None = None

    @cached_property
    def groups(self) -> tuple[Group, ...]:
        return tuple(filter(None, (self.voters, self.pool, self.keepers)))


class Quota(NamedTuple):
    """The healthy replicas that a service must keep on other hosts.

    :ivar healthy, ailing: the other hosts with and without a healthy replica.
    """

    minimum: int
    healthy: frozenset[str]
    ailing: frozenset[str]


@dataclass(frozen=True)
class Neighbours:
    """Other hosts, as the swarm sees them before a host is changed.

    :ivar away: unavailable hosts of the pool.
    :ivar substitutes: by service of the host, other hosts that run the service or soon will. Empty for a service that
        runs nowhere else.
    :ivar leads: the host is the leader of the swarm.
    :ivar quotas: of the services that have a minimum and a working replica on the host, by name.
    """

    away: frozenset[str] = frozenset()
    substitutes: Mapping[str, frozenset[str]] = field(default_factory=dict)
    leads: bool = False
    quotas: Mapping[str, Quota] = field(default_factory=dict)

    @property
    def ailing(self) -> frozenset[str]:
        """The hosts whose replicas must become healthy before this host can be spared."""
        short = (quota for quota in self.quotas.values() if len(quota.healthy) < quota.minimum)
        return frozenset(host for quota in short for host in quota.ailing)


@dataclass(frozen=True)
class Go:
    """Permission to take the host out of service now."""


@dataclass(frozen=True)
class Stop:
    """A stopped rollout: an earlier host is not healthy.

    :ivar host: the unhealthy host.
    :ivar why: its error.
    """

    host: str
    why: str


def slot_of(fleet: Fleet, host: str) -> Slot | None:
    """Return a host's slot; None for a host in no pool."""
    spec = fleet.hosts.get(host)
    if spec is None:
        return None
    is_voter = spec.is_manager or spec.is_consul_server
    order = sorted(fleet.hosts.values(), key=lambda one: not (one.is_manager or one.is_consul_server))
    return Slot(
        host,
        next(at for at, one in enumerate(order) if one.name == host),
        Group(f"pool {spec.pool}", spec.max_unavailable),
        Group(f"managers and Consul servers of {spec.cluster}", 1) if is_voter else None,
    )


def keepers_in_turn(fleet: Fleet, erased: Collection[str]) -> dict[str, Group]:
    """Return the chosen keepers of each cluster that has both erased. One must keep the backups meanwhile."""
    return {
        host: Group(f"keepers of the backups of {cluster.name}", 1)
        for cluster in fleet.clusters.values()
        if (backups := cluster.backup.volumes) and backups.chosen and backups.to[1:] and {*backups.to} <= {*erased}
        for host in backups.to
    }


def plan_waves(slots: Iterable[Slot], *, first: Collection[str] = ()) -> tuple[tuple[str, ...], ...]:
    """Sort slots into waves. The first host is alone, and each other one comes as early as its groups allow.

    :param first: hosts that an earlier run left out of service; they come before all others.
    """
    waves: list[list[Slot]] = []
    for slot in sorted(slots, key=lambda slot: (slot.host not in first, slot.rank)):
        wave = next((wave for wave in waves[1:] if _has_room(wave, slot)), None)
        if wave is None:
            waves.append(wave := [])
        wave.append(slot)
    return tuple(tuple(slot.host for slot in wave) for wave in waves)


def decide_slot(
    slot: Slot,
    *,
    held: Mapping[str, Slot],
    waiting: Mapping[str, Slot],
    neighbours: Neighbours,
    stopped: Mapping[str, str],
    failed: Mapping[str, str],
    is_held_up: Callable[[Slot], bool] = lambda _: False,
) -> Go | Wait | Stop:
    """Decide if a host may be taken out of service now.

    :param held: hosts that are being changed.
    :param waiting: hosts that wait for a slot; may include this host.
    :param stopped: errors of hosts whose change failed, by host.
    :param failed: errors of any other kind, by host. They count only if the host is unavailable.
    :param is_held_up: True for a waiting host that cannot go first. Every host polls, so few of them are asked.
    """
    others = {name: one for name, one in held.items() if name != slot.host}
    return (
        _stop_after_failed_change(slot, others, stopped)
        or _stop_for_failed_neighbour(slot, neighbours, failed)
        or _keep_max_unavailable(slot, others, neighbours)
        or _keep_a_replica(others, neighbours, stopped)
        or _keep_minimum(others, neighbours, stopped)
        or _keep_order(slot, held, waiting, is_held_up)
        or Go()
    )


def _stop_after_failed_change(slot: Slot, others: Mapping[str, Slot], stopped: Mapping[str, str]) -> Stop | None:
    for group in slot.groups:
        for name, why in stopped.items():
            if name in others and group in others[name].groups:
                return Stop(name, why)
    return None


def _stop_for_failed_neighbour(slot: Slot, neighbours: Neighbours, failed: Mapping[str, str]) -> Stop | None:
    for name in sorted(neighbours.away - {slot.host}):
        if name in failed:
            return Stop(name, failed[name])
    return None


def _keep_max_unavailable(slot: Slot, others: Mapping[str, Slot], neighbours: Neighbours) -> Wait | None:
    for group in slot.groups:
        busy = {name for name, one in others.items() if group in one.groups}
        # To change a host that is unavailable already makes no further host unavailable.
        if group == slot.pool and slot.host not in neighbours.away:
            busy |= neighbours.away
        if len(busy) >= group.limit:
            return Wait(f"{_describe(busy, others)}; {group.name}: at most {group.limit} at once")
    return None


def _keep_a_replica(
    others: Mapping[str, Slot], neighbours: Neighbours, stopped: Mapping[str, str]
) -> Wait | Stop | None:
    for service, hosts in neighbours.substitutes.items():
        if hosts and hosts <= others.keys():
            if failures := sorted(hosts & stopped.keys()):
                return Stop(failures[0], stopped[failures[0]])
            return Wait(f"{_describe(hosts, others)}; no other host runs {service}")
    return None


def _keep_minimum(others: Mapping[str, Slot], neighbours: Neighbours, stopped: Mapping[str, str]) -> Wait | Stop | None:
    """Wait for the hosts that this run changes. Any other shortage is left to the drain, which follows `on_stuck`."""
    for service, quota in neighbours.quotas.items():
        if len(quota.healthy - others.keys()) >= quota.minimum:
            continue
        if failures := sorted((quota.healthy | quota.ailing) & others.keys() & stopped.keys()):
            return Stop(failures[0], stopped[failures[0]])
        # A host that is reinstalled has left the swarm, so any of these may bring a replica back.
        if changing := others.keys() - stopped.keys():
            return Wait(f"{_describe(changing, others)}; {service} has no replica to spare")
    return None


def _keep_order(
    slot: Slot, held: Mapping[str, Slot], waiting: Mapping[str, Slot], is_held_up: Callable[[Slot], bool]
) -> Wait | None:
    for name, other in waiting.items():
        is_ahead = other.rank < slot.rank and set(other.groups) & set(slot.groups)
        if is_ahead and _could_go(other, held) and not is_held_up(other):
            return Wait(f"{name} is changed first")
    return None


def _has_room(wave: Collection[Slot], slot: Slot) -> bool:
    return all(sum(group in one.groups for one in wave) < group.limit for group in slot.groups)


def _could_go(slot: Slot, held: Mapping[str, Slot]) -> bool:
    others = [one for name, one in held.items() if name != slot.host]
    return slot.host in held or _has_room(others, slot)


def _describe(busy: Collection[str], held: Collection[str]) -> str:
    changing = sorted(name for name in busy if name in held)
    gone = sorted(name for name in busy if name not in held)
    states = ((changing, "being changed"), (gone, "unavailable"))
    return " and ".join(
        f"{', '.join(names)} {'are' if len(names) > 1 else 'is'} {state}" for names, state in states if names
    )
