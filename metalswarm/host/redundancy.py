"""Software RAID arrays and bonds of a host, and which of them have lost a member. No I/O."""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass

from metalswarm.advice import on_host


@dataclass(frozen=True)
class Array:
    """An md array.

    :ivar rebuilding: a missing member is being replaced.
    :ivar ours: Metalswarm has installed the host with `storage`.
    :ivar mount: empty if it is not mounted.
    """

    name: str
    disks: int
    missing: int
    rebuilding: bool
    ours: bool
    mount: str


@dataclass(frozen=True)
class BondState:
    """A bond.

    :ivar down: members without a link.
    :ivar apart: members with a link that the switch does not put into the LACP group.
    """

    name: str
    down: tuple[str, ...]
    apart: tuple[str, ...]


def parse_arrays(lines: Iterable[str]) -> tuple[Array, ...]:
    rows = (line.split("|", 5) for line in lines)
    return tuple(
        Array(name, int(disks or 0), int(missing or 0), action == "recover", ours == "yes", mount)
        for name, disks, missing, action, ours, mount in rows
    )


def parse_bonds(lines: Iterable[str]) -> tuple[BondState, ...]:
    rows = [line.split("|") for line in lines]
    return tuple(
        BondState(
            name,
            tuple(card for bond, card, state in rows if bond == name and state not in ("up", "apart")),
            tuple(card for bond, card, state in rows if bond == name and state == "apart"),
        )
        for name in dict.fromkeys(row[0] for row in rows)
    )


def find_degraded(host: str, arrays: Iterable[Array], bonds: Iterable[BondState]) -> Iterator[tuple[str, str]]:
    """Yield each lost member as a description and a next step."""
    for array in (array for array in arrays if array.missing):
        name = f"array {array.name}" + (f" ({array.mount})" if array.mount else "")
        seen = f"{name} has {array.disks - array.missing} of {array.disks} disks"
        if array.rebuilding:
            yield f"{seen}, and is being rebuilt", f"wait for it with {on_host(host, 'mdadm --wait /dev/md?* || true')}"
        elif array.ours:
            rebuild = on_host(host, "metalswarm-disks rebuild")
            yield seen, f"replace the failed disk by an empty one, and run {rebuild}, which copies the mirror onto it"
        else:
            detail = on_host(host, f"mdadm --detail /dev/{array.name}")
            yield seen, f"replace the failed disk, and add the new one with mdadm. {detail} shows the members"
    for bond in bonds:
        if cards := ", ".join(bond.down):
            yield f"{bond.name} has no link on {cards}", f"look at the cable and the switch port of {cards} in {host}"
        if cards := ", ".join(bond.apart):
            yield (
                f"{bond.name} does not use {cards}, which is not in its LACP group",
                f"look at the switch: all ports of {host} must be in one LACP group",
            )
