"""Static routes and IPv6 addresses in a pool's `network`, as the user writes them."""

from contextlib import suppress
from ipaddress import IPv6Interface, ip_address, ip_network
from typing import Annotated, Any

from pydantic import model_validator

from metalswarm.settings.models.inventory_model import Model
from metalswarm.settings.values.fields import Address, Name
from metalswarm.settings.values.rules import Rules, problem


def _plain(address: str) -> str:
    if "%" in address:
        raise problem("names an interface", "the address alone, like fe80::1")
    return address


def _router(address: str) -> str:
    if ip_address(address).is_loopback or ip_address(address).is_reserved:
        raise problem("is a reserved address", "the address of a router")
    return _plain(address)


def _network(value: str) -> str:
    try:
        return str(ip_network(_plain(value)))
    except ValueError:
        raise problem("is not a network", "a network like 10.8.0.0/16 or 2001:db8::/32, without host bits") from None


def _ipv4(address: str) -> str:
    if ":" in address:
        raise problem("is not an IPv4 address", "an address like 10.77.1.1")
    return _router(address)


def _ipv6(address: str) -> str:
    if ":" not in address:
        raise problem("is not an IPv6 address", "an address like 2001:db8::1 or fe80::1")
    return _router(address)


def _ipv6_with_prefix(value: str) -> str:
    with suppress(ValueError):
        interface = IPv6Interface(value)
        address = interface.ip
        if (
            "/" in value
            and "%" not in value
            and not (address.is_multicast or address.is_link_local or address.is_reserved)
        ):
            return str(interface)
    raise problem("is not a host's IPv6 address with its prefix length", "an address like 2001:db8::2/64")


Ipv4Router = Annotated[Address, Rules(_ipv4)]
PlainAddress = Annotated[Address, Rules(_plain)]


class RouteModel(Model):
    """A static route.

    :ivar to: the destination network, IPv4 or IPv6.
    :ivar via: the router.
    """

    to: Annotated[str, Rules(_network)]
    via: Annotated[Address, Rules(_router)]


class Ipv6Model(Model):
    """Static IPv6 addresses of an interface, beside its IPv4 address.

    :ivar addresses: the address of each host with its prefix length, by host name.
    :ivar gateway: default gateway for IPv6; default: from router advertisements.
    """

    addresses: dict[Name, Annotated[str, Rules(_ipv6_with_prefix)]]
    gateway: Annotated[Address, Rules(_ipv6)] | None = None

    @model_validator(mode="before")
    @classmethod
    def _is_map(cls, value: Any) -> Any:
        if isinstance(value, str | list | bool):
            raise problem("is not a map", '{addresses: {HOST: "2001:db8::2/64"}, gateway: "fe80::1"}')
        return value
