"""An IPv4 address that is always on a working host of the cluster, for published ports and the managers' API."""

from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from ipaddress import IPv4Address
from typing import Annotated, Any

from pydantic import Field

from metalswarm.features.floating.spec import NAME, is_usable
from metalswarm.settings.models.inventory_model import Model
from metalswarm.settings.sections.layout import addresses_of
from metalswarm.settings.spec import EngineRule, Fleet, HostSpec
from metalswarm.settings.values.rules import Rules, problem

_HTTPS_PORT = 443


def _address(value: str) -> str:
    with suppress(ValueError):
        found = IPv4Address(value)
        if not (found.is_multicast or found.is_loopback or found.is_unspecified or found.is_reserved):
            return value
    raise problem("is not an address for a host", "an IPv4 address without a prefix length, like 10.77.0.100")


class FloatingModel(Model):
    """Floating address of a cluster."""

    address: Annotated[str, Rules(_address)] = Field(description="an unused address in a network of the hosts")
    ports: list[Annotated[int, Field(ge=1, le=65535)]] = Field(
        default=[], description="TCP ports that the holder must serve if another host does"
    )
    pools: list[str] = Field(default=[], description="pools whose hosts can hold it; default: the managers")


Config, LEVELS = FloatingModel, ("cluster",)


def derive(fleet: Fleet, hosts: Iterable[str]) -> dict[str, dict[str, Any] | None]:
    """Return the fields that follow from other keys, and None for the hosts that cannot hold the address."""
    from metalswarm.settings.problems import Problems  # it imports the models, which import this module

    found: dict[str, dict[str, Any] | None] = dict.fromkeys(hosts)
    problems = Problems()
    used = _hosts_by_address(fleet)
    for cluster in fleet.clusters.values():
        members, path = list(fleet.members(cluster.id)), ("clusters", cluster.name, NAME)
        if not (given := members[0].features.get(NAME)):
            continue
        address, pools, known = given["address"], given["pools"], sorted({one.pool for one in members})
        for pool in sorted({*pools} - {*known}):
            problems.add((*path, "pools"), f"has no host in {cluster.name}", ", ".join(known), value=pool)
        chosen = [one for one in members if (one.pool in pools if pools else one.is_manager)]
        if address in used:
            problems.add((*path, "address"), f"belongs to {used[address]}", "an unused address", value=address)
        used[address] = f"the cluster {cluster.name}"
        for what, allowed in _outside(address, chosen):
            problems.add((*path, "address"), what, allowed, value=address)
        has_api = all(one.is_manager and one.engine is not EngineRule.KEEP for one in chosen)
        ports = list(dict.fromkeys([*given["ports"], _HTTPS_PORT])) if cluster.https else given["ports"]
        for host in chosen:
            peers = sorted(one.access.address for one in chosen if one is not host and ports)
            found[host.name] = {"api": cluster.swarm.port if has_api else 0, "peers": peers, "ports": ports}
    problems.raise_if_any()
    return found


def _hosts_by_address(fleet: Fleet) -> dict[str, str]:
    hosts = {host.access.own_address: name for name, host in fleet.unmanaged.items()}
    for name, host in fleet.hosts.items():
        hosts.update(dict.fromkeys(addresses_of(host.access.own_address, host.network), name))
    return hosts


def _outside(address: str, hosts: Sequence[HostSpec]) -> Iterator[tuple[str, str]]:
    """Check the hosts whose networks are all in the configuration. An update asks the others."""
    for host in hosts:
        if host.network and host.network.address:
            networks = [each.address for each in host.network.further] + [host.network.address]
            if not any(is_usable(address, each) for each in networks):
                what = f"is outside the networks of {host.name} ({', '.join(networks)})"
                yield what, "an address in a network or VLAN that all its hosts share"
