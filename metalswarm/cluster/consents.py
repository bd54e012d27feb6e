"""A consent to a loss works once: the first update that succeeds with it uses it up. No I/O.

Each consent has a name, like `abandon/n4/shop_data`, and a number, which is 1 until `limits.renew` raises it. The state
has the number that is used up. The rest of Metalswarm sees the settings without such consents.
"""

import re
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import replace

from metalswarm.settings.sections.fencing import Fence
from metalswarm.settings.sections.limits import Limits
from metalswarm.settings.spec import Fleet, HostFacts, PowerState

Used = Mapping[str, int]
"""By the name of a consent, the highest number that is used up; 0 if it is known and still unused."""

_LIMITS = ("abandon", "dissolve", "drop_backups", "fall_back", "restore")
# These waivers describe how a cluster is built, and each update checks them again.
_LASTING_RULES = ("networks", "voters")
_INHERITED = "defaults/blank/"

# An edit as all advice writes it.
_EDIT = re.compile(r"set `[^`]+`(?: and `[^`]+`)* in the (?:stack file|inventory)")
_SETTING = re.compile(r"`([\w.-]+): \[?([^`\]]*)\]?`")


def all_given(fleet: Fleet) -> dict[str, int]:
    """Return the number of each consent in the settings, by its name."""
    numbers = fleet.limits.renewed
    return {name: numbers.get(name, 1) for name in _names(fleet)}


def _names(fleet: Fleet) -> Iterator[str]:
    for key in _LIMITS:
        yield from (f"{key}/{entry}" for entry in getattr(fleet.limits, key))
    for cluster in fleet.clusters.values():
        yield from (f"override/{cluster.id}/{rule}" for rule in cluster.override if rule not in _LASTING_RULES)
    for host in (*fleet.hosts.values(), *fleet.unmanaged.values()):
        if host.blank:
            yield _blank(fleet, host.name)
        if host.fence is Fence.CONFIRMED:
            yield f"fence/{host.name}"


def _blank(fleet: Fleet, host: str) -> str:
    return f"{_INHERITED}{host}" if host in fleet.blank_by_default else f"blank/{host}"


def carried_over(fleet: Fleet, used: Used) -> dict[str, int]:
    """Return what is used up of the consents that the settings still have. One that was removed is forgotten.

    Once `defaults.blank` was used, it covers no host that is added to the inventory later.
    """
    for_new_hosts = int(any(number for name, number in used.items() if name.startswith(_INHERITED)))
    return {name: used.get(name, for_new_hosts if name.startswith(_INHERITED) else 0) for name in _names(fleet)}


def after_success(fleet: Fleet, used: Used) -> dict[str, int]:
    """Return what is used up when an update has succeeded. `blank` waits until an update starts its host."""
    started = {name for name, host in fleet.hosts.items() if host.power is PowerState.ON and not host.hold}
    waiting = {_blank(fleet, name) for name in {*fleet.hosts, *fleet.unmanaged} - started}
    given = all_given(fleet)
    return {
        name: number if name in waiting else max(number, given[name])
        for name, number in carried_over(fleet, used).items()
    }


def _used_up(fleet: Fleet, used: Used) -> set[str]:
    given = all_given(fleet)
    return {name for name, number in carried_over(fleet, used).items() if number >= given[name]}


def without_used(fleet: Fleet, used: Used) -> Fleet:
    """Return the settings as if the user had removed each consent that is used up."""
    spent = _used_up(fleet, used)

    def left(kind: str, entries: tuple[str, ...]) -> tuple[str, ...]:
        return tuple(entry for entry in entries if f"{kind}/{entry}" not in spent)

    def without_own[T: HostFacts](host: T) -> T:
        host = replace(host, blank=False) if _blank(fleet, host.name) in spent else host
        return replace(host, fence=None) if host.fence is Fence.CONFIRMED and f"fence/{host.name}" in spent else host

    clusters = fleet.clusters.items()
    return replace(
        fleet,
        limits=replace(fleet.limits, **{key: left(key, getattr(fleet.limits, key)) for key in _LIMITS}),  # type: ignore[arg-type]
        clusters={id_: replace(one, override=left(f"override/{one.id}", one.override)) for id_, one in clusters},
        hosts={name: without_own(host) for name, host in fleet.hosts.items()},
        unmanaged={name: without_own(host) for name, host in fleet.unmanaged.items()},
        blank_by_default=(),
    )


def describe_consents(limits: Limits, used: Used) -> str:
    """Return a line about the consents in `limits`; empty without any."""
    notes = []
    for key in _LIMITS:
        entries = getattr(limits, key)
        waiting = [one for one in entries if limits.renewed.get(f"{key}/{one}", 1) > used.get(f"{key}/{one}", 0)]
        if spent := [entry for entry in entries if entry not in waiting]:
            notes.append(f"`limits.{key}`: an earlier update has used up {', '.join(spent)}, which you can remove")
        if waiting:
            notes.append(f"`limits.{key}`: the next update may use {', '.join(waiting)}")
    return "; ".join(notes)


def renewals(fleet: Fleet, used: Used, names: Iterable[str]) -> list[str]:
    """Return the value of `limits.renew` that makes these consents valid; empty if none of them is used up."""
    numbers, given = fleet.limits.renewed, all_given(fleet)
    again = {name: used[name] + 1 for name in names if used.get(name, 0) >= numbers.get(name, 1)}
    kept = {name: number for name, number in numbers.items() if name in given}
    return [f"{name}@{number}" for name, number in (kept | again).items()] if again else []


def with_renewal(text: str, fleet: Fleet, used: Used) -> str:
    """Complete each edit in a message that asks for a consent which is used up.

    :param fleet: the settings as the user has written them.
    """
    if not used or "`limits.renew: " in text:
        return text
    inherited = {name.removeprefix(_INHERITED) for name in _used_up(fleet, used) if name.startswith(_INHERITED)}

    def complete(edit: re.Match[str]) -> str:
        asked = [name for path, values in _SETTING.findall(edit[0]) for name in _asked_for(fleet, path, values)]
        if entries := renewals(fleet, used, asked):
            renewal = f"set `limits.renew: [{', '.join(entries)}]` in the stack file"
            return f"{edit[0]} and, because an earlier update has used up that consent, {renewal}"
        if any(f"blank/{host}" in asked for host in inherited):
            return f"{edit[0]} (an earlier update has used up `defaults.blank`)"
        return edit[0]

    return _EDIT.sub(complete, text)


def _asked_for(fleet: Fleet, path: str, values: str) -> list[str]:
    """Return the names of the consents that an edit gives."""
    match path.split("."):
        case ["limits", key] if key in _LIMITS:
            return [f"{key}/{entry}" for entry in values.split(", ")]
        case ["clusters", cluster, "override"]:
            id_ = next((one.id for one in fleet.clusters.values() if one.name == cluster), cluster)
            return [f"override/{id_}/{rule}" for rule in values.split(", ")]
        case ["hosts", host, "blank" | "fence" as key] if values in ("true", Fence.CONFIRMED):
            return [f"{key}/{host}"]
    return []
