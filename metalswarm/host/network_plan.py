"""Network cards, their netplan document, and the tests of a change. No I/O; needs the standard library only."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from ipaddress import ip_address, ip_interface
from typing import Any

from metalswarm.host.hardware import Nic, is_nic
from metalswarm.settings.sections.layout import BOND, TAGGED, Bond, LinkSpec, NetworkSpec, VlanSpec
from metalswarm.settings.sections.requirements import NicSpec

__all__ = [
    "Target",
    "choose_cards",
    "configured_cards",
    "further_addresses",
    "ipv6_addresses",
    "is_same",
    "kept_cards",
    "link_cards",
    "network_document",
    "objection",
    "sections",
    "targets",
]

_MODES = {
    Bond.LACP: {"mode": "802.3ad", "lacp-rate": "fast", "transmit-hash-policy": "layer3+4"},
    Bond.ACTIVE_BACKUP: {"mode": "active-backup"},
}
# The id of a card of `links`, with the name of its link.
_OF_LINK = re.compile(r"lan-(.+)-\d+")
_ANYWHERE = "0.0.0.0/0"


def choose_cards(spec: NetworkSpec, cards: Sequence[Nic], first: str) -> list[str]:
    """Return the MACs of the cards to use: those with the inventory's address, then those of each link.

    :param first: MAC of the card that has the host's address. It must be one of them, and the bond gets its MAC.
    :raises ValueError: the cards do not match exactly.
    """
    present = ", ".join(f"{card} ({card.mac})" for card in cards)

    def choose(key: str, nics: NicSpec, taken: Sequence[str]) -> list[str]:
        remaining = [card for card in cards if card.mac not in taken]
        found = sorted(card.mac for card in remaining if is_nic(nics, card))
        if not nics.count.fits(len(found)):
            fit = f"{len(found)} {'remaining ' if taken else ''}cards fit `{key}`"
            raise ValueError(f"{fit}, and {nics.count.spell()} must. Present: {present}")
        return found

    found = choose("network.nics", spec.nics, ()) if spec.nics else [first]
    if first not in found:
        raise ValueError(f"`network.nics` leaves out {first}, which has the host's address. Present: {present}")
    macs = [first, *(mac for mac in found if mac != first)]
    for link in spec.links:
        macs += choose(f"network.links.{link.name}.nics", link.nics, macs)
    return macs


def configured_cards(document: Mapping[str, Any]) -> dict[str, list[str]]:
    """Return the MACs in a document by link. The link with the inventory's address has an empty name."""
    found: dict[str, list[str]] = {}
    for name, card in sorted((document.get("ethernets") or {}).items()):
        if mac := str(card.get("match", {}).get("macaddress", "")).lower():
            found.setdefault(link[1] if (link := _OF_LINK.fullmatch(name)) else "", []).append(mac)
    return found


def link_cards(document: Mapping[str, Any]) -> set[str]:
    """Return the MACs of the cards of `links` in a document."""
    return {mac for name, macs in configured_cards(document).items() if name for mac in macs}


def kept_cards(spec: NetworkSpec, configured: Mapping[str, Sequence[str]], cards: Sequence[Nic] | None) -> list[str]:
    """Return what :func:`choose_cards` does if all configured cards can stay; otherwise nothing.

    :param configured: result of :func:`configured_cards`.
    :param cards: None compares only their number.
    """
    wanted = {"": spec.nics, **{link.name: link.nics for link in spec.links}}
    if all(_still_fit(nics, configured.get(name, ()), cards) for name, nics in wanted.items()):
        return [mac for name in wanted for mac in configured[name]]
    return []


def _still_fit(nics: NicSpec | None, macs: Sequence[str], cards: Sequence[Nic] | None) -> bool:
    if nics is None:
        return len(macs) == 1
    if cards is None:
        return nics.count.fits(len(macs))
    # A card without a link has no speed to compare.
    fit = [
        card for card in cards if card.mac in macs and is_nic(nics if card.speed else replace(nics, speed=None), card)
    ]
    return len(fit) == len(macs) and nics.count.fits(len(macs))


def network_document(spec: NetworkSpec, macs: Sequence[str]) -> dict[str, Any]:
    """Return the value of netplan's key `network`. Cards are found by MAC, because kernels change their names.

    :param macs: result of :func:`choose_cards`.
    """
    document: dict[str, Any] = {"version": 2, "ethernets": {}}

    def add(link: NetworkSpec | LinkSpec, bond: str, card: str, own: Sequence[str]) -> None:
        addressing = _addressing(spec, link)
        parent = bond if link.bond else f"{card}0"
        if link is spec and spec.vlan:
            document["vlans"] = {TAGGED: {"id": spec.vlan, "link": parent, "mtu": spec.mtu, **addressing}}
            # A router of the untagged boot network must not give the host an address or a route.
            addressing = {"accept-ra": False}
        # A boot must not wait for a member of a bond.
        each = {"optional": True} if link.bond else addressing
        cards = {f"{card}{at}": {"match": {"macaddress": mac}, "mtu": link.mtu, **each} for at, mac in enumerate(own)}
        document["ethernets"] |= cards
        if link.bond:
            parameters = {**_MODES[link.bond], "mii-monitor-interval": 100}
            made = {"interfaces": list(cards), "macaddress": own[0], "mtu": link.mtu, "parameters": parameters}
            document.setdefault("bonds", {})[bond] = made | addressing
        for vlan in link.vlans:
            made = {"id": vlan.id, "link": parent, "mtu": vlan.mtu}
            document.setdefault("vlans", {})[vlan.name] = made | _addressing(spec, vlan)

    counts = [link.nics.count.exactly or 0 for link in spec.links]
    start = len(macs) - sum(counts)
    add(spec, BOND, "lan", macs[:start])
    for link, count in zip(spec.links, counts, strict=True):
        add(link, link.name, f"lan-{link.name}-", macs[start : start + count])
        start += count
    return document


def _addressing(spec: NetworkSpec, part: NetworkSpec | LinkSpec | VlanSpec) -> dict[str, Any]:
    """Return the address, routes and DNS servers of one interface."""
    own: dict[str, Any] = {"addresses": [part.address]} if part.address else {}
    if part is spec and not spec.address:
        # A DHCP server knows the machine by its MAC; systemd would send another identifier.
        own = {"dhcp4": True, "dhcp-identifier": "mac"}
    if part.ipv6:
        own.setdefault("addresses", []).append(part.ipv6.address)
        if part.ipv6.gateway:
            own["accept-ra"] = False
    if routes := _routes(spec, part):
        own["routes"] = routes
    dns = [server for server in spec.dns if _way_to(spec, server) is part]
    return own | ({"nameservers": {"addresses": dns}} if dns else {})


def _routes(spec: NetworkSpec, part: NetworkSpec | LinkSpec | VlanSpec) -> list[dict[str, Any]]:
    behind_gateway = (_ANYWHERE,) if part is _default_interface(spec) else spec.routes
    routes = [_route(to, part.gateway, part) for to in behind_gateway if part.gateway]
    routes += [_route(route.to, route.via, part) for route in part.static_routes]
    if part.ipv6 and part.ipv6.gateway:
        routes.append(_route("::/0", part.ipv6.gateway, part))
    return routes


def _route(to: str, via: str, part: NetworkSpec | LinkSpec | VlanSpec) -> dict[str, Any]:
    """Return a route. The kernel refuses a router outside the interface's network without `on-link`."""
    address = part.ipv6.address if part.ipv6 and ":" in via else part.address
    if address and ip_address(via) not in ip_interface(address).network:
        return {"to": to, "via": via, "on-link": True}
    return {"to": to, "via": via}


def _default_interface(spec: NetworkSpec) -> NetworkSpec | LinkSpec | VlanSpec:
    return next((part for part in spec.further if part.gateway), None) or spec


def _way_to(spec: NetworkSpec, server: str) -> NetworkSpec | LinkSpec | VlanSpec:
    """Return the interface for a DNS server. systemd-resolved sends queries only through the one that names it."""
    parts: tuple[NetworkSpec | LinkSpec | VlanSpec, ...] = (spec, *spec.further)
    if ":" in server:
        default = next((part for part in parts if part.ipv6), spec)
    else:
        default = _default_interface(spec)
        if default is spec and not any(part.static_routes for part in parts):
            return spec
    table = [(ip_interface(network).network, part) for part in parts for network in _reached_through(spec, part)]
    matches = [(network.prefixlen, part) for network, part in table if ip_address(server) in network]
    return max(matches, key=lambda match: match[0], default=(0, default))[1]


def _reached_through(spec: NetworkSpec, part: NetworkSpec | LinkSpec | VlanSpec) -> list[str]:
    """Return an interface's addresses with their prefix lengths, and the destinations of its routes."""
    return [part.address, *([part.ipv6.address] if part.ipv6 else []), *(route["to"] for route in _routes(spec, part))]


def sections(document: Mapping[str, Any]) -> dict[str, Mapping[str, Any]]:
    """Return the cards, bonds and VLANs of a document by their id."""
    return {name: one for kind in ("ethernets", "bonds", "vlans") for name, one in (document.get(kind) or {}).items()}


def further_addresses(document: Mapping[str, Any]) -> dict[str, str]:
    """Return the IPv4 addresses beside that of the inventory, each with a description such as "VLAN swarm"."""
    names = {name: f"link {link[1]}" for name in document.get("ethernets") or () if (link := _OF_LINK.fullmatch(name))}
    names |= {name: f"link {name}" for name in document.get("bonds") or () if name != BOND}
    names |= {name: f"VLAN {name}" for name in document.get("vlans") or () if name != TAGGED}
    addresses = {address: names[name] for name in names for address in sections(document)[name].get("addresses", ())}
    return {address: name for address, name in addresses.items() if ":" not in address}


def ipv6_addresses(document: Mapping[str, Any]) -> list[str]:
    """Return the IPv6 addresses in a document, with their prefix lengths."""
    return [address for part in sections(document).values() for address in part.get("addresses", ()) if ":" in address]


def is_same(one: Any, other: Any) -> bool:
    """Compare netplan documents. netplan writes some numbers back as strings."""
    if isinstance(one, dict) and isinstance(other, dict):
        return one.keys() == other.keys() and all(is_same(one[key], other[key]) for key in one)
    if isinstance(one, list) and isinstance(other, list):
        return len(one) == len(other) and all(map(is_same, one, other))
    return str(one) == str(other)


def objection(old: Mapping[str, Any], new: Mapping[str, Any], links: Sequence[Any], advertised: str) -> str:
    """Return why a running host must not get a document; empty if it may.

    :param links: output of `ip -json address`.
    :param advertised: address of the host's swarm node; empty without one.
    """
    before, after = further_addresses(old), further_addresses(new)
    had, has = ({*(each.get("vlans") or ()), *(each.get("bonds") or ()), BOND} for each in (old, new))
    for address, name in before.items():
        if advertised == address.partition("/")[0] and not any(each.startswith(f"{advertised}/") for each in after):
            return f"its swarm node uses the address {advertised} of the {name}, which would be removed"
    added = {ip_interface(address).network: name for address, name in after.items() if name not in before.values()}
    taken = link_cards(new) - {mac for macs in configured_cards(old).values() for mac in macs}
    for link in links:
        if link["ifname"] in has - had:
            return f"it already has an interface named {link['ifname']}"
        inet = (f"{one['local']}/{one['prefixlen']}" for one in link.get("addr_info", ()) if one["family"] == "inet")
        for address in (address for address in inet if address not in before):
            if link.get("address") in taken:
                return f"its card {link['ifname']} has the address {address}, which a rollback could not restore"
            used = ip_interface(address).network
            if name := next((name for subnet, name in added.items() if used.overlaps(subnet)), ""):
                return f"the subnet of the {name} overlaps {used} of its interface {link['ifname']}"
    return ""


@dataclass(frozen=True)
class Target:
    """A packet that must reach a peer.

    :ivar size: in bytes, with the IP header.
    """

    peer: str
    address: str
    size: int


def targets(own: Mapping[str, int], peers: Mapping[str, Mapping[str, int]], routed: Target | None) -> list[Target]:
    """Return the largest packet that a peer can take in each of a host's networks.

    :param own, peers: the MTU at each address, which has its prefix length.
    :param routed: added if its address is in none of the host's networks.
    """
    found = []
    for address, mtu in own.items():
        near = [
            Target(peer, str(ip_interface(other).ip), min(mtu, other_mtu))
            for peer, theirs in peers.items()
            for other, other_mtu in theirs.items()
            if ip_interface(other).ip in ip_interface(address).network
        ]
        found += sorted(near, key=lambda target: -target.size)[:1]
    if routed and own and not any(ip_address(routed.address) in ip_interface(address).network for address in own):
        found.append(replace(routed, size=min(routed.size, max(own.values()), *peers[routed.peer].values())))
    return found
