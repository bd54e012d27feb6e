"""Resolved settings for the disks and the network of a server. Needs the standard library only."""

from __future__ import annotations

from dataclasses import dataclass, replace
from enum import StrEnum

from metalswarm.settings.requirements import DiskSpec, NicSpec

__all__ = ["BOND", "Bond", "NetworkSpec", "StorageSpec", "VlanSpec"]

BOND = "bond0"
"""Name of the bond on each host."""


@dataclass(frozen=True)
class StorageSpec:
    """Disks of an installation. Each count is exact, and two disks are a mirror.

    :ivar docker: None keeps Docker's data on the system's disks.
    """

    system: DiskSpec
    docker: DiskSpec | None = None

    def __str__(self) -> str:
        system = _describe(self.system)
        return f"{system}, with Docker's data on {_describe(self.docker)}" if self.docker else system


def _describe(disks: DiskSpec) -> str:
    kind = f"{disks.kind.value} disk" if disks.kind else "disk"
    more = str(replace(disks, kind=None)).removeprefix("disk")
    return f"a mirror of 2 {kind}s{more}" if disks.count.exactly == 2 else f"1 {kind}{more}"


class Bond(StrEnum):
    LACP = "lacp"
    ACTIVE_BACKUP = "active-backup"


@dataclass(frozen=True)
class VlanSpec:
    """A tagged network of one host.

    :ivar name: of its interface.
    :ivar address: with its prefix length.
    """

    name: str
    id: int
    address: str
    mtu: int


@dataclass(frozen=True)
class NetworkSpec:
    """Network configuration of one host.

    :ivar address: the inventory's address with its prefix length, untagged; empty for DHCP.
    :ivar nics: with an exact count; None for the card that booted.
    """

    mtu: int
    address: str = ""
    gateway: str = ""
    dns: tuple[str, ...] = ()
    nics: NicSpec | None = None
    bond: Bond | None = None
    vlans: tuple[VlanSpec, ...] = ()

    def __str__(self) -> str:
        """Describe what the hosts of a pool have in common."""
        count = self.nics.count.exactly if self.nics else 1
        parts = [f"{self.bond} bond of {count} cards" if self.bond else "one card", f"MTU {self.mtu}"]
        return ", ".join([*parts, *(f"VLAN {vlan.id} as {vlan.name}" for vlan in self.vlans)])
