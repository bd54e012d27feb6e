"""The closed ports of a member, and the addresses that it treats specially. No I/O."""

from collections.abc import Collection, Iterable, Iterator
from dataclasses import dataclass

from metalswarm.features.firewall.spec import cluster_addresses
from metalswarm.settings.access import BmcAddress, is_loopback
from metalswarm.settings.spec import Fleet

NAME = "closed_ports"
BMC = "bmc"
_USUAL_BMC_PORTS = {623, 443, 80}


@dataclass(frozen=True)
class ClosedPorts:
    """The rules of one host. Ports are written like `7946/udp`.

    The members are no part of it, so that a join updates no resource of the other hosts.

    :ivar ports: only members reach them.
    :ivar apis: admins and workstations reach them too.
    :ivar shut: the ports of any member that containers do not reach.
    :ivar containers, admins, members: as in the configuration.
    :ivar interface: `swarm.interface`, unless the configuration has the host's address on it.
    :ivar has_firewall: `firewall` decides about strangers, so these rules only concern containers.
    """

    enabled: bool
    ports: tuple[str, ...] = ()
    apis: tuple[str, ...] = ()
    shut: tuple[str, ...] = ()
    containers: tuple[str, ...] = ()
    admins: tuple[str, ...] = ()
    members: tuple[str, ...] = ()
    interface: str = ""
    has_firewall: bool = False


def member_entries(addresses: Iterable[str]) -> set[str]:
    return {f"member {address}" for address in addresses}


def addresses_in(fleet: Fleet, clusters: Collection[str | None]) -> set[str]:
    """Return the addresses of the hosts of these clusters."""
    return {address for name in fleet.clusters if name in clusters for address in cluster_addresses(fleet, name)}


def floating_entries(fleet: Fleet, clusters: Collection[str | None]) -> set[str]:
    """Return the entries for further addresses at which containers could reach a member."""
    floating = (host.features.get("floating") for host in fleet.hosts.values() if host.cluster in clusters)
    return {f"floating {each['address']}" for each in floating if each}


def bmc_entries(fleet: Fleet, hosts: Collection[str] | None = None) -> set[str]:
    """Return the entries for the BMCs of some hosts; by default, of the whole inventory."""
    inventory = {**fleet.unmanaged, **fleet.hosts}
    own = {host.access.own_address for host in inventory.values()}
    bmcs = (host.bmc for name, host in inventory.items() if host.bmc and (hosts is None or name in hosts))
    return {entry for bmc in bmcs if not is_loopback(bmc.address) for entry in _entries_of(bmc, own)}


def _entries_of(bmc: BmcAddress, hosts: Collection[str]) -> Iterator[str]:
    """Name only the ports if they are unusual: such a BMC shares the address of a gateway or a hypervisor."""
    if {bmc.port, bmc.redfish_port} <= _USUAL_BMC_PORTS and bmc.address not in hosts:
        yield f"bmc {bmc.address}"
        return
    ipmi, redfish = f"udp {bmc.port}", f"tcp {bmc.redfish_port if bmc.protocol == 'auto' else bmc.port}"
    ports = {"ipmi": [ipmi], "redfish": [redfish]}.get(bmc.protocol, [ipmi, redfish])
    # At the address of a host, 443 belongs to its services.
    yield from (f"bmc {bmc.address} {port}" for port in ports if port != "tcp 443" or bmc.address not in hosts)
