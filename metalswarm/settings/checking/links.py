"""The network of each host, from the `network` of its pool."""

from collections.abc import Iterable, Mapping
from dataclasses import replace
from ipaddress import IPv4Network, ip_address, ip_network

from metalswarm.settings.access import Access
from metalswarm.settings.models.boot_model import BootModel
from metalswarm.settings.models.hardware_model import HostNetworkModel, LinkModel, VlanModel
from metalswarm.settings.sections.layout import Ipv6Spec, LinkSpec, NetworkSpec, Route, VlanSpec
from metalswarm.settings.sections.requirements import Amount, NicSpec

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

    :param services: all boot services. That of the host's network has the default prefix length, gateway and DNS.
    """

    def address(part: LinkModel | VlanModel) -> str:
        return f"{address_in(part, host)}/{part.subnet.split('/')[1]}" if part.subnet else ""

    def vlans(link: HostNetworkModel | LinkModel) -> tuple[VlanSpec, ...]:
        return tuple(
            VlanSpec(
                name, vlan.id, address(vlan), vlan.mtu or link.mtu, vlan.gateway or "", _routes(vlan), _ipv6(vlan, host)
            )
            for name, vlan in sorted(link.vlans.items())
        )

    links = tuple(
        LinkSpec(
            name,
            nics_of(link),
            link.mtu,
            link.bond,
            address(link),
            link.gateway or "",
            vlans(link),
            _routes(link),
            _ipv6(link, host),
        )
        for name, link in links_in_order(network)
    )
    nics = nics_of(network) if network.nics or network.bond else None
    spec = NetworkSpec(network.mtu, nics=nics, bond=network.bond, vlans=vlans(network), links=links)
    spec = replace(spec, vlan=network.vlan or 0, prefix=network.prefix or 0)
    spec = replace(spec, static_routes=_routes(network), ipv6=_ipv6(network, host))
    return _with_inventory_address(
        spec, network, host, {boot.subnet: boot for boot in services if boot and boot.subnet}
    )


def _with_inventory_address(
    spec: NetworkSpec, network: HostNetworkModel, host: Access, services: Mapping[str, BootModel]
) -> NetworkSpec:
    """Add the static address with its gateway and DNS servers, unless DHCP assigns them.

    :param services: by their subnet.
    """
    prefix, gateway, dns = network.prefix, network.gateways.get(host.host, network.gateway), network.dns
    own = next((subnet for subnet in services if ip_address(host.address) in ip_network(subnet)), "")
    if boot := services.get(own):
        prefix, gateway, dns = prefix or ip_network(own).prefixlen, gateway or boot.gateway, dns or boot.dns
    if not prefix:
        return spec
    # The hosts of other racks would get replies through another router than the one that they send through.
    routes = tuple(sorted({*network.routes, *(services.keys() - {own})})) if gateway and spec.default_gateway else ()
    return replace(spec, address=f"{host.address}/{prefix}", gateway=gateway or "", dns=tuple(dns), routes=routes)


def _routes(part: HostNetworkModel | LinkModel | VlanModel) -> tuple[Route, ...]:
    return tuple(Route(route.to, route.via) for route in part.static_routes)


def _ipv6(part: HostNetworkModel | LinkModel | VlanModel, host: Access) -> Ipv6Spec | None:
    if part.ipv6 and host.host in part.ipv6.addresses:
        return Ipv6Spec(part.ipv6.addresses[host.host], part.ipv6.gateway or "")
    return None
