"""The hosts of each private network, and the rules that involve other keys."""

from collections.abc import Iterator
from dataclasses import replace
from ipaddress import IPv4Network, ip_address, ip_interface, ip_network

from metalswarm.features.firewall.spec import cluster_ports
from metalswarm.features.private_network.spec import NAME, TunnelSpec, digest, peers_of
from metalswarm.settings.checking.networks import bridges
from metalswarm.settings.codec import encode
from metalswarm.settings.problems import REMOVE, Problems
from metalswarm.settings.sections.private_network import PrivateNetwork
from metalswarm.settings.sections.swarm import SwarmSpec
from metalswarm.settings.spec import ClusterSpec, Fleet

# Docker's default pool is all of 10.0.0.0/8, which it uses from the start.
_USED_OF_DEFAULT_POOL = "10.0.0.0/16"


def assign_roles(fleet: Fleet, problems: Problems) -> Fleet:
    """Give the feature to the hosts of the clusters with `private_network`."""
    hosts = dict(fleet.hosts)
    for cluster in fleet.clusters.values():
        if (network := cluster.private_network) is None:
            continue
        _check_swarm(cluster, network, problems)
        _check_range(fleet, cluster, network, problems)
        _check_addresses(fleet, cluster, network, problems)
        peers = peers_of(fleet, cluster.id)
        shared = network.range, network.port, network.mtu, cluster.swarm.data_path_port, fleet.seed_number
        mesh = digest(peers)
        for peer in peers:
            spec = encode(TunnelSpec(cluster.id, peer, *shared, mesh))
            hosts[peer.host] = replace(hosts[peer.host], features={**hosts[peer.host].features, NAME: spec})
    problems.raise_if_any()
    return replace(fleet, hosts=hosts)


def _check_swarm(cluster: ClusterSpec, network: PrivateNetwork, problems: Problems) -> None:
    path, swarm = ("clusters", cluster.name), cluster.swarm
    if swarm.interface:
        what = "would lead the swarm past the private network"
        problems.add((*path, "swarm", "interface"), what, "one of the two", value=swarm.interface, edit=REMOVE)
    if swarm.mtu and swarm.mtu > network.mtu:
        what = "is larger than the MTU of the private network"
        allowed = f"at most {network.mtu}, or `private_network: false` for a cluster that runs without one"
        problems.add((*path, "swarm", "mtu"), what, allowed, value=swarm.mtu, edit=REMOVE)
    if f"{network.port}/udp" in cluster_ports(swarm.data_path_port):
        problems.add((*path, NAME, "port"), "is a port of Swarm or Consul", "an unused port", value=network.port)


def _check_range(fleet: Fleet, cluster: ClusterSpec, network: PrivateNetwork, problems: Problems) -> None:
    tunnels = IPv4Network(network.range)
    for what, other in _used_networks(fleet, cluster, tunnels):
        if (used := ip_network(other)).version == tunnels.version and used.overlaps(tunnels):
            path = ("clusters", cluster.name, NAME, "range")
            problems.add(path, f"overlaps {what} ({other})", "an unused network", value=network.range)
            return


def _used_networks(fleet: Fleet, cluster: ClusterSpec, tunnels: IPv4Network) -> Iterator[tuple[str, str]]:
    """Yield the networks that the configuration names. An update also compares the routes of each host."""
    pool = cluster.swarm.address_pool
    yield "`swarm.address_pool`", _USED_OF_DEFAULT_POOL if pool == SwarmSpec.address_pool else pool
    if cluster.https and cluster.https.subnet:
        yield "`https.subnet`", cluster.https.subnet
    for host in fleet.hosts.values():
        yield f"the address of {host.name}", host.access.own_address
    for host in fleet.members(cluster.id):
        for link in host.network.further if host.network else ():
            yield f"{link.name} of {host.name}", str(ip_interface(link.address).network)
    for host in {host.pool: host for host in fleet.members(cluster.id)}.values():
        daemon = {**fleet.docker.daemon, **host.daemon}
        # Docker avoids the tunnel's network if its pools have other space.
        for bridge in bridges(daemon, [tunnels], in_swarm=True):
            yield f"Docker's network {bridge.name}", str(bridge.subnet or tunnels)


def _check_addresses(fleet: Fleet, cluster: ClusterSpec, network: PrivateNetwork, problems: Problems) -> None:
    path, tunnels = ("clusters", cluster.name, NAME), IPv4Network(network.range)
    for name, address in network.addresses.items():
        if fleet.facts(name) is None:
            problems.unknown((*path, "addresses"), name, cluster.hosts, "host in the inventory")
        if ip_address(address) not in tunnels or ip_address(address) in (tunnels[0], tunnels[-1]):
            allowed = f"{tunnels[1]} to {tunnels[-2]}"
            problems.add((*path, "addresses", name), "is outside the range", allowed, value=address)
    peers = peers_of(fleet, cluster.id)
    if len(peers) > tunnels.num_addresses - 2:
        problems.add((*path, "range"), f"is too small for {len(peers)} hosts", "a larger network", value=network.range)
        return
    taken = {peer.address for peer in peers}
    free = (str(address) for address in tunnels.hosts() if str(address) not in taken)
    owners: dict[str, str] = {}
    for peer in peers:
        if (first := owners.setdefault(peer.address, peer.host)) != peer.host:
            problems.add(
                path,
                f"gives {first} and {peer.host} the same address {peer.address}",
                "one address for each host",
                edit=f"set `{'.'.join(path)}.addresses.{peer.host}: {next(free)}` in {{file}}. If {peer.host} is a "
                f"member already, give that address to {first} instead",
            )
