"""Detection of replaced hardware under an existing host name, from the settings and the BMCs."""

from collections.abc import Mapping
from typing import Any

from metalswarm.cluster.verdict import Refuse
from metalswarm.settings.spec import Purpose
from metalswarm.settings.values.identifiers import same_serial, same_uuid


def differences(old: Mapping[str, Any], new: Mapping[str, Any]) -> tuple[str, ...]:
    """List contradictions between a host's old and new identity in the inventory. Empty if there are none.

    A missing value contradicts nothing. If serial number or UUID stay the same, new MACs only mean a new network card.

    :param old: serial, uuid (texts, empty if missing) and macs (a list) of the last run.
    :param new: the current values.
    """
    found, agreed = [], False
    for what, compare in (("serial", same_serial), ("uuid", same_uuid)):
        same = compare(old.get(what), new.get(what))
        agreed = agreed or bool(same)
        if same is False:
            found.append(f"{what} {old[what]} became {new[what]}")
    was_macs, will_macs = set(old.get("macs") or ()), set(new.get("macs") or ())
    if not agreed and not found and was_macs and will_macs and not was_macs & will_macs:
        found.append(f"MACs {', '.join(sorted(was_macs))} became {', '.join(sorted(will_macs))}")
    return tuple(found)


def accept_metal(host: str, assignment: str) -> str:
    """Return the advice for a host that keeps its system on other hardware.

    :param assignment: its cluster or purpose.
    """
    if assignment and assignment not in list(Purpose):
        return f"set `clusters.{assignment}.override: [identity]` in the stack file"
    return f"remove {host} from its pool, run `pulumi up`, and add it again"


def refuse_other_metal(olds: Mapping[str, Any], news: Mapping[str, Any]) -> Refuse | None:
    """Refuse another server under an old name, unless a higher generation asks for a new installation.

    :param olds: outputs of the host's `BootDevice`.
    :param news: its current inputs.
    """
    changed = differences(olds, news)
    if not changed or int(news["generation"]) > int(olds["installed"]):
        return None
    return Refuse(
        f"{news['host']}: the inventory describes another server under this name ({'; '.join(changed)})",
        f"correct the serial number, UUID or MACs of `hosts.{news['host']}` in the inventory. If the old values were "
        "wrong, "
        f"{accept_metal(str(news['host']), str(news.get('assignment', '')))}. If the server was replaced, set "
        f"`hosts.{news['host']}.generation: {int(olds['installed']) + 1}` in the stack file, which installs the new "
        "server "
        "and erases its disks",
    )


def is_replaced(olds: Mapping[str, Any], news: Mapping[str, Any]) -> bool:
    """Return True if a new installation is due together with a change of identity or BMC.

    The parameters are those of :func:`refuse_other_metal`.
    """
    if int(news["generation"]) <= int(olds["installed"]):
        return False
    was, will = olds.get("bmc") or {}, news.get("bmc") or {}
    # If the protocol changed too, another port belongs to the same BMC.
    keys = ("address",) if was.get("protocol") != will.get("protocol") else ("address", "port")
    moved = bool(was) and any(was.get(key) != will.get(key) for key in keys)
    moved = moved or bool(was.get("system") and will.get("system") and was["system"] != will["system"])
    return moved or bool(differences(olds, news))


def same_guid(one: str, other: str) -> bool | None:
    """Compare the GUIDs of two BMCs. None if one identifies no machine.

    GUIDs of different protocols cannot be compared; Redfish's begin with a prefix.
    """
    (kind, _, first), (other_kind, _, second) = one.rpartition(":"), other.rpartition(":")
    if kind != other_kind:
        return None
    return same_serial(first, second) if kind == "serial" else same_uuid(first, second)


def other_bmc(known: str, seen: str, *, address: str) -> Refuse | None:
    """Refuse a BMC that belongs to another machine than in the last run. A BMC without a GUID is accepted.

    :param known: GUID from the last run; empty if unknown.
    :param seen: current GUID; empty if unknown.
    """
    if same_guid(known, seen) is not False:
        return None
    return Refuse(
        f"the BMC at {address} belongs to another machine than before (GUID {seen}, was {known})",
        "correct `bmc` in the inventory",
    )
