"""Hardware and system requirements of a pool."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from enum import StrEnum

from metalswarm.settings.values.identifiers import same_uuid

__all__ = ["Amount", "DiskKind", "DiskSpec", "Expectations", "NicSpec", "same_uuid", "spell_size", "spell_speed"]


class DiskKind(StrEnum):
    HDD = "hdd"
    SSD = "ssd"
    NVME = "nvme"


@dataclass(frozen=True)
class Amount:
    """A minimum, a maximum, or an exact number."""

    at_least: int | None = None
    at_most: int | None = None
    exactly: int | None = None

    def fits(self, found: int, *, within: float = 0.0) -> bool:
        """Return True if `found` meets the requirement.

        :param within: tolerance for an exact amount (0.02 for 2 %).
        """
        if self.exactly is not None:
            return abs(found - self.exactly) <= self.exactly * within
        return (self.at_least is None or found >= self.at_least) and (self.at_most is None or found <= self.at_most)

    def spell(self, unit: Callable[[int], str] = str) -> str:
        """Return the amount as text, as in "exactly 16" or "at least 8 and at most 32"."""
        if self.exactly is not None:
            return f"exactly {unit(self.exactly)}"
        sides = (("at least", self.at_least), ("at most", self.at_most))
        return " and ".join(f"{word} {unit(value)}" for word, value in sides if value is not None)


@dataclass(frozen=True)
class DiskSpec:
    """Required disks of one kind.

    :ivar size: bytes of each disk; exact sizes have a tolerance of 2 %.
    :ivar model: glob.
    :ivar id: glob over names in /dev/disk/by-id ("wwn-0x5000c500*").
    """

    count: Amount = Amount(at_least=1)
    kind: DiskKind | None = None
    size: Amount | None = None
    model: str = ""
    id: str = ""

    def __str__(self) -> str:
        parts = [
            self.kind.value if self.kind else "disk",
            f"of {self.size.spell(spell_size)}" if self.size else "",
            f"model {self.model}" if self.model else "",
            f"id {self.id}" if self.id else "",
        ]
        return " ".join(part for part in parts if part)


@dataclass(frozen=True)
class NicSpec:
    """Required network cards of one kind.

    :ivar speed: link speed in Mb/s.
    :ivar name: glob over interface names.
    :ivar mac: lower case.
    """

    count: Amount = Amount(at_least=1)
    speed: Amount | None = None
    name: str = ""
    mac: str = ""

    def __str__(self) -> str:
        parts = [
            self.name or "network card",
            f"with link speed {self.speed.spell(spell_speed)}" if self.speed else "",
            f"MAC {self.mac}" if self.mac else "",
        ]
        return " ".join(part for part in parts if part)


@dataclass(frozen=True)
class Expectations:
    """All requirements; unset ones are not checked.

    :ivar memory: bytes of installed memory; exact sizes have a tolerance of 2 %.
    :ivar kernel: globs over `uname -r`, one of which must match; empty allows any.
    :ivar time_sync: a time service must synchronise the clock.
    :ivar free_space: bytes, on each file system with data of Docker, Consul or Metalswarm.
    :ivar free_inodes: minimum on the same file systems.
    """

    cpus: Amount | None = None
    memory: Amount | None = None
    kernel: tuple[str, ...] = ()
    time_sync: bool = False
    disks: tuple[DiskSpec, ...] = ()
    nics: tuple[NicSpec, ...] = ()
    free_space: int = 2**30
    free_inodes: int = 10_000


def spell_size(size: int) -> str:
    """Return a size in the usual unit: GiB for memory, GB or TB for disks."""
    for unit, name in ((2**40, "TiB"), (2**30, "GiB"), (2**20, "MiB")):
        if size >= unit and size % unit == 0:
            return f"{size // unit} {name}"
    for unit, name in ((10**12, "TB"), (10**9, "GB"), (10**6, "MB")):
        if size >= unit:
            return f"{size / unit:.4g} {name}"
    return f"{size} bytes"


def spell_speed(speed: int) -> str:
    """Return a link speed as text."""
    return f"{speed / 1000:g} Gb/s" if speed >= 1000 else f"{speed} Mb/s"
