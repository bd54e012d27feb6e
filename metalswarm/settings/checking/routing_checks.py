"""Checks of the inventory's address, the routes and the IPv6 addresses in a pool's `network`."""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from ipaddress import IPv4Interface, IPv4Network, ip_address, ip_network

from metalswarm.settings.access import Access
from metalswarm.settings.checking.links import address_in, resolve_network
from metalswarm.settings.models.boot_model import BootModel
from metalswarm.settings.models.hardware_model import HostNetworkModel, LinkModel, VlanModel
from metalswarm.settings.models.routing_model import Ipv6Model, RouteModel
from metalswarm.settings.problems import Problems, spell
from metalswarm.settings.sections.installation import BootMethod, Dhcp
from metalswarm.settings.sections.layout import NetworkSpec
from metalswarm.settings.values.keys import Path

INSIDE_OR_ON_LINK = "an address inside, or `on_link: true` for a router outside the subnet"

_Interface = HostNetworkModel | LinkModel | VlanModel


@dataclass(frozen=True)
class RoutingChecks:
    """Checks of one pool's `network`, which is at `path`.

    :ivar parts: its VLANs and links by their paths.
    :ivar known_hosts: all names in the inventory.
    :ivar owners: user of each address so far. The IPv6 addresses of this pool are added.
    """

    path: Path
    network: HostNetworkModel
    parts: Mapping[Path, LinkModel | VlanModel]
    hosts: Sequence[Access]
    services: Sequence[BootModel]
    known_hosts: Collection[str]
    owners: dict[str, str]
    problems: Problems

    def run(self) -> None:
        self._check_host_names((*self.path, "gateways"), self.network.gateways)
        self._check_routes_behind_gateway()
        self._check_static_routes()
        self._check_dns()
        self._check_ipv6()
        before = len(self.problems.lines)
        for host in self.hosts:
            self._check_tag(host)
            self._check_inventory_address(host)
            self._check_parts(host)
            # The other hosts would mostly repeat the problem.
            if len(self.problems.lines) > before:
                break

    @property
    def _interfaces(self) -> dict[Path, _Interface]:
        return {self.path: self.network, **self.parts}

    def _check_host_names(self, path: Path, names: Collection[str]) -> None:
        for name in names:
            if name not in self.known_hosts:
                self.problems.unknown(path, name, self.known_hosts, "host in the inventory")

    def _check_tag(self, host: Access) -> None:
        if not self.network.vlan:
            return
        for boot in self.services:
            # With `none`, the subnet only chooses the service, which may be behind a router.
            answers_dhcp = boot.method is BootMethod.PXE and boot.dhcp is not Dhcp.NONE
            if boot.subnet and answers_dhcp and ip_address(host.address) in ip_network(boot.subnet):
                what = f"tags the address of {host.host}, but its network boot.subnet {boot.subnet} is untagged"
                allowed = "`boot` without `subnet` in another network, and `prefix`, `gateway` and `dns` beside `vlan`"
                self.problems.add((*self.path, "vlan"), what, allowed, value=self.network.vlan)

    def _check_inventory_address(self, host: Access) -> None:
        network, prefix_path = self.network, (*self.path, "prefix")
        spec = resolve_network(network, host, self.services)
        if not spec.address:
            if keys := [key for key in ("gateway", "gateways", "dns", "on_link") if getattr(network, key)]:
                what = f"is missing, so {host.host} uses DHCP and `{keys[0]}` has no effect"
                self.problems.add(prefix_path, what, "the prefix length of the inventory's address, like 24")
            return
        if ":" in host.address:
            what = f"is for IPv4, and {host.host} has the address {host.address}"
            self.problems.add(prefix_path, what, "IPv4 in the inventory, and `ipv6` here", value=network.prefix)
            return
        own = IPv4Interface(spec.address)
        if network.prefix:
            self._check_prefix(host, own)
        self._check_gateway(host, spec, own)
        self._check_routes(self.path, network, own)

    def _check_gateway(self, host: Access, spec: NetworkSpec, own: IPv4Interface) -> None:
        network = self.network
        if host.host in network.gateways:
            self._check_router((*self.path, "gateways", host.host), spec.gateway, own, network)
        elif spec.gateway and (network.gateway or network.prefix):
            self._check_router((*self.path, "gateway"), spec.gateway, own, network)
        elif network.gateways and not spec.gateway:
            allowed = "a gateway for each host of the pool, or `gateway` for the rest"
            self.problems.add((*self.path, "gateways", host.host), "is missing", allowed)
        elif own.network.num_addresses == 1 and not (spec.default_gateway or spec.static_routes):
            what = "is missing, so nothing reaches a host with `prefix: 32`"
            self.problems.add((*self.path, "gateway"), what, "the address of a router")

    def _check_prefix(self, host: Access, own: IPv4Interface) -> None:
        if _is_reserved(host.address, own.network):
            what = f"makes the address of {host.host} a reserved one of {own.network}"
            self.problems.add((*self.path, "prefix"), what, "the prefix of its network", value=self.network.prefix)
        for path, part in self.parts.items():
            if part.subnet and own.network.overlaps(IPv4Network(part.subnet)):
                what = f"overlaps the network of {host.host}'s inventory address ({own})"
                self.problems.add((*path, "subnet"), what, "another network", value=part.subnet)

    def _check_parts(self, host: Access) -> None:
        for path, part in self.parts.items():
            if not part.subnet:
                continue
            address = address_in(part, host)
            if address == host.address:
                what = f"gives {host.host} its inventory address {address} a second time"
                allowed = "another network; to tag the inventory's address, `network.vlan`"
                self.problems.add((*path, "subnet"), what, allowed, value=part.subnet)
            elif ":" not in address:
                self._check_routes(path, part, IPv4Interface((address, IPv4Network(part.subnet).prefixlen)))

    def _check_routes(self, path: Path, interface: _Interface, own: IPv4Interface) -> None:
        for index, route in enumerate(interface.static_routes):
            if ":" not in route.via:
                self._check_router((*path, "static_routes", index, "via"), route.via, own, interface)

    def _check_router(self, path: Path, router: str, own: IPv4Interface, interface: _Interface) -> None:
        if router == str(own.ip):
            self.problems.add(path, "is the address of a host of this pool", "a router's address", value=router)
        elif _is_reserved(router, own.network):
            self.problems.add(path, f"is reserved in {own.network}", "the address of a router", value=router)
        elif ip_address(router) not in own.network and own.network.num_addresses > 1 and not interface.on_link:
            self.problems.add(path, f"is outside of {own.network}", INSIDE_OR_ON_LINK, value=router)

    def _check_routes_behind_gateway(self) -> None:
        network, path = self.network, (*self.path, "routes")
        if not network.routes:
            return
        if not any(part.gateway for part in self.parts.values()):
            self.problems.add(path, "has no effect", "`routes` with a `gateway` in a VLAN or link, or `static_routes`")
        elif without := [one.host for one in self.hosts if not resolve_network(network, one, self.services).gateway]:
            self.problems.add(path, f"needs `boot.gateway` in the network of {without[0]}", "`boot.gateway` too")
        for destination in network.routes:
            self._check_destination(path, destination)

    def _check_static_routes(self) -> None:
        routed: dict[str, Path] = dict.fromkeys(self.network.routes, (*self.path, "routes"))
        for path, interface in self._interfaces.items():
            for index, route in enumerate(interface.static_routes):
                place = (*path, "static_routes", index)
                self._check_destination((*place, "to"), route.to)
                self._check_version((*place, "via"), route, interface.ipv6)
                if routed.setdefault(route.to, place) != place:
                    what = f"already has a route from {spell(routed[route.to])}"
                    self.problems.add((*place, "to"), what, "each network once", value=route.to)

    def _check_destination(self, path: Path, destination: str) -> None:
        """Check an entry of `routes` or `static_routes`."""
        network = ip_network(destination)
        if not network.prefixlen:
            self.problems.add(path, "is the default route", "a smaller network, or `gateway`", value=destination)
        for place, part in self.parts.items():
            if part.subnet and isinstance(network, IPv4Network) and network.subnet_of(IPv4Network(part.subnet)):
                what = f"is inside the subnet of {place[-1]}"
                self.problems.add(path, what, "a network behind a router", value=destination)

    def _check_version(self, path: Path, route: RouteModel, ipv6: Ipv6Model | None) -> None:
        version = ip_network(route.to).version
        if ip_address(route.via).version != version:
            self.problems.add(path, f"cannot route to {route.to}", f"an IPv{version} address", value=route.via)
        elif version == 6 and not ipv6:
            self.problems.add(path, "needs an IPv6 address on its interface", "`ipv6` beside it", value=route.via)
        elif ipv6 and any(address.startswith(f"{route.via}/") for address in ipv6.addresses.values()):
            self.problems.add(path, "is the address of a host of this pool", "a router's address", value=route.via)

    def _check_dns(self) -> None:
        has_ipv6 = any(interface.ipv6 for interface in self._interfaces.values())
        for server in self.network.dns:
            if ":" in server and (ip_address(server).is_link_local or not has_ipv6):
                allowed = "an IPv4 address; with `ipv6`, also an IPv6 address that is not link-local"
                self.problems.add((*self.path, "dns"), "cannot be reached", allowed, value=server)

    def _check_ipv6(self) -> None:
        sections = {(*path, "ipv6"): interface.ipv6 for path, interface in self._interfaces.items() if interface.ipv6}
        gateways = [(path, ipv6.gateway) for path, ipv6 in sections.items() if ipv6.gateway]
        for path, gateway in gateways[1:]:
            what = f"is a second default route, beside the route of {spell(gateways[0][0])}"
            self.problems.add((*path, "gateway"), what, "one", value=gateway)
        for path, ipv6 in sections.items():
            self._check_ipv6_addresses((*path, "addresses"), ipv6)

    def _check_ipv6_addresses(self, path: Path, ipv6: Ipv6Model) -> None:
        self._check_host_names(path, ipv6.addresses)
        for name in (host.host for host in self.hosts):
            if name not in ipv6.addresses:
                self.problems.add((*path, name), "is missing", "an address for each host of the pool")
                continue
            address = ipv6.addresses[name].partition("/")[0]
            if owner := "the gateway" if address == ipv6.gateway else self.owners.get(address):
                self.problems.add(
                    (*path, name), f"is the address of {owner}", "a free address", value=ipv6.addresses[name]
                )
            self.owners.setdefault(address, name)


def _is_reserved(address: str, network: IPv4Network) -> bool:
    """Return True for the network's own or broadcast address. A /31 and a /32 have neither."""
    return network.num_addresses > 2 and ip_address(address) in (network[0], network[-1])
