"""The private network of a cluster, and the address that it gives to each host."""

import hashlib
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from ipaddress import IPv4Network, ip_address
from typing import Annotated, Any

lazy from pydantic import GetJsonSchemaHandler
lazy from pydantic.json_schema import JsonSchemaValue
lazy from pydantic_core import CoreSchema

from metalswarm.settings.access import Access
from metalswarm.settings.values.fields import Address, Cidr, Mtu, Name
from metalswarm.settings.values.rules import Rules, Setting, problem

INTERFACE = "metalswarm0"
_SMALLEST = 28


def _range(value: str) -> str:
    network = IPv4Network(value)
    is_special = network.is_multicast or network.is_loopback or network.is_reserved or network.is_link_local
    first = network.network_address
    if network.prefixlen > _SMALLEST or is_special or first.is_global or first.packed[0] == 0:
        raise problem("is not a range for hosts", f"a private network of /{_SMALLEST} or larger, like 198.18.0.0/16")
    return value


@dataclass(frozen=True)
class PrivateNetwork(Setting):
    """WireGuard tunnels between all hosts of a cluster.

    :ivar range: network for the hosts' tunnel addresses, which no host uses otherwise. Fixed at creation.
    :ivar port: UDP port of the tunnels. Fixed at creation.
    :ivar mtu: MTU of the tunnels: at most the MTU between the hosts less 60, or less 80 for IPv6.
    :ivar addresses: tunnel addresses of single hosts; default: derived from the address in the inventory.
    """

    # Reserved for benchmarks (RFC 2544), so neither providers nor Docker use it.
    range: Annotated[Cidr, Rules(_range)] = "198.18.0.0/16"
    port: Annotated[int, Rules(strict=True, ge=1024, le=65535)] = 51820
    mtu: Mtu = 1420
    addresses: Mapping[Name, Address] = field(default_factory=dict)

    @classmethod
    def __get_pydantic_json_schema__(cls, core: CoreSchema, handler: GetJsonSchemaHandler) -> JsonSchemaValue:
        return {"anyOf": [{"type": "boolean"}, super().__get_pydantic_json_schema__(core, handler)]}

    def address_of(self, access: Access) -> str:
        """Return the tunnel address of a host. It depends on no other host and on no state, so it never changes.

        Neighbours keep their distance, so the hosts of one subnet do not collide if the range is as large.
        """
        if given := self.addresses.get(access.host):
            return given
        network = IPv4Network(self.range)
        subnet, place = divmod(int(ip_address(access.own_address)), network.num_addresses)
        offset = int.from_bytes(hashlib.sha256(str(subnet).encode()).digest()[:8], "big")
        return str(network[1 + (offset + place) % (network.num_addresses - 2)])

    def joined(self, access: Access) -> Access:
        """Return the access to a host as a member."""
        return replace(access, address=self.address_of(access), outer=access.own_address)


def _of_switch(value: Any) -> Any:
    return ({} if value else None) if isinstance(value, bool) else value


PrivateNetworkSetting = Annotated[PrivateNetwork | None, Rules(before=_of_switch)]
