"""Checks of a pool's `network`."""

import re
import sys
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from fnmatch import fnmatchcase
from ipaddress import IPv4Network, ip_address, ip_network

import yaml

from metalswarm.settings.checking.links import address_in, links_in_order, nics_of, selector_of
from metalswarm.settings.checking.networks import overlays
from metalswarm.settings.checking.routing_checks import INSIDE_OR_ON_LINK, RoutingChecks
from metalswarm.settings.models.hardware_model import HostNetworkModel, LinkModel, VlanModel
from metalswarm.settings.models.stack_model import ClusterModel, PoolModel
from metalswarm.settings.problems import Problems
from metalswarm.settings.reading.inventory import Inventory
from metalswarm.settings.reading.parse import Intent
from metalswarm.settings.sections.layout import BOND, TAGGED
from metalswarm.settings.sections.requirements import NicSpec
from metalswarm.settings.sections.swarm import SwarmSpec
from metalswarm.settings.values.keys import Path

_TAKEN_NAMES = re.compile(rf"{BOND}|(lan|lo|docker|eth|eno)\d*|en[psx]\d\w*|docker_gwbridge")
# Names that other tools give to a VLAN, with its id.
_USUAL_NAMES = re.compile(r"(?:vlan|.+\.)(\d+)")


@dataclass(frozen=True)
class Part:
    """A VLAN, or an entry of `links`."""

    path: Path
    model: LinkModel | VlanModel
    mtu: int

    @property
    def name(self) -> str:
        return str(self.path[-1])

    @property
    def is_card(self) -> bool:
        return isinstance(self.model, LinkModel) and not self.model.bond


def parts_of(path: Path, network: HostNetworkModel | LinkModel) -> Iterator[Part]:
    """Yield the VLANs and links below a path."""
    for name, vlan in network.vlans.items():
        yield Part((*path, "vlans", name), vlan, vlan.mtu or network.mtu)
    for name, link in network.links.items() if isinstance(network, HostNetworkModel) else ():
        yield Part((*path, "links", name), link, link.mtu)
        yield from parts_of((*path, "links", name), link)


def check_networks(intent: Intent, inventory: Inventory, problems: Problems) -> None:
    """Add the problems of all pools."""
    networks = {name: (pool, pool.network) for name, pool in intent.pools.items() if pool and pool.network}
    # A BMC behind a jump host may be in another network with the same addresses.
    bmcs = {name: facts.bmc for name, facts in inventory.facts.items() if facts.bmc and not facts.bmc.jump}
    owners = {bmc.address: f"the BMC of {name}" for name, bmc in bmcs.items()}
    for _, network in networks.values():
        owners |= {part.model.gateway: "the gateway" for part in parts_of((), network) if part.model.gateway}
    owners |= {facts.access.address: name for name, facts in inventory.facts.items()}
    for name, (pool, network) in networks.items():
        path: Path = ("pools", name, "network")
        parts, cluster = list(parts_of(path, network)), intent.clusters.get(pool.cluster or "")
        if "network" in (yaml.safe_load(pool.user_data or "") or {}):
            problems.add(path, "cannot be combined with the key `network` in `user_data`", "one of the two")
        _check_cards(path, pool, network, problems)
        _check_parts(parts, _taken_subnets(pool, cluster, intent), problems)
        _check_gateways(parts, problems)
        for part in parts:
            _check_addresses(part, pool, inventory, owners, problems)
        _check_routing(path, pool, intent, inventory, owners, problems)
        if cluster:
            _SwarmLink(path, network, parts, pool.cluster or "", cluster, problems).run(intent)


def _check_routing(
    path: Path, pool: PoolModel, intent: Intent, inventory: Inventory, owners: dict[str, str], problems: Problems
) -> None:
    assert pool.network
    parts = {part.path: part.model for part in parts_of(path, pool.network)}
    hosts = [inventory.facts[host].access for host in pool.hosts if host in inventory.facts]
    services = [boot for boot in intent.boot.values() if boot]
    RoutingChecks(path, pool.network, parts, hosts, services, inventory.files, owners, problems).run()


def _check_cards(path: Path, pool: PoolModel, network: HostNetworkModel, problems: Problems) -> None:
    links: dict[Path, HostNetworkModel | LinkModel] = {path: network}
    links |= {(*path, "links", name): link for name, link in links_in_order(network)}
    earlier: dict[Path, HostNetworkModel | LinkModel] = {}
    for place, link in links.items():
        count = nics_of(link).count.exactly or 0
        if count < 2 if link.bond else count != 1:
            allowed = "1 without a bond, or a number from 2 with one"
            problems.add((*place, "nics", "count"), "does not fit `bond`", allowed)
        if place != path and (mac := selector_of(link).mac) and count * len(pool.hosts) > 1:
            what = f"matches one card, and the pool needs {count * len(pool.hosts)}"
            problems.add((*place, "nics", "mac"), what, "`name` or `speed` instead", value=mac)
        for other, its in earlier.items():
            if _includes(selector_of(its), selector_of(link)):
                allowed = "a `name` of its own, or a `speed` like {exactly: 1Gb/s}; a plain speed is a minimum"
                problems.add((*other, "nics"), f"also takes the cards of {place[-1]}", allowed)
        # Without either key, it has the card that booted.
        if place != path or link.nics or link.bond:
            earlier[place] = link
        ids = {network.vlan: "the inventory's address"} if link is network else {}
        for name, vlan in link.vlans.items():
            if ids.setdefault(vlan.id, name) != name:
                problems.add((*place, "vlans", name, "id"), f"is the id of {ids[vlan.id]}", "another id", value=vlan.id)
            if (vlan.mtu or 0) > link.mtu:
                what = "is above the MTU of the cards"
                problems.add((*place, "vlans", name, "mtu"), what, f"at most {link.mtu}", value=vlan.mtu)


def _includes(wide: NicSpec, narrow: NicSpec) -> bool:
    """Return True if each card that matches `narrow` certainly matches `wide`."""
    speed = narrow.speed
    ends = (speed.exactly or speed.at_least or 0, speed.exactly or speed.at_most or sys.maxsize) if speed else ()
    # Only a star also matches everything that a wildcard of the other glob does.
    by_glob = not re.search(r"[?\[]", wide.name) and fnmatchcase(re.sub(r"\[.*\]", "?", narrow.name), wide.name)
    return (
        wide.mac in ("", narrow.mac)
        and (wide.name in ("", narrow.name) or by_glob)
        and (wide.speed is None or (bool(ends) and all(map(wide.speed.fits, ends))))
    )


def _taken_subnets(pool: PoolModel, cluster: ClusterModel | None, intent: Intent) -> dict[str, str]:
    taken = {f"boot.subnet {boot.subnet}": boot.subnet for boot in intent.boot.values() if boot and boot.subnet}
    taken |= {"reserved addresses": "224.0.0.0/3", "the loopback network": "127.0.0.0/8"}
    # The default is so large that only its start is used.
    if cluster and cluster.swarm.address_pool != SwarmSpec.address_pool:
        taken[f"the address_pool of {pool.cluster}"] = cluster.swarm.address_pool
    return taken


def _check_parts(parts: list[Part], taken: Mapping[str, str], problems: Problems) -> None:
    """:param taken: subnets by their description."""
    names: set[str] = set()
    for part in parts:
        model = part.model
        if _TAKEN_NAMES.fullmatch(part.name) or part.name in names:
            problems.add(part.path, "is the name of another interface", "a name like swarm or vlan20")
        names.add(part.name)
        if model.subnet is None:
            needs_subnet = any((model.gateway, model.addresses, model.static_routes, model.ipv6))
            if needs_subnet or (isinstance(model, LinkModel) and not model.vlans):
                problems.add((*part.path, "subnet"), "is missing", "the untagged network, or only `vlans`")
            continue
        for other, subnet in taken.items():
            if ip_network(subnet).overlaps(ip_network(model.subnet)):
                problems.add((*part.path, "subnet"), f"overlaps {other}", "another network", value=model.subnet)
        taken = {**taken, f"the subnet of {part.name}": model.subnet}


def _check_gateways(parts: list[Part], problems: Problems) -> None:
    routers = [part for part in parts if part.model.gateway]
    for part in routers:
        place, gateway, subnet = (*part.path, "gateway"), str(part.model.gateway), part.model.subnet
        if part is not routers[0]:
            problems.add(
                place, f"is a second default route, beside the route of {routers[0].name}", "one", value=gateway
            )
        elif subnet and not _may_route(gateway, subnet, on_link=part.model.on_link):
            problems.add(place, f"is not a host's address in {subnet}", INSIDE_OR_ON_LINK, value=gateway)


def _may_route(gateway: str, subnet: str, *, on_link: bool) -> bool:
    is_outside = ":" not in gateway and ip_address(gateway) not in IPv4Network(subnet)
    return on_link if is_outside else _is_host_in(gateway, subnet)


def _is_host_in(address: str, subnet: str) -> bool:
    network = IPv4Network(subnet)
    return ip_address(address) in network and ip_address(address) not in (network[0], network[-1])


def _check_addresses(
    part: Part, pool: PoolModel, inventory: Inventory, owners: dict[str, str], problems: Problems
) -> None:
    """:param owners: user of each address so far. Those of this pool are added."""
    model = part.model
    for host in (host for host in model.addresses if host not in inventory.files):
        problems.unknown((*part.path, "addresses"), host, inventory.files, "host in the inventory")
    for host in (host for host in pool.hosts if model.subnet and host in inventory.facts):
        address = address_in(model, inventory.facts[host].access)
        is_usable = _is_host_in(address, str(model.subnet))
        if is_usable and owners.setdefault(address, host) == host:
            continue
        if host in model.addresses:
            what = f"is the address of {owners[address]}" if is_usable else f"is not a host's address in {model.subnet}"
            problems.add((*part.path, "addresses", host), what, "a free address of `subnet`", value=address)
        else:
            whose = f"the address of {owners[address]}" if is_usable else "reserved"
            what = f"gives {host} the address {address}, which is {whose}"
            allowed = f"another network, or `addresses: {{{host}: ADDRESS}}` beside it"
            problems.add((*part.path, "subnet"), what, allowed, value=model.subnet)


def _link_names(intent: Intent, cluster_id: str) -> set[str]:
    """Return the links and VLANs that any pool of a cluster declares."""
    networks = [pool.network for pool in intent.pools.values() if pool and pool.cluster == cluster_id and pool.network]
    return {part.name for network in networks for part in parts_of((), network)}


@dataclass(frozen=True)
class _SwarmLink:
    """Checks of one pool's `network`, which is at `path`, against the swarm of its cluster."""

    path: Path
    network: HostNetworkModel
    parts: list[Part]
    cluster_id: str
    cluster: ClusterModel
    problems: Problems

    def run(self, intent: Intent) -> None:
        """Check that the swarm's interface exists, carries its packets, and is outside of its ingress network."""
        interface = self.cluster.swarm.interface or ""
        if interface == BOND or interface in _link_names(intent, self.cluster_id):
            used = self.check_declared_interface(interface)
        else:
            used = self.check_foreign_name(interface)
        self.check_mtu(used)
        self.check_ingress(used)

    def check_declared_interface(self, interface: str) -> Part | None:
        """Check an interface that some pool declares. Return the link or VLAN of this name."""
        used = next((part for part in self.parts if part.name == interface), None)
        if used is None:
            if not (interface == BOND and self.network.bond):
                what = f"has no interface {interface}, which its swarm uses"
                self.problems.add(self.path, what, "a `bond` or VLAN of this name")
            elif self.network.vlan:
                self._refuse("interface", interface, f"has no address in pool {self.path[1]}, which has `vlan`", TAGGED)
        elif not used.model.subnet:
            what = "is missing, and the swarm uses this interface"
            self.problems.add((*used.path, "subnet"), what, "its untagged network")
        elif used.is_card:
            what = f"is a single card in pool {self.path[1]}, which keeps the name that the system gives it"
            self._refuse("interface", interface, what, "that name, like eno2")
        return used

    def check_foreign_name(self, interface: str) -> Part | None:
        """Refuse the name that other tools would give to one of the VLANs, and return that VLAN."""
        usual = _USUAL_NAMES.fullmatch(interface)
        if usual and usual[1] == str(self.network.vlan):
            self._refuse("interface", interface, f"is not created by pool {self.path[1]}", TAGGED)
        for part in self.parts:
            if usual and isinstance(part.model, VlanModel) and str(part.model.id) == usual[1]:
                self._refuse("interface", interface, f"is not created by pool {self.path[1]}", part.name)
                return part
        return None

    def check_mtu(self, used: Part | None) -> None:
        wanted, most = self.cluster.swarm.mtu or 1500, self.network.mtu
        if used:
            most = used.mtu
        elif self.cluster.swarm.interface:
            # The name of a card does not tell its link.
            most = max([most, *(part.mtu for part in self.parts if part.is_card)])
        if wanted > most:
            self._refuse("mtu", wanted, f"is above the MTU of pool {self.path[1]}", f"at most {most}")

    def check_ingress(self, used: Part | None) -> None:
        # Other networks are refused only before the swarm is created; see :func:`network_conflicts`.
        if self.cluster.swarm.address_pool != SwarmSpec.address_pool or "networks" in self.cluster.override:
            return
        ingress = overlays(self.cluster.swarm, {})["ingress"]
        for part in self.parts:
            subnet = part.model.subnet
            if subnet and (part == used or part.model.gateway) and ingress.overlaps(ip_network(subnet)):
                what = f"overlaps the ingress network of {self.cluster_id} ({ingress}), so published ports fail there"
                allowed = f"another network or `swarm.address_pool`; to accept it: clusters.{self.cluster_id}.override"
                self.problems.add((*part.path, "subnet"), what, f"{allowed}: [networks]", value=subnet)

    def _refuse(self, key: str, value: str | int, what: str, allowed: str) -> None:
        self.problems.add(("clusters", self.cluster_id, "swarm", key), what, allowed, value=value)
