"""Hosts with public addresses, whose cluster gets a private network without a setting."""

from ipaddress import ip_network

from metalswarm.settings.access import Access
from metalswarm.settings.checking.networks import parse_address
from metalswarm.settings.sections.layout import NetworkSpec, addresses_of

# They stand for public addresses in examples (RFC 5737 and RFC 3849).
_EXAMPLES = tuple(map(ip_network, ("192.0.2.0/24", "198.51.100.0/24", "203.0.113.0/24", "2001:db8::/32")))
_PRIVATE_DOMAINS = (
    ".internal",
    ".home.arpa",
    ".local",
    ".localdomain",
    ".localhost",
    ".lan",
    ".home",
    ".corp",
    ".test",
)


def is_public(place: str) -> bool:
    """Judge an address or a DNS name. A preview resolves no name, so one outside the private domains counts."""
    if (address := parse_address(place)) is None:
        name = place.lower().removesuffix(".")
        return "." in name and not name.endswith(_PRIVATE_DOMAINS)
    return address.is_global or any(address in network for network in _EXAMPLES)


def has_public_address(access: Access, network: NetworkSpec | None) -> bool:
    """Return True if the configuration has one for a host: for its cluster, for SSH, in a VLAN or link, or for IPv6."""
    parts = (network, *network.further) if network else ()
    six = (part.ipv6.address.partition("/")[0] for part in parts if part.ipv6)
    return any(map(is_public, (*addresses_of(access.own_address, network), access.login_address, *six)))
