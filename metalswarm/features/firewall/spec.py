"""The firewall of a host, as it follows from the configuration. No I/O."""

import hashlib
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from ipaddress import ip_address, ip_network
from typing import Any

from metalswarm.settings.sections.installation import LOOPBACK
from metalswarm.settings.sections.layout import addresses_of
from metalswarm.settings.spec import ClusterSpec, Fleet
lazy from metalswarm.settings.models.feature_ports import VRRP, feature_ports  # it loads `config.py`, which needs this

NAME = "firewall"
GROUPS = ("all", "admins", "members")
SWARM_PORT = 2377
CLUSTER_PORTS = (f"{SWARM_PORT}/tcp", "7946/tcp", "7946/udp", "8300/tcp", "8301/tcp", "8301/udp")
BOOT_PORTS = ("67/udp", "69/udp", "4011/udp", "8067/tcp")
PORTAINER_PORT = 9443
_SSH, _ENGINE, _CONSUL, _STACKENGINE = 22, 2376, 8501, (8000, 8001, 8443)


@dataclass(frozen=True)
class FirewallSpec:
    """The first three fields are those of the configuration. `members` also has `closed_ports.members`.

    :ivar apis: TCP ports for `admins`, unless `ports` names them.
    :ivar peers: digest of the addresses of the cluster's hosts. A list would grow the state quadratically.
    :ivar overlay: port of the overlay networks; 0 without a cluster.
    :ivar interface: `swarm.interface`.
    :ivar boot: interfaces on which the host runs a boot service.
    :ivar vrrp: its cluster has a floating address, whose network may be one that `members` does not cover.
    :ivar tunnel: UDP port of the private network; 0 without one.
    :ivar guests: `closed_ports.admins`, for each of the `apis` that is not SSH.
    """

    admins: tuple[str, ...]
    members: tuple[str, ...] = ()
    ports: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    apis: tuple[int, ...] = ()
    peers: str = ""
    overlay: int = 0
    interface: str = ""
    boot: tuple[str, ...] = ()
    vrrp: bool = False
    tunnel: int = 0
    guests: Mapping[str, tuple[str, ...]] = field(default_factory=dict)

    @property
    def cluster_ports(self) -> tuple[str, ...]:
        return cluster_ports(self.overlay) if self.overlay else ()

    @property
    def listed(self) -> dict[str, tuple[str, ...]]:
        """`ports`, with the entries for `apis` and `tunnel`."""
        # A peer behind NAT may send from any address, and WireGuard does not answer strangers.
        tunnel = {f"{self.tunnel}/udp": ("all",)} if self.tunnel else {}
        apis = {port: ("admins", *self.guests.get(port, ())) for port in map("{}/tcp".format, self.apis)}
        return {**apis, **tunnel, **self.ports}

    def entries(self, port: str) -> list[tuple[str, ...]]:
        """Return the sources of each entry that covers a port."""
        return [sources for entry, sources in self.listed.items() if covers(entry, port)]

    def limits(self, port: str) -> list[tuple[str, ...]]:
        """Return the :meth:`entries` that restrict it. A client must match all of them."""
        return [sources for sources in self.entries(port) if "all" not in sources]

    @property
    def sources(self) -> dict[str, list[str]]:
        """The networks that reach each listed port, besides the members."""
        groups = {"all": ("0.0.0.0/0", "::/0"), "admins": self.admins, "members": ()}
        ports = self.listed
        return {port: [each for one in ports[port] for each in groups.get(one, (one,))] for port in sorted(ports)}

    def admits(self, address: str, port: str) -> bool:
        """Return True if an address reaches a port of the host itself, without being a host of the cluster."""
        entries = [within(address, sources) for entry, sources in self.sources.items() if covers(entry, port)]
        return within(address, (*self.members, "127.0.0.0/8", "::1")) or (bool(entries) and all(entries))


def cluster_ports(overlay: int) -> tuple[str, ...]:
    """Return the ports that only the members of a cluster need, with the one of its overlay networks."""
    return *CLUSTER_PORTS, f"{overlay}/udp"


def api_ports(cluster: ClusterSpec) -> set[int]:
    """Return the TCP ports of Docker's and Consul's APIs, and of the container manager."""
    manager = cluster.manager
    consoles = _STACKENGINE if manager.driver.on_hosts else (PORTAINER_PORT,) if manager.portainer else ()
    return {_ENGINE, cluster.swarm.port, _CONSUL, *consoles}


def covers(entry: str, port: str) -> bool:
    """Return True if an entry like `9100-9110/tcp` contains a port like `9100/tcp`."""
    (numbers, protocol), (number, kind) = entry.split("/"), port.split("/")
    ends = numbers.split("-")
    return protocol == kind and int(ends[0]) <= int(number) <= int(ends[-1])


def within(address: str, networks: Iterable[str]) -> bool:
    return any(ip_address(address) in ip_network(network) for network in networks)


def cluster_addresses(fleet: Fleet, cluster: str) -> frozenset[str]:
    return frozenset(
        each for host in fleet.members(cluster) for each in addresses_of(host.access.address, host.network)
    )


def digest(addresses: Iterable[str]) -> str:
    text = " ".join(sorted(addresses))
    return text and hashlib.sha256(text.encode()).hexdigest()[:16]


def _with_exceptions(given: Mapping[str, Any], closed: Mapping[str, Any], cluster: ClusterSpec) -> dict[str, Any]:
    """Return the fields with which a firewall admits the clients that `closed_ports` names."""
    admins, members = closed.get("admins", []), closed.get("members", [])
    guests = {"guests": {f"{port}/tcp": admins for port in sorted(api_ports(cluster))}} if admins else {}
    return {"members": [*dict.fromkeys((*given["members"], *members))], **guests, **_consul_clients(given, admins)}


def _consul_clients(given: Mapping[str, Any], guests: Iterable[str]) -> dict[str, Any]:
    """Return other `ports` if `admins` admits everyone, because Consul's API asks for no client certificate."""
    named, port = [one for one in given["admins"] if ip_network(one).prefixlen], f"{_CONSUL}/tcp"
    if len(named) == len(given["admins"]) or any(covers(entry, port) for entry in given["ports"]):
        return {}
    return {"ports": {**given["ports"], port: [*named, *guests] or ["members"]}}


def derive(fleet: Fleet, hosts: Iterable[str]) -> dict[str, dict[str, Any]]:
    """Return the fields of each host's spec that follow from other keys."""
    hosts = list(hosts)
    # The hosts of a pool have the same features, and each answer lists a whole cluster.
    samples = {fleet.hosts[name].pool: name for name in hosts}
    vrrp = {pool for pool, name in samples.items() if any(need.port == VRRP for need in feature_ports(fleet, name))}
    peers = {name: digest(cluster_addresses(fleet, name)) for name in fleet.clusters}
    found: dict[str, dict[str, Any]] = {}
    for name in hosts:
        host = fleet.hosts[name]
        apis = {_SSH, host.access.port, *([_ENGINE] if host.purpose.has_docker else [])}
        found[name] = {
            "boot": [boot.interface for boot in fleet.boot if boot.place == name and boot.interface != LOOPBACK]
        }
        if cluster := fleet.clusters.get(host.cluster or ""):
            swarm = cluster.swarm
            apis |= api_ports(cluster)
            found[name].update(peers=peers[cluster.id], overlay=swarm.data_path_port, interface=swarm.interface or "")
            found[name] |= _with_exceptions(host.features[NAME], host.features.get("closed_ports", {}), cluster)
            if cluster.private_network:
                found[name]["tunnel"] = cluster.private_network.port
        if host.pool in vrrp:
            found[name]["vrrp"] = True
        found[name]["apis"] = sorted(apis)
    return found
