"""Networks that Docker creates by itself, and the addresses that they would cut off.

Source: moby 20.10.24 and 29, libnetwork: ipamutils/utils.go, netutils/utils_linux.go and ipams/defaultipam.
"""

import ipaddress
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import cache
from typing import Any

from metalswarm.settings.sections.swarm import SwarmSpec
from metalswarm.settings.spec import EngineRule, Fleet, HostSpec

Network = ipaddress.IPv4Network | ipaddress.IPv6Network
Address = ipaddress.IPv4Address | ipaddress.IPv6Address

_POOLS = "default-address-pools"
_DEFAULT_POOLS: tuple[Mapping[str, Any], ...] = (
    {"base": "172.17.0.0/16", "size": 16},
    {"base": "172.18.0.0/16", "size": 16},
    {"base": "172.19.0.0/16", "size": 16},
    {"base": "172.20.0.0/14", "size": 16},
    {"base": "172.24.0.0/14", "size": 16},
    {"base": "172.28.0.0/14", "size": 16},
    {"base": "192.168.0.0/16", "size": 20},
)
# Keys of daemon.json that set the subnet of docker0. The first one decides.
_SUBNET_KEYS = (("bip", "fixed-cidr"), ("bip6", "fixed-cidr-v6"))
_PRIVATE = tuple(map(ipaddress.ip_network, ("10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16")))


@dataclass(frozen=True)
class Bridge:
    """A bridge that Docker creates on a host.

    :ivar subnet: None if no subnet of the pools is free; the engine then does not start.
    :ivar setting: key of daemon.json that decides on the subnet.
    """

    name: str
    subnet: Network | None
    setting: str = _POOLS

    def __str__(self) -> str:
        return f"{self.name} ({self.subnet})"


def bridges(daemon: Mapping[str, Any], reserved: Iterable[Network], *, in_swarm: bool) -> tuple[Bridge, ...]:
    """Return the bridges that an engine creates at its first start and when it joins a swarm.

    :param daemon: keys of daemon.json.
    :param reserved: networks that the host has routes to without a gateway, and its name servers. Docker leaves out
        parts of its pools that overlap with them, but uses the network of `bip` in any case.
    """
    found = []
    taken = list(reserved)
    names = ["docker0"] if "bridge" not in daemon else []
    for keys in _SUBNET_KEYS if names else ():
        key = next((key for key in keys if daemon.get(key)), None)
        if key is not None:
            found.append(Bridge("docker0", ipaddress.ip_interface(daemon[key]).network, key))
    if any(bridge.setting in _SUBNET_KEYS[0] for bridge in found):
        names = []
    taken += [bridge.subnet for bridge in found if bridge.subnet is not None]
    for name in [*names, *(["docker_gwbridge"] if in_swarm else [])]:
        subnet = next((part for part in _parts(daemon) if not any(_overlap(part, other) for other in taken)), None)
        found.append(Bridge(name, subnet))
        taken += [subnet] if subnet else []
    return tuple(found)


def _parts(daemon: Mapping[str, Any]) -> Iterator[Network]:
    for pool in daemon.get(_POOLS) or _DEFAULT_POOLS:
        base = ipaddress.ip_network(pool["base"], strict=False)
        if base.version == 4:
            yield from base.subnets(new_prefix=int(pool["size"]))


def _overlap(one: Network, other: Network) -> bool:
    return one.version == other.version and one.overlaps(other)


def wrong_keys(daemon: Mapping[str, Any]) -> Iterator[tuple[str, str, str]]:
    """Return the keys of daemon.json that :func:`bridges` cannot read, each with its problem and what is allowed."""
    for key in (key for keys in _SUBNET_KEYS for key in keys if daemon.get(key)):
        try:
            ipaddress.ip_interface(daemon[key] if "/" in str(daemon[key]) else "")
        except ValueError:
            yield key, "is not an address with its network", "like 172.26.0.1/24"
    try:
        for pool in daemon.get(_POOLS) or ():
            next(_parts({_POOLS: [pool]}), None)
    except ValueError, KeyError, TypeError:
        yield _POOLS, "is not a list of address pools", "a list like [{base: 172.26.0.0/16, size: 24}]"


@dataclass(frozen=True)
class Conflict:
    """A network of Docker that would cut off hosts.

    :ivar text: path, value and problem, with the settings that solve it.
    :ivar hosts: hosts on which Docker creates the network. Empty for a network of the whole swarm.
    :ivar cluster: id; empty for hosts without a cluster.
    :ivar certain: False for a jump host alone. Hosts may see it at another address than the workstation does.
    """

    text: str
    hosts: tuple[str, ...]
    cluster: str
    certain: bool = True


def network_conflicts(fleet: Fleet) -> tuple[Conflict, ...]:
    """Find the networks that would cut off a host or jump host, as far as the settings alone show it.

    Docker leaves out the networks of the host's own interfaces. The settings do not have their size, so an address in
    the same private range as the host is checked only on the host, by :mod:`metalswarm.docker.networks`.
    """
    known = {name: parse_address(host.access.own_address) for name, host in fleet.hosts.items()}
    every = [address for address in known.values() if address]
    every += [jump for host in fleet.hosts.values() if (jump := _jump(host))]
    pools, overlay = cache(lambda: free_pools(every)), cache(lambda: free_address_pool(every))
    return (*_of_engines(fleet, known, pools), *_of_swarms(fleet, known, overlay))


def _of_engines(fleet: Fleet, known: Mapping[str, Address | None], free: Callable[[], str]) -> Iterator[Conflict]:
    """Find the conflicts of the bridges.

    :param free: returns a value for the setting without a conflict.
    """
    alike: dict[tuple[str, Address | None, Network | None, tuple[Bridge, ...]], list[str]] = {}
    usual: dict[str, tuple[Bridge, ...]] = {}
    for name, host in fleet.hosts.items():
        own = known[name]
        if not host.purpose.has_docker or host.engine is EngineRule.KEEP or own is None or _waived(fleet, host.cluster):
            continue
        daemon, in_swarm = {**fleet.docker.daemon, **host.daemon}, bool(host.cluster)
        key = f"{in_swarm} {daemon}"
        made = usual[key] = usual.get(key) or bridges(daemon, (), in_swarm=in_swarm)
        # The host's own network matters only where Docker would take it.
        if any(bridge.subnet and own in bridge.subnet for bridge in made):
            made = bridges(daemon, [ipaddress.ip_network(own)], in_swarm=in_swarm)
        around = next((block for block in _PRIVATE if own in block), None)
        alike.setdefault((host.cluster or "", _jump(host), around, made), []).append(name)
    for (cluster, jump, around, made), names in alike.items():
        others = {name: known[name] for name in (fleet.clusters[cluster].hosts if cluster else names)}
        reached = {**others, "the jump host": jump}
        for bridge in made:
            subnet, chosen = bridge.subnet, bridge.setting != _POOLS
            cut = {
                name: f"{name} ({address})"
                for name, address in reached.items()
                if subnet and address and address in subnet and (chosen or around is None or address not in around)
            }
            if cut or subnet is None:
                text = _describe(bridge, names, [*cut.values()], free()) + _waiver(fleet, cluster)
                certain = subnet is None or any(name in others for name in cut)
                yield Conflict(text, tuple(names), cluster, certain)


def _describe(bridge: Bridge, names: Sequence[str], cut: Sequence[str], pools: str) -> str:
    where = f"docker.daemon.{bridge.setting}"
    on = f"on {_some(names)}"
    if bridge.subnet is None:
        return f"{where}: leaves no free subnet for {bridge.name} {on}; allowed: more, like {pools}"
    allowed = pools if bridge.setting == _POOLS else "a network without hosts and jump hosts"
    return f"{where}: Docker's network {bridge} {on} would cut off {_some(cut)}; allowed: {allowed}"


def _of_swarms(fleet: Fleet, known: Mapping[str, Address | None], free: Callable[[], str]) -> Iterator[Conflict]:
    """Find the conflicts of overlay networks, as :func:`_of_engines` does for bridges."""
    for name, cluster in fleet.clusters.items():
        if _waived(fleet, name):
            continue
        for network, subnet in overlays(cluster.swarm, cluster.workloads).items():
            cut = [
                f"{host} ({each.address} in {each.name})"
                for host in cluster.hosts
                if (links := fleet.hosts[host].network)
                for each in links.further
                if _overlap(ipaddress.ip_interface(each.address).network, subnet)
            ]
            cut += [f"{host} ({known[host]})" for host in cluster.hosts if (own := known[host]) and own in subnet]
            if cut:
                yield Conflict(
                    f"clusters.{cluster.name}.swarm.address_pool = {cluster.swarm.address_pool}: "
                    f"containers in the overlay network {network} ({subnet}) "
                    f"could not reach {_some(cut)}; allowed: a network without hosts, like {free()}"
                    + _waiver(fleet, name),
                    (),
                    name,
                )


def overlays(swarm: SwarmSpec, workloads: Mapping[str, Any]) -> dict[str, Network]:
    """Return the subnets that a swarm gives to its first overlay networks, in the order of the pool."""
    declared = (workloads.get("networks") or {}).items()
    names = ["ingress", *(name for name, network in declared if not (network or {}).get("subnet"))]
    pool = ipaddress.ip_network(swarm.address_pool)
    parts: Iterable[Network] = pool.subnets(new_prefix=max(swarm.subnet_size, pool.prefixlen))
    return dict(zip(names, parts, strict=False))


# Suggestions, in the order of preference.
_BRIDGES = ("172.26.0.0/16", "10.214.0.0/16", "192.168.192.0/18")
_OVERLAYS = ("172.30.0.0/16", "10.200.0.0/16", "192.168.128.0/18")


def free_address_pool(addresses: Iterable[Address]) -> str:
    """Return a value for `swarm.address_pool` that contains none of the addresses."""
    return _free(_OVERLAYS, addresses)


def free_pools(addresses: Iterable[Address], routes: Iterable[Network] = ()) -> str:
    """Return a value for `default-address-pools` that contains none of the addresses."""
    return f"[{{base: {_free(_BRIDGES, addresses, routes)}, size: 24}}]"


def _free(candidates: Sequence[str], addresses: Iterable[Address], routes: Iterable[Network] = ()) -> str:
    taken = [*map(ipaddress.ip_network, addresses), *routes]
    free = (each for each in candidates if not any(_overlap(ipaddress.ip_network(each), other) for other in taken))
    return next(free, "<a free network>")


def _waiver(fleet: Fleet, cluster: str) -> str:
    return f"; to accept it: clusters.{fleet.clusters[cluster].name}.override: [networks]" if cluster else ""


def _waived(fleet: Fleet, cluster: str | None) -> bool:
    return cluster is not None and "networks" in fleet.clusters[cluster].override


def _jump(host: HostSpec) -> Address | None:
    return parse_address(host.access.jump.address) if host.access.jump else None


def parse_address(address: str) -> Address | None:
    """Return the address, or None for a name."""
    try:
        return ipaddress.ip_address(address)
    except ValueError:
        return None


def _some(names: Sequence[str]) -> str:
    return ", ".join(names[:3]) + (f" and {len(names) - 3} more" if len(names) > 3 else "")
