"""Resolved settings for the disks and the network of a server. Needs the standard library only."""

from __future__ import annotations

from dataclasses import dataclass, replace
from enum import StrEnum

from metalswarm.settings.requirements import DiskSpec, NicSpec

__all__ = ["BOND", "Bond", "LinkSpec", "NetworkSpec", "StorageSpec", "VlanSpec", "addresses_of"]

BOND = "bond0"
"""Name of the bond that has the inventory's address."""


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
    gateway: str = ""


@dataclass(frozen=True)
class LinkSpec:
    """A further card or bond of one host.

    :ivar name: also that of the bond's interface. A single card keeps the name that the system gives it.
    :ivar nics: with an exact count.
    :ivar address: with its prefix length, untagged; empty if the link only carries VLANs.
    """

    name: str
    nics: NicSpec
    mtu: int
    bond: Bond | None = None
    address: str = ""
    gateway: str = ""
    vlans: tuple[VlanSpec, ...] = ()

    def __str__(self) -> str:
        return f"{self.name}: {_describe_link(self)}"


@dataclass(frozen=True)
class NetworkSpec:
    """Network configuration of one host.

    :ivar address: the inventory's address with its prefix length, untagged; empty for DHCP.
    :ivar gateway: in the network of that address. It has the default route unless a VLAN or link has a gateway.
    :ivar nics: with an exact count; None for the card that booted.
    :ivar links: in the order in which they choose their cards.
    :ivar routes: networks that stay behind `gateway` if the default route is elsewhere.
    """

    mtu: int
    address: str = ""
    gateway: str = ""
    dns: tuple[str, ...] = ()
    nics: NicSpec | None = None
    bond: Bond | None = None
    vlans: tuple[VlanSpec, ...] = ()
    links: tuple[LinkSpec, ...] = ()
    routes: tuple[str, ...] = ()

    def __str__(self) -> str:
        """Describe what the hosts of a pool have in common."""
        return "; ".join([_describe_link(self), *map(str, self.links)])

    @property
    def further(self) -> tuple[LinkSpec | VlanSpec, ...]:
        """The VLANs and links in which the host has an address, beside that of the inventory."""
        tagged = (vlan for link in self.links for vlan in link.vlans)
        return (*self.vlans, *(link for link in self.links if link.address), *tagged)

    @property
    def default_gateway(self) -> str:
        return next((each.gateway for each in self.further if each.gateway), self.gateway)

    def changes(self, old: NetworkSpec | None) -> list[str]:
        """Describe the gateway, DNS servers, routes and addresses that differ.

        :param old: None if it is not known. Then the values that the hosts of a pool have in common are named.
        """
        new = self._values()
        if old is None:
            return [f"{what} {value}" for what, value in new.items() if value]
        was = old._values() | {f"address in {each.name}": each.address for each in old.further}
        new |= {f"address in {each.name}": each.address for each in self.further}
        changed = [what for what in new if what in was and was[what] != new[what]]
        return [f"{what} {was[what] or 'none'} to {new[what] or 'none'}" for what in changed]

    def _values(self) -> dict[str, str]:
        routes = f"{' and '.join(self.routes)} via {self.gateway}" if self.routes else ""
        return {"gateway": self.default_gateway, "DNS servers": " and ".join(self.dns), "routes": routes}


def _describe_link(link: NetworkSpec | LinkSpec) -> str:
    count = link.nics.count.exactly if link.nics else 1
    parts = [f"{link.bond} bond of {count} cards" if link.bond else "one card", f"MTU {link.mtu}"]
    if isinstance(link, LinkSpec) and link.gateway:
        parts.append(f"default route via {link.gateway}")
    for vlan in link.vlans:
        route = f" with the default route via {vlan.gateway}" if vlan.gateway else ""
        parts.append(f"VLAN {vlan.id} as {vlan.name}{route}")
    return ", ".join(parts)


def addresses_of(address: str, network: NetworkSpec | None) -> frozenset[str]:
    """Return a host's inventory address, and those of its VLANs and links."""
    return frozenset((address, *(each.address.partition("/")[0] for each in (network.further if network else ()))))
