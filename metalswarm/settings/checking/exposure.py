"""Clusters on public addresses, and the firewall that protects them without locking anybody out."""

from __future__ import annotations

from collections.abc import Collection, Iterable
from ipaddress import ip_address, ip_network
from typing import Any

from metalswarm.settings.spec import Fleet, HostFacts, HostSpec

__all__ = ["exposure_warnings", "is_public", "open_ssh_firewall"]

# They stand for public addresses in examples (RFC 5737 and RFC 3849).
_EXAMPLES = tuple(map(ip_network, ("192.0.2.0/24", "198.51.100.0/24", "203.0.113.0/24", "2001:db8::/32")))
_NAMED = 3


def is_public(host: HostFacts) -> bool:
    address = ip_address(host.access.own_address)
    return address.is_global or any(address in network for network in _EXAMPLES)


def open_ssh_firewall(hosts: Iterable[HostFacts], admins: Collection[str] = ()) -> dict[str, Any]:
    """Return a value of `firewall` that leaves SSH open to all, because a workstation's address may change."""
    ports = sorted({22, *(host.access.port for host in hosts)})
    return {"admins": list(admins), "ports": dict.fromkeys(ports, "all")}


def exposure_warnings(fleet: Fleet) -> list[str]:
    """Return the warnings about clusters whose ports, or only Consul's API, are open on public addresses."""
    found = []
    for cluster in (one for one in fleet.clusters.values() if not one.private_network):
        members = list(fleet.members(cluster.id))
        if names := [host.name for host in members if "firewall" not in host.features and is_public(host)]:
            hosts = ", ".join(names[:_NAMED]) + (f" and {len(names) - _NAMED} more" if names[_NAMED:] else "")
            ports = ", ".join(f"{port}: all" for port in open_ssh_firewall(members)["ports"])
            found.append(
                f"{cluster.name}: the cluster's ports are open on the public addresses of {hosts}. Anyone can send "
                f"packets into its containers through {cluster.swarm.data_path_port}/udp, and traffic between services "
                "is not encrypted\n"
                f"  next: set `clusters.{cluster.name}.firewall: {{admins: [], ports: {{{ports}}}}}` in the stack "
                "file. Addresses in `admins` also reach the APIs of Docker and Consul. If the cluster does not exist "
                "yet, also give it `private_network: true`, which encrypts its traffic"
            )
        if names := [host.name for host in members if host.is_consul_server and _opens_consul_to_all(host)]:
            found.append(
                f"{cluster.name}: Consul's API is open on the public addresses of {', '.join(names)}, because "
                "`firewall.admins` admits everyone\n"
                "  next: add `8501: members` to `ports` of that firewall in the stack file. `metalswarm consul` then "
                "prints the command that forwards the port"
            )
    return found


def _opens_consul_to_all(host: HostSpec) -> bool:
    """Return True if only `admins` opens the port. An entry of `ports` for it is the user's decision."""
    firewall = host.features.get("firewall") or {}
    admits_all = any(ip_network(network).prefixlen == 0 for network in firewall.get("admins", ()))
    return is_public(host) and admits_all and "8501/tcp" not in firewall.get("ports", {})
