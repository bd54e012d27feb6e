"""Hardware of a machine, read by a script that needs no installed system. Needs the standard library only."""

from __future__ import annotations

from collections.abc import Collection, Iterable
from dataclasses import dataclass
from fnmatch import fnmatchcase
from importlib.resources import files

from metalswarm.settings.sections.requirements import DiskKind, DiskSpec, NicSpec, spell_size, spell_speed
from metalswarm.settings.values.identifiers import own_serial

__all__ = ["MEASURED", "SCRIPT", "Disk", "Nic", "fitting", "is_nic", "known_serial", "parse_disks", "parse_nics"]

MEASURED = 0.02
"""Relative difference between a labelled size and a measured one."""

_FILE = files(__package__).joinpath("hardware.sh").read_text(encoding="utf-8")
SCRIPT = _FILE[_FILE.index("\nsay()") :]
"""The script without its header. Boot hosts rebuild their RAM system when this text changes."""

# Unit of disk sizes in /sys, independent of the disk's own sectors.
_SECTOR = 512

# Begin of ids that are only numbers.
_NUMBERS = ("nvme-eui.", "nvme-nvme.", "nvme-uuid.", "scsi-0", "scsi-3", "wwn-")


@dataclass(frozen=True)
class Disk:
    """One built-in disk. Excludes removable media, arrays and mapped devices.

    :ivar name: name in this boot ("sda"); it may change at the next one.
    :ivar size: bytes.
    :ivar ids: names in /dev/disk/by-id, sorted.
    """

    name: str
    size: int
    kind: DiskKind
    model: str = ""
    ids: tuple[str, ...] = ()

    def __str__(self) -> str:
        return " ".join(part for part in (self.kind.value, spell_size(self.size), self.model) if part)

    @property
    def id(self) -> str:
        """The id to write into the settings: one with model and serial number if there is one. Empty without ids."""
        return min(self.ids, key=lambda name: (name.startswith(_NUMBERS), name), default="")

    def describe(self) -> str:
        """Return the disk with its name and id, so that it can be told from others of its kind."""
        return f"{self.name} {self}" + (f" (id {self.id})" if self.id else "")


def parse_disks(lines: Iterable[str], links: Iterable[str]) -> tuple[Disk, ...]:
    """Parse the disks.

    :param lines: name, sectors, rotational flag and model of each disk.
    :param links: current name and by-id name of each link.
    """
    ids: dict[str, list[str]] = {}
    for link in links:
        name, _, known = link.partition(" ")
        ids.setdefault(name, []).append(known)
    found = []
    for line in lines:
        name, sectors, turns, model = (part.strip() for part in line.split("|", 3))
        if not sectors.isdigit() or sectors == "0":
            continue
        kind = DiskKind.NVME if name.startswith("nvme") else DiskKind.HDD if turns == "1" else DiskKind.SSD
        found.append(Disk(name, int(sectors) * _SECTOR, kind, model, tuple(sorted(ids.get(name, ())))))
    return tuple(sorted(found, key=lambda disk: disk.name))


def fitting(spec: DiskSpec, disks: Iterable[Disk]) -> list[Disk]:
    """Return the disks of the wanted kind."""
    return [disk for disk in disks if _fits(spec, disk)]


def _fits(spec: DiskSpec, disk: Disk) -> bool:
    return all(
        (
            spec.kind is None or disk.kind is spec.kind,
            spec.size is None or spec.size.fits(disk.size, within=MEASURED),
            not spec.model or fnmatchcase(disk.model.lower(), spec.model.lower()),
            not spec.id or any(fnmatchcase(name, spec.id) for name in disk.ids),
        )
    )


@dataclass(frozen=True)
class Nic:
    """One network card. In a container, an interface that has an address.

    :ivar mac: the card's own address in lower case, even if it is part of a bond.
    :ivar speed: speed of its link in Mb/s; None without a link or if unknown.
    """

    name: str
    mac: str
    speed: int | None = None

    def __str__(self) -> str:
        return f"{self.name} {spell_speed(self.speed) if self.speed else 'without link'}"


def parse_nics(lines: Iterable[str], carrying: Collection[str] = ()) -> tuple[Nic, ...]:
    """Parse the network cards. Without any, as in a container, use the interfaces that have an address."""
    parts = [tuple(part.strip() for part in line.split("|", 3)) for line in lines]
    cards = [part for part in parts if part[1] == "card"]
    cards = cards or [part for part in parts if part[1] == "virtual" and part[0] in carrying]
    return tuple(
        Nic(name, mac.lower(), int(speed) if speed.isdigit() and speed != "0" else None)
        for name, _, speed, mac in sorted(cards)
    )


def is_nic(spec: NicSpec, nic: Nic) -> bool:
    """Return True if a card is of the wanted kind."""
    return all(
        (
            not spec.name or fnmatchcase(nic.name, spec.name),
            not spec.mac or nic.mac == spec.mac,
            spec.speed is None or (nic.speed is not None and spec.speed.fits(nic.speed)),
        )
    )


def known_serial(serial: str) -> str | None:
    """Return a serial number, or None for a manufacturer's placeholder."""
    return own_serial(serial) or None
