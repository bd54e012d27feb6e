"""Decision about the current copy of a volume, from the answers of the hosts. No I/O."""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import dataclass, replace

from metalswarm.compose.volumes import is_pin
from metalswarm.settings.limits import Limits
from metalswarm.volumes.census_spec import DATA, LOST, UNREACHABLE, Census, Copy, Kind
from metalswarm.volumes.doubts import Choice, Doubt, entries, give_up, is_abandoned, restore_by_hand
from metalswarm.volumes.spec import Binding

__all__ = ["Evidence", "Found", "fall_back_choices", "locate", "older_copies"]


@dataclass(frozen=True)
class Evidence:
    """Knowledge of the swarm and the settings about a volume.

    :ivar nodes: hosts that are in the swarm.
    :ivar running: hosts on which a service writes it now.
    :ivar history: hosts on which the swarm remembers a task of such a service.
    :ivar possible: hosts that may have it, although nothing points to them.
    :ivar shared: services that are not bound have volumes of this name on other hosts.
    :ivar rejoined: the host of its binding has another node now, so it may have been reinstalled.
    :ivar free: a service that mounts it has no constraint for it.
    :ivar homes: hosts to which it was bound when this workstation looked. A swarm from a backup may not know them.
    :ivar rivals: hosts on which this workstation has seen different copies.
    """

    volume: str
    binding: Binding | None = None
    nodes: Collection[str] = ()
    running: Collection[str] = ()
    history: Collection[str] = ()
    possible: Collection[str] = ()
    shared: bool = False
    rejoined: bool = False
    free: bool = False
    homes: Collection[str] = ()
    rivals: Collection[str] = ()


@dataclass(frozen=True)
class Found:
    """The host of a volume.

    :ivar copy: the current one, or an older one that replaces it. None if the host is silent or has none.
    :ivar given_up: hosts whose copy is set aside.
    :ivar lost: the current data is gone, and the settings give it up.
    """

    host: str
    copy: Copy | None = None
    given_up: tuple[str, ...] = ()
    lost: bool = False


def older_copies(census: Census, volume: str) -> list[Copy]:
    """Return the latest complete copy on each host that no container can mount."""
    if is_pin(volume):  # only `volume restore` can put its directories back
        return []
    found = [one for one in census.copies(volume, Kind.STALE, Kind.KEPT) if one.filled]
    # A move marks its copy when that is complete.
    found += [one for one in census.copies(volume, Kind.INCOMING) if one.filled and one.marker]
    found.sort(key=lambda one: (len(one.marker.lineage) if one.marker else 0, one.directory == "stale", one.directory))
    return sorted({one.host: one for one in found}.values(), key=lambda one: one.host)


def fall_back_choices(volume: str, older: Collection[Copy], abandoned: Collection[str]) -> list[Choice]:
    return [
        Choice(f"continue with the older copy on {one.host}", entries(abandoned, [volume]), (f"{one.host}/{volume}",))
        for one in older
    ]


def locate(known: Evidence, census: Census, limits: Limits) -> Found | Doubt | None:
    """Return the host with the current copy; None if the volume has never had data, or has no binding to keep."""
    name, binding = known.volume, known.binding
    claims = {one.host for one in census.copies(name, DATA) if one.filled} | {*known.running}
    claims |= census.silent.keys() & {*known.rivals} & {*known.nodes}
    if binding is None:
        claims |= {host for host in known.history if host not in census.stocks}
        claims |= census.silent.keys() & {*known.homes}
        if known.shared:
            claims = claims & {*known.running} or claims
        if owners := _interrupted(name, census, limits, claims):
            return _lost(name, census, owners, sorted(claims))
        return _choose(known, census, limits, claims) if claims else _unclaimed(known, census, limits)
    home, heirs = binding.host, _heirs(name, binding, census)
    intact = _is_intact(known, binding, census) and not (heirs and census.usable(name, home) is None)
    dismissed = {*binding.abandoned} - {*known.running} - heirs
    if known.shared:
        claims &= {*known.running, *(known.history if known.free else ())}
    if intact and not binding.is_moving:  # a swarm from a backup does not know that move
        claims |= _unmounted(known, census).keys()
    claims = (claims - dismissed - {home}) | heirs | ({home} if intact else set())
    if not (intact or heirs or is_abandoned(limits.abandon, home, [name])):
        return _lost(name, census, [home], sorted(claims))
    if home in census.silent and is_abandoned(limits.abandon, home, [name]):  # the consent may be for an earlier loss
        others = sorted(census.silent.keys() & {*known.homes} - dismissed - claims)
        if hosts := [host for host in others if not is_abandoned(limits.abandon, host, [name])]:
            return _silent(name, census, hosts)
    if len(claims) > 1 or (claims and known.free):  # it may have roamed to a host that is silent now
        claims |= {host for host in known.history if host in census.silent and host in known.nodes} - dismissed
    if claims:
        return _choose(known, census, limits, claims, dismissed)
    # It may have moved since the binding, and an installation erases all signs of that.
    silent = (host for host in sorted(census.silent) if host in known.nodes and host not in dismissed)
    if hosts := [host for host in silent if not is_abandoned(limits.abandon, host, [name])]:
        return _silent(name, census, hosts)
    return _fall_back(known, census, limits) or Found(home, given_up=tuple(sorted(dismissed)), lost=True)


def _interrupted(name: str, census: Census, limits: Limits, claims: Collection[str]) -> list[str]:
    """Return the hosts with the data of an interrupted move or restore, if the usable copies were never bound.

    A swarm from a backup does not know that operation, and starts the service empty on any host.
    """
    usable = [census.usable(name, host) for host in claims]
    if not usable or any(copy is None or copy.marker for copy in usable):
        return []
    if not any(copy.filled and copy.marker for copy in census.copies(name, Kind.INCOMING)):
        return []
    hosts = [copy.host for copy in older_copies(census, name) if copy.host not in claims]
    return [] if all(is_abandoned(limits.abandon, host, [name]) for host in hosts) else hosts


def _heirs(name: str, binding: Binding, census: Census) -> set[str]:
    """Return the hosts to which the data has moved since the binding, as in a swarm from an older backup."""
    others = [one for one in census.copies(name, DATA) if one.host != binding.host]
    if binding.copy:
        return {one.host for one in others if one.comes_from(binding.copy)}
    own = census.usable(name, binding.host)
    moved = any(one.host == binding.host for one in census.copies(name, Kind.STALE)) and not (own and own.filled)
    absent = own is None and binding.host in census.stocks and not census.is_remote(name, [binding.host])
    later = (one for one in others if moved or (absent and one.marker))
    return {one.host for one in later if one.filled and one.host not in binding.stale}


def _is_intact(known: Evidence, binding: Binding, census: Census) -> bool:
    """Return False if the host of a binding answers, and no longer has the data."""
    name, home = known.volume, binding.host
    if home not in census.stocks or census.is_remote(name, [home]):
        return True
    own = census.usable(name, home)
    if own and (own.filled or own.marker):
        return True
    # Release 0.3 left the creation of a volume to its first container, and wrote no marker.
    moved = any(one.host == home for one in census.copies(name, Kind.STALE))
    return not (binding.copy or moved or (own is None and (known.rejoined or home in known.history)))


def _choose(
    known: Evidence, census: Census, limits: Limits, claims: set[str], dismissed: Collection[str] = ()
) -> Found | Doubt | None:
    name, binding = known.volume, known.binding
    kept = {host for host in claims if not is_abandoned(limits.abandon, host, [name])}
    if len(claims) > 1 and len(kept) != 1:
        return _diverged(known, census, sorted(claims))
    (host,) = kept or claims
    if host not in known.nodes and not (binding and binding.host == host):
        if not (kept or binding):
            return None
        if census.silent.get(host, UNREACHABLE) != UNREACHABLE:  # no update joins a host that is on hold or lost
            return _silent(name, census, [host])
        why, cure = f"may be on {host}, which is not in the swarm", "run `pulumi up --refresh`, which joins it"
        return Doubt(why, cure, (host,), (give_up([host], [name]),))
    if binding is None and host not in census.stocks:
        return _silent(name, census, [host]) if kept else None
    if binding and binding.host != host and host in census.silent and kept:
        return _chosen_but_silent(known, census, host, sorted(claims))
    copy = census.usable(name, host) if binding and binding.host == host else _claimed(known, census, host)
    return Found(host, copy, tuple(sorted({*claims, *dismissed} - {host})), lost=bool(copy and copy.kind is not DATA))


def _claimed(known: Evidence, census: Census, host: str) -> Copy | None:
    own = census.usable(known.volume, host)
    return own if own and own.filled else _unmounted(known, census).get(host, own)


def _unmounted(known: Evidence, census: Census) -> dict[str, Copy]:
    """Return, by host, the copies that may be current although no container can mount them."""
    return _survivors(known, census) | census.stranded(known.volume)


def _survivors(known: Evidence, census: Census) -> dict[str, Copy]:
    """Return, by host, what moves have made of the bound copy, if that was deleted and its host has new data."""
    binding = known.binding
    own = census.usable(known.volume, binding.host) if binding else None
    if binding is None or own is None or own.marker:
        return {}
    return {copy.host: copy for copy in older_copies(census, known.volume) if copy.comes_from(binding.copy)}


def _unclaimed(known: Evidence, census: Census, limits: Limits) -> Found | Doubt | None:
    """Decide on a volume that has no binding, and no data on a host that answers."""
    name = known.volume
    kept = [host for host in sorted(known.possible) if not is_abandoned(limits.abandon, host, [name])]
    if silent := [host for host in kept if host not in census.stocks]:
        return _silent(name, census, silent)
    hosts = [one.host for one in older_copies(census, name)]
    if hosts and (older := _fall_back(known, census, limits)):
        return older
    if all(is_abandoned(limits.abandon, host, [name]) for host in hosts):
        return None
    return _lost(name, census, hosts, [])


def _fall_back(known: Evidence, census: Census, limits: Limits) -> Found | Doubt | None:
    older = (one for one in older_copies(census, known.volume) if one.host in known.nodes)
    copy = next((one for one in older if f"{one.host}/{one.volume}" in limits.fall_back), None)
    chosen = [one for one in limits.fall_back if one.partition("/")[2] == known.volume]
    if copy or not chosen:
        return Found(copy.host, copy, lost=True) if copy else None
    host = chosen[0].partition("/")[0]
    why = f"cannot continue with an older copy on {host}: that host has none, or does not answer"
    cure = f"correct that; or remove `{chosen[0]}` from `limits.fall_back` in the stack file"
    return Doubt(why, cure, (host,), (), missing=True)


def _silent(name: str, census: Census, hosts: Collection[str]) -> Doubt:
    why = f"may be on {', '.join(hosts)}, which does not answer"
    others = (one.host for one in census.copies(name, DATA) if one.filled)
    cure = "run `pulumi up --refresh`, which starts it"
    if out := [f"{host} is {how}" for host, how in census.silent.items() if host in hosts and how != UNREACHABLE]:
        cure = f"{', '.join(out)}: undo that for one update, so that it can be asked"
    return Doubt(why, cure, (*hosts, *others), (give_up(hosts, [name]),))


def _chosen_but_silent(known: Evidence, census: Census, host: str, claims: Collection[str]) -> Doubt:
    """Return the doubt about a copy that cannot get the binding until its host answers. That host must not leave."""
    doubt = _silent(known.volume, census, [host])
    others = [other for other in _eligible(known, census, claims) if other != host]
    return replace(doubt, choices=tuple(_keep_choices(known.volume, others, claims)) or doubt.choices)


def _eligible(known: Evidence, census: Census, hosts: Collection[str]) -> list[str]:
    """Leave out the lost hosts. That of the binding stays, because a backup or an older copy can replace its data."""
    home = known.binding and known.binding.host
    return [host for host in hosts if host == home or census.silent.get(host) != LOST]


def _keep_choices(name: str, hosts: Collection[str], gone: Collection[str] = ()) -> list[Choice]:
    return [
        Choice(f"continue with the copy on {host}", entries(sorted({*hosts, *gone} - {host}), [name])) for host in hosts
    ]


def _diverged(known: Evidence, census: Census, hosts: Collection[str]) -> Doubt:
    name = known.volume
    choices = _keep_choices(name, _eligible(known, census, hosts) or hosts, hosts)
    copies = tuple(_claimed(known, census, host) or Copy(host, name) for host in hosts)
    cure = "compare the copies, and decide which one is current. The others are set aside, not deleted"
    if silent := sorted({*census.silent} - {*hosts}):
        cure += f". {', '.join(silent)} could not be asked, and may have another copy"
    why = f"has different copies on {', '.join(hosts)}"
    return Doubt(why, cure, tuple(hosts), tuple(choices), copies)


def _lost(name: str, census: Census, hosts: Collection[str], rivals: Collection[str]) -> Doubt:
    """Return the doubt about data that is gone.

    :param hosts: those that had it last.
    :param rivals: hosts with a usable copy that did not come from it.
    """
    older = [] if rivals else older_copies(census, name)
    choices = _keep_choices(name, rivals, hosts) or [*fall_back_choices(name, older, hosts), give_up(hosts, [name])]
    copies = (*(census.usable(name, host) or Copy(host, name) for host in rivals), *older)
    cure = restore_by_hand(min(hosts))
    if silent := sorted(census.silent):
        cure = f"bring back {', '.join(silent)}, to which it may have moved; or {cure}"
    why = f"is no longer on {', '.join(hosts)}"
    return Doubt(why, cure, (*hosts, *rivals, *silent), tuple(choices), copies, missing=True)
