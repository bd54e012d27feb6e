"""Decisions about volumes: which are bound, and which host gets them. No I/O."""

from collections import Counter
from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import Any

from metalswarm.compose.services.volumes import Consumer, consumers_in, is_pin, mounts_in, pin_of
from metalswarm.model.volume import Binding
from metalswarm.volumes.spec import Group, Host


def released(consumers: Collection[Consumer]) -> set[str]:
    """Return the volumes that are disposable, that only services write that cannot be bound, and unused pins."""
    bindable = {name for one in consumers if not one.obstacle for name in one.written}
    return {name for one in consumers for name in (*one.written, *one.disposable, pin_of(one.name))} - bindable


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
        if name not in remote and not is_pin(name) and (consumer.obstacle or name not in bound):
            yield f"volume {name} of service {consumer.name} ({consumer.obstacle or 'used on several hosts'})"
    for path in consumer.anonymous:
        yield f"anonymous volume {path} of service {consumer.name}"
    if pin_of(consumer.name) not in bound:
        yield from (f"{what} of service {consumer.name}" for what in consumer.other_data)


def _count_by_host(volumes: Collection[str], bindings: Mapping[str, Binding]) -> Counter[str]:
    return Counter(bindings[name].host for name in volumes if name in bindings)


def choose_hosts(
    group: Group,
    bindings: Mapping[str, Binding],
    hosts: Collection[Host],
    *,
    leaving: str = "",
    related: Collection[str] = (),
) -> list[Host]:
    """Return the hosts that can have a group now or later in this update, the best one first.

    :param leaving: host that must not have it.
    :param related: volumes whose host is preferred.
    """
    own, beside = _count_by_host(group.volumes, bindings), _count_by_host(related, bindings)
    pinned = {bindings[name].host for name in group.volumes if name in bindings and is_pin(name)}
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
            host.name not in pinned,
            -own[host.name],
            -beside[host.name],
            host.facts.get("node.role") == "manager",
            load[host.name],
            host.name,
        ),
    )


def find_related(stacks: Mapping[str, Mapping[str, Any]]) -> dict[str, frozenset[str]]:
    """Return for each volume the volumes of its Docker stack. The members of a replicated database are left out.

    They are best kept on one host, because their application stops when it loses any of them.

    :param stacks: results of `docker stack config` by stack.
    """
    related: dict[str, frozenset[str]] = {}
    for stack, normal in stacks.items():
        written = {volume for consumer in consumers_in(stack, normal) for volume in consumer.written}
        together = frozenset(written - _replicated(stack, normal))
        related |= {volume: together | related.get(volume, frozenset()) for volume in together}
    return related


def _replicated(stack: str, normal: Mapping[str, Any]) -> set[str]:
    """Return the volumes that several services with the same image mount at the same path, each service its own."""
    by_use: dict[tuple[str, str], set[str]] = {}
    for service in (normal.get("services") or {}).values():
        for mount in mounts_in(stack, normal, service):
            if mount.kind == "volume" and not mount.read_only:
                by_use.setdefault((service.get("image", ""), mount.target), set()).add(mount.source)
    return {volume for volumes in by_use.values() if len(volumes) > 1 for volume in volumes}
