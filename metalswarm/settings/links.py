"""The network of each host, from the `network` of its pool."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace
from ipaddress import IPv4Network, ip_address, ip_network

from metalswarm.settings.access import Access
from metalswarm.settings.boot_model import BootModel
from metalswarm.settings.layout import LinkSpec, NetworkSpec, VlanSpec
from metalswarm.settings.requirements import Amount, NicSpec
from metalswarm.settings.stack_model import HostNetworkModel, LinkModel, VlanModel

__all__ = ["ANY_CARD", "address_in", "exact_count", "links_in_order", "nics_of", "resolve_network", "selector_of"]

ANY_CARD = NicSpec()
"""Result of :func:`selector_of` for a link that all cards match."""


def exact_count(amount: Amount) -> int:
    """Return a count that is written as a number or as `exactly`; 0 for a range."""
    return amount.exactly or (amount.at_least or 0 if amount.at_most is None else 0)


def selector_of(link: HostNetworkModel | LinkModel) -> NicSpec:
    """Return the kind of a link's cards, without their count."""
    return replace(link.nics.resolve(), count=ANY_CARD.count) if link.nics else ANY_CARD


def nics_of(link: HostNetworkModel | LinkModel) -> NicSpec:
    """Return the cards of a link with their exact count."""
    given = link.nics and "count" in link.nics.model_fields_set
    count = exact_count(link.nics.count) if link.nics and given else 2 if link.bond else 1
    return replace(selector_of(link), count=Amount(exactly=count))


def links_in_order(network: HostNetworkModel) -> list[tuple[str, LinkModel]]:
    """Return the links in the order in which they choose their cards. One without a selector gets the rest."""
    return sorted(network.links.items(), key=lambda link: (selector_of(link[1]) == ANY_CARD, link[0]))


def address_in(part: LinkModel | VlanModel, host: Access) -> str:
    """Return a host's address in a network: its own, or that with the host number of its inventory address."""
    network = IPv4Network(part.subnet)
    return part.addresses.get(host.host) or str(network[int(ip_address(host.address)) & int(network.hostmask)])


def resolve_network(network: HostNetworkModel, host: Access, services: Iterable[BootModel | None]) -> NetworkSpec:
    """Return the network of a host.

    :param services: all boot services. That of the host's network has its prefix length, gateway and DNS servers.
    """

    def address(part: LinkModel | VlanModel) -> str:
        return f"{address_in(part, host)}/{part.subnet.split('/')[1]}" if part.subnet else ""

    def vlans(link: HostNetworkModel | LinkModel) -> tuple[VlanSpec, ...]:
        return tuple(
            VlanSpec(name, vlan.id, address(vlan), vlan.mtu or link.mtu, vlan.gateway or "")
            for name, vlan in sorted(link.vlans.items())
        )

    links = tuple(
        LinkSpec(name, nics_of(link), link.mtu, link.bond, address(link), link.gateway or "", vlans(link))
        for name, link in links_in_order(network)
    )
    nics = nics_of(network) if network.nics or network.bond else None
    spec = NetworkSpec(network.mtu, nics=nics, bond=network.bond, vlans=vlans(network), links=links)
    subnets = {boot.subnet: boot for boot in services if boot and boot.subnet}
    own = next((subnet for subnet in subnets if ip_address(host.address) in ip_network(subnet)), None)
    if own is None:
        return spec
    boot = subnets.pop(own)
    # The hosts of other racks would get replies through another router than the one that they send through.
    routes = tuple(sorted({*network.routes, *subnets})) if boot.gateway and spec.default_gateway else ()
    with_prefix = f"{host.address}/{ip_network(own).prefixlen}"
    return replace(spec, address=with_prefix, gateway=boot.gateway or "", dns=tuple(boot.dns), routes=routes)
