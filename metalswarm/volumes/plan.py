"""Decisions about volumes: which are bound, where the current copy is, and which host gets it. No I/O."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass

from metalswarm.compose.volumes import Consumer
from metalswarm.errors import PlanRefused
from metalswarm.volumes.spec import Binding, Copy, Group, Host

__all__ = [
    "Doubt",
    "choose_hosts",
    "find_groups",
    "give_up",
    "is_abandoned",
    "locate",
    "locate_outside",
    "refusal",
    "released",
    "unbound_data",
]


def released(consumers: Collection[Consumer]) -> set[str]:
    """Return the volumes that are disposable, or that only services write that cannot be bound."""
    bindable = {name for one in consumers if not one.obstacle for name in one.written}
    return {name for one in consumers for name in (*one.written, *one.disposable)} - bindable


def find_groups(
    consumers: Collection[Consumer], bound: Collection[str], hosts: Collection[Host], remote: Collection[str] = ()
) -> list[Group]:
    """Return the volumes to bind, grouped by the services that share them.

    :param bound: volumes that have a binding.
    :param remote: volumes that the hosts have with another driver or with mount options.
    """
    single = sorted((one for one in consumers if not one.obstacle), key=lambda one: one.name)
    new = {name for one in single for name in one.written} - {*bound, *remote}
    volumes = {name for name in new if not _are_apart([one for one in single if name in one.volumes], hosts)}
    sets = [{name} for name in volumes | ({*bound} - released(consumers))]
    for one in single:
        if shared := [each for each in sets if not each.isdisjoint(one.volumes)]:
            sets = [*(each for each in sets if each not in shared), set[str]().union(*shared)]
    return [
        Group(tuple(sorted(each)), tuple(one for one in single if not each.isdisjoint(one.volumes)))
        for each in sorted(sets, key=min)
    ]


def _are_apart(consumers: Sequence[Consumer], hosts: Collection[Host]) -> bool:
    """Return True if services are placed on different hosts on purpose, each with its own volume of the same name."""
    placed = all(any(host.fits([one]) for host in hosts) for one in consumers)
    return placed and not any(host.fits(consumers) for host in hosts)


def unbound_data(consumer: Consumer, bound: Collection[str], remote: Collection[str] = ()) -> Iterator[str]:
    """Describe the data of a service that does not move with it."""
    for name in consumer.written:
        if name not in remote and (consumer.obstacle or name not in bound):
            yield f"volume {name} of service {consumer.name} ({consumer.obstacle or 'used on several hosts'})"
    yield from (f"{what} of service {consumer.name}" for what in consumer.other_data)


@dataclass(frozen=True)
class Doubt:
    """Reason why the current copy of a volume is not known.

    :ivar hosts: those that may have it.
    :ivar others: those whose copy the user can give up to end the doubt.
    """

    why: str
    cure: str
    hosts: tuple[str, ...]
    others: tuple[str, ...]


def locate(
    volume: str, binding: Binding | None, copies: Mapping[str, Copy], used: Collection[str], abandon: Collection[str]
) -> str | Doubt | None:
    """Return the host with the current copy of a volume; None if the volume starts empty.

    :param binding: one whose host does not have the volume any more.
    :param copies: by host.
    :param used: hosts on which the services that write it run, or ran last.
    :param abandon: the setting `limits.abandon`.
    """

    def having(*states: Copy) -> tuple[str, ...]:
        stale = binding.stale if binding else ()
        found = (host for host, copy in copies.items() if copy in states and host not in stale)
        return tuple(sorted(host for host in found if not is_abandoned(abandon, host, [volume])))

    if binding and copies.get(binding.host) is not Copy.STALE:
        found: tuple[str, ...] = ()
    elif binding:  # the swarm was restored from a backup that is older than the last move
        found = having(Copy.DATA)
    else:
        found = tuple(host for host in having(Copy.DATA, Copy.EMPTY, Copy.UNKNOWN) if host in used)
        if not found and (silent := having(Copy.UNKNOWN)):
            why = f"may be on {', '.join(silent)}, whose Docker Engine does not answer"
            return Doubt(why, "run `pulumi up --refresh`, which starts it", having(Copy.DATA, Copy.UNKNOWN), silent)
        found = found or having(Copy.DATA)
    if len(found) > 1:
        cure = "compare the copies, and decide which one is current"
        return Doubt(f"has different copies on {', '.join(found)}", cure, found, found[1:])
    if binding and not found and not is_abandoned(abandon, binding.host, [volume]):
        host = (binding.host,)
        return Doubt(f"is no longer on {binding.host}", f"restore it on {binding.host} from a backup", host, host)
    return found[0] if found else None


def locate_outside(volume: str, copies: Mapping[str, Copy], abandon: Collection[str]) -> Doubt | None:
    """Return a doubt if a volume that no node has may be on a member that is not in the swarm.

    :param copies: by such a member.
    """
    kept = sorted(host for host in copies if not is_abandoned(abandon, host, [volume]))
    hosts = tuple(host for host in kept if copies[host] in (Copy.DATA, Copy.UNKNOWN))
    why = f"may be on {', '.join(hosts)}, which is not in the swarm"
    return Doubt(why, "run `pulumi up --refresh`, which joins it", hosts, hosts) if hosts else None


def choose_hosts(
    group: Group, bindings: Mapping[str, Binding], hosts: Collection[Host], *, leaving: str = ""
) -> list[Host]:
    """Return the hosts that can have a group now or later in this update, the best one first.

    :param leaving: host that must not have it.
    """
    own = Counter(bindings[name].host for name in group.volumes if name in bindings)
    load = Counter(binding.host for binding in bindings.values())
    fitting = [host for host in hosts if host.keeps and host.name != leaving and host.fits(group.consumers)]
    if home := [host for host in fitting if own.keys() == {host.name}]:
        return home
    # Without data, nothing is at stake on a full host, and the scheduler names what is missing.
    able = [host for host in fitting if (host.takes or host.comes) and (not own or host.has_room(group))]
    return sorted(
        able,
        key=lambda host: (
            not host.takes,
            not host.has_room(group),
            host.erased,
            -own[host.name],
            host.facts.get("node.role") == "manager",
            load[host.name],
            host.name,
        ),
    )


def is_abandoned(abandon: Collection[str], host: str, volumes: Iterable[str]) -> bool:
    """Return True if the setting `limits.abandon` gives up these volumes on a host."""
    return all(f"{host}/{name}" in abandon for name in volumes)


def give_up(abandon: Collection[str], hosts: Collection[str], volumes: Collection[str]) -> str:
    """Return the sentence with the edit that gives up volumes."""
    entries = dict.fromkeys((*abandon, *(f"{host}/{name}" for host in hosts for name in volumes)))
    return f"To give up the data on {', '.join(hosts)}, set `limits.abandon: [{', '.join(entries)}]` in the stack file"


def refusal(
    group: Group, volumes: Collection[str], host: str, why: str, cure: str, abandon: Collection[str]
) -> PlanRefused:
    """Return the error for volumes that must leave a host and cannot."""
    return PlanRefused(
        f"{group.describe(volumes)} cannot move from {host}: {why}",
        next_step=f"{cure}. {give_up(abandon, [host], volumes)}",
    )
