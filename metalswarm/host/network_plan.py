"""Network cards, their netplan document, and the tests of a change. No I/O; needs the standard library only."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from ipaddress import ip_address, ip_interface
from typing import Any

from metalswarm.host.hardware import Nic, is_nic
from metalswarm.settings.layout import BOND, Bond, NetworkSpec

__all__ = ["Target", "choose_cards", "is_same", "network_document", "objection", "targets"]

_MODES = {
    Bond.LACP: {"mode": "802.3ad", "lacp-rate": "fast", "transmit-hash-policy": "layer3+4"},
    Bond.ACTIVE_BACKUP: {"mode": "active-backup"},
}


def choose_cards(spec: NetworkSpec, cards: Sequence[Nic], first: str) -> list[str]:
    """Return the MACs of the cards to use.

    :param first: MAC of the card that has the host's address. It must be one of them, and the bond gets its MAC.
    :raises ValueError: the cards do not match exactly.
    """
    if spec.nics is None:
        return [first]
    found = [card.mac for card in cards if is_nic(spec.nics, card)]
    present = ", ".join(f"{card} ({card.mac})" for card in cards)
    if not spec.nics.count.fits(len(found)):
        raise ValueError(
            f"{len(found)} cards fit `network.nics`, and {spec.nics.count.spell()} must. Present: {present}"
        )
    if first not in found:
        raise ValueError(f"`network.nics` leaves out {first}, which has the host's address. Present: {present}")
    return [first, *sorted(set(found) - {first})]


def network_document(spec: NetworkSpec, macs: Sequence[str]) -> dict[str, Any]:
    """Return the value of netplan's key `network`. Cards are found by MAC, because kernels change their names.

    :param macs: result of :func:`choose_cards`.
    """
    # A DHCP server knows the machine by its MAC; systemd would send another identifier.
    own: dict[str, Any] = {"addresses": [spec.address]} if spec.address else {"dhcp4": True, "dhcp-identifier": "mac"}
    own |= {"routes": [{"to": "0.0.0.0/0", "via": spec.gateway}]} if spec.gateway else {}
    own |= {"nameservers": {"addresses": list(spec.dns)}} if spec.dns else {}
    # A boot must not wait for a member of a bond.
    each = {"optional": True} if spec.bond else own
    cards = {f"lan{at}": {"match": {"macaddress": mac}, "mtu": spec.mtu, **each} for at, mac in enumerate(macs)}
    document: dict[str, Any] = {"version": 2, "ethernets": cards}
    if spec.bond:
        parameters = {**_MODES[spec.bond], "mii-monitor-interval": 100}
        bond = {"interfaces": list(cards), "macaddress": macs[0], "mtu": spec.mtu, "parameters": parameters}
        document["bonds"] = {BOND: bond | own}
    if spec.vlans:
        link = BOND if spec.bond else "lan0"
        document["vlans"] = {
            vlan.name: {"id": vlan.id, "link": link, "mtu": vlan.mtu, "addresses": [vlan.address]}
            for vlan in spec.vlans
        }
    return document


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
    before, after = old.get("vlans") or {}, new.get("vlans") or {}
    wanted = {ip_interface(address): name for name, vlan in after.items() for address in vlan["addresses"]}
    for name, vlan in before.items():
        has = {str(ip_interface(address).ip) for address in vlan.get("addresses", ())}
        if advertised in has - {str(address.ip) for address in wanted}:
            return f"its swarm node uses the address {advertised} of the VLAN {name}, which would be removed"
    for link in (link for link in links if link["ifname"] not in before):
        if link["ifname"] in after:
            return f"it already has an interface named {link['ifname']}"
        for entry in (entry for entry in link.get("addr_info", ()) if entry["family"] == "inet"):
            used = ip_interface(f"{entry['local']}/{entry['prefixlen']}").network
            for address, name in wanted.items():
                if name not in before and used.overlaps(address.network):
                    return f"the subnet of the VLAN {name} overlaps {used} of its interface {link['ifname']}"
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
