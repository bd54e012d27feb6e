"""Resolved settings for the disks and the network of a server. Needs the standard library only."""

from __future__ import annotations

from dataclasses import dataclass, replace
from enum import StrEnum

from metalswarm.settings.sections.requirements import DiskSpec, NicSpec

__all__ = [
    "BOND",
    "TAGGED",
    "Bond",
    "Ipv6Spec",
    "LinkSpec",
    "NetworkSpec",
    "Route",
    "StorageSpec",
    "VlanSpec",
    "addresses_of",
]

BOND = "bond0"
"""Name of the bond that has the inventory's address."""
TAGGED = "lan"
"""Name of the VLAN that has the inventory's address."""


@dataclass(frozen=True)
class StorageSpec:
    """Disks of an installation. Each count is exact, and two disks are a mirror.

    :ivar docker: None keeps Docker's data on the system's disks.
    """

    system: DiskSpec
    docker: DiskSpec | None = None

    @property
    def has_mirror(self) -> bool:
        return any(disks and disks.count.exactly == 2 for disks in (self.system, self.docker))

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
class Route:
    to: str
    via: str

    def __str__(self) -> str:
        return f"{self.to} via {self.via}"


@dataclass(frozen=True)
class Ipv6Spec:
    """The IPv6 address of an interface with its prefix length, and its default gateway."""

    address: str
    gateway: str = ""

    def __str__(self) -> str:
        return f"{self.address} via {self.gateway}" if self.gateway else self.address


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
    static_routes: tuple[Route, ...] = ()
    ipv6: Ipv6Spec | None = None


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
    static_routes: tuple[Route, ...] = ()
    ipv6: Ipv6Spec | None = None

    def __str__(self) -> str:
        return f"{self.name}: {_describe_link(self)}"


@dataclass(frozen=True)
class NetworkSpec:
    """Network configuration of one host.

    :ivar address: the inventory's address with its prefix length; empty for DHCP.
    :ivar gateway: on the interface of that address. It has the default route unless a VLAN or link has a gateway.
    :ivar nics: with an exact count; None for the card that booted.
    :ivar links: in the order in which they choose their cards.
    :ivar routes: networks that stay behind `gateway` if the default route is elsewhere.
    :ivar vlan: id of the VLAN with the inventory's address; 0 if it is untagged.
    :ivar prefix: prefix length of `address` if the pool sets it; otherwise 0.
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
    vlan: int = 0
    prefix: int = 0
    static_routes: tuple[Route, ...] = ()
    ipv6: Ipv6Spec | None = None

    def __str__(self) -> str:
        """Describe what the hosts of a pool have in common."""
        return "; ".join([_describe_link(self), *map(str, self.links)])

    @property
    def further(self) -> tuple[LinkSpec | VlanSpec, ...]:
        """The VLANs and links in which the host has an address, beside that of the inventory."""
        tagged = (vlan for link in self.links for vlan in link.vlans)
        return (*self.vlans, *(link for link in self.links if link.address), *tagged)

    @property
    def all_static_routes(self) -> tuple[Route, ...]:
        return (*self.static_routes, *(route for part in self.further for route in part.static_routes))

    @property
    def has_ipv6(self) -> bool:
        return bool(self.ipv6) or any(part.ipv6 for part in self.further)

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
        was = old._values() | old._interface_values()
        new |= self._interface_values()
        changed = [what for what in new if what in was and was[what] != new[what]]
        return [f"{what} {was[what] or 'none'} to {new[what] or 'none'}" for what in changed]

    def _interface_values(self) -> dict[str, str]:
        values = {"VLAN of the inventory's address": str(self.vlan or ""), "IPv6 address": str(self.ipv6 or "")}
        values["prefix length"] = str(self.prefix or "default")
        for part in self.further:
            values[f"address in {part.name}"] = part.address
            values[f"IPv6 address in {part.name}"] = str(part.ipv6 or "")
        return values

    def _values(self) -> dict[str, str]:
        routes = f"{' and '.join(self.routes)} via {self.gateway}" if self.routes else ""
        return {
            "gateway": self.default_gateway,
            "DNS servers": " and ".join(self.dns),
            "routes": routes,
            "static routes": " and ".join(map(str, self.all_static_routes)),
        }


def _describe_link(link: NetworkSpec | LinkSpec) -> str:
    count = link.nics.count.exactly if link.nics else 1
    parts = [f"{link.bond} bond of {count} cards" if link.bond else "one card", f"MTU {link.mtu}"]
    if isinstance(link, LinkSpec) and link.gateway:
        parts.append(f"default route via {link.gateway}")
    if isinstance(link, NetworkSpec) and link.vlan:
        parts.append(f"the inventory's address in VLAN {link.vlan}")
    if link.ipv6:
        parts.append("IPv6")
    for vlan in link.vlans:
        route = f" with the default route via {vlan.gateway}" if vlan.gateway else ""
        parts.append(f"VLAN {vlan.id} as {vlan.name}{' (also IPv6)' if vlan.ipv6 else ''}{route}")
    return ", ".join(parts)


def addresses_of(address: str, network: NetworkSpec | None) -> frozenset[str]:
    """Return a host's inventory address, and those of its VLANs and links."""
    return frozenset((address, *(each.address.partition("/")[0] for each in (network.further if network else ()))))
