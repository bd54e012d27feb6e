"""The floating address of a host, as it follows from the configuration. No I/O."""

from dataclasses import dataclass
from ipaddress import ip_address, ip_network

from metalswarm.settings.codec import decode
from metalswarm.settings.spec import Fleet

NAME = "floating"
ADMIT_VRRP = "let VRRP (IP protocol 112, multicast) pass the firewalls and switches between"


@dataclass(frozen=True)
class FloatingSpec:
    """The first two fields are those of the configuration.

    :ivar api: port of the managers' API; 0 unless all candidates serve it.
    :ivar peers: addresses of the other candidates, with which the host compares its `ports`.
    """

    address: str
    ports: tuple[int, ...] = ()
    api: int = 0
    peers: tuple[str, ...] = ()


def candidates(fleet: Fleet, cluster: str) -> dict[str, FloatingSpec]:
    """Return the hosts that can hold the address of a cluster; none if it has no address."""
    hosts = (host for host in fleet.hosts.values() if host.cluster == cluster and NAME in host.features)
    return {host.name: decode(FloatingSpec, host.features[NAME]) for host in hosts}


def is_usable(address: str, network: str) -> bool:
    """Return True if a host in the network can have the address."""
    one, subnet = ip_address(address), ip_network(network, strict=False)
    return one in subnet and one not in (subnet.network_address, subnet.broadcast_address)
