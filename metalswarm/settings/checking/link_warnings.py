"""Mistakes in a pool's `network` that show only after its hosts are erased.

A certain one stops the update. A probable one, which can also be part of a working configuration, gets a warning.
"""

import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from ipaddress import IPv4Network, ip_address, ip_interface

from metalswarm.settings.checking.link_checks import Part, parts_of
from metalswarm.settings.checking.links import ANY_CARD, address_in, selector_of
from metalswarm.settings.checking.networks import bridges
from metalswarm.settings.models.hardware_model import HostNetworkModel
from metalswarm.settings.problems import Problems
from metalswarm.settings.reading.parse import Intent
from metalswarm.settings.sections.layout import BOND, TAGGED
from metalswarm.settings.spec import Fleet, HostSpec
from metalswarm.settings.values.keys import Path

# Names that the kernel, systemd and biosdevname give to cards.
_CARD = re.compile(r"(eth|em|ib)\d+|(en|ib)[adiopsvPX]\d\w*|enx[0-9a-f]{12}|p\d+p\d+")


@dataclass(frozen=True)
class _Mistake:
    what: str
    allowed: str
    is_certain: bool = False

    def add_to(self, problems: Problems, path: Path, value: str | None) -> None:
        (problems.harms if self.is_certain else problems).add(path, self.what, self.allowed, value=value)


def network_warnings(intent: Intent, fleet: Fleet) -> list[str]:
    """Return the warnings for settings without problems.

    :raises SettingsError: a mistake is certain.
    """
    found = Problems()
    made = {
        name: list(parts_of(("pools", name, "network"), pool.network))
        for name, pool in intent.pools.items()
        if pool and pool.network
    }
    for name, pool in intent.pools.items():
        if not (pool and pool.system and pool.hosts):
            continue
        hosts = [fleet.hosts[host] for host in pool.hosts]
        parts = [part for part in made.get(name, ()) if part.model.subnet]
        for part in parts:
            for mistake in (*_of_addresses(part, hosts), *_of_bridges(part, hosts[0], fleet)):
                mistake.add_to(found, (*part.path, "subnet"), part.model.subnet)
            for host, address in part.model.addresses.items():
                # Pools may share one `network`, with the addresses of all their hosts.
                if host not in pool.hosts and not _has_address(fleet.hosts.get(host), address):
                    what = f"has no effect, because {host} is not in pool {name}"
                    found.add((*part.path, "addresses", host), what, "a host of this pool", value=address)
        cluster = intent.clusters.get(pool.cluster or "")
        if cluster and (interface := cluster.swarm.interface):
            where: Path = ("clusters", pool.cluster or "", "swarm", "interface")
            # Without `network`, an answer file or `user_data` may create any interface.
            if pool.network or any(part.name == interface for several in made.values() for part in several):
                for mistake in _of_interface(interface, name, pool.network or HostNetworkModel(), parts):
                    mistake.add_to(found, where, interface)
    _refuse_missing_dns(intent, fleet, found.harms)
    found.harms.raise_if_any()
    return found.lines


def _refuse_missing_dns(intent: Intent, fleet: Fleet, harms: Problems) -> None:
    hosts = (host for host in fleet.hosts.values() if host.network and host.network.prefix and not host.network.dns)
    for name in dict.fromkeys(host.pool for host in hosts):
        if (pool := intent.pools[name]) and pool.network and "dns" not in pool.network.model_fields_set:
            what = "is missing, so the installed systems cannot resolve the names of package sources"
            harms.add(("pools", name, "network", "dns"), what, "the addresses of DNS servers, or [] if they need none")


def _has_address(host: HostSpec | None, address: str) -> bool:
    further = host.network.further if host and host.network else ()
    return any(each.address.partition("/")[0] == address for each in further)


def _of_addresses(part: Part, hosts: Sequence[HostSpec]) -> Iterator[_Mistake]:
    subnet = IPv4Network(part.model.subnet)
    if inside := next((host for host in hosts if ip_address(host.access.own_address) in subnet), None):
        what = f"contains the inventory address of {inside.name}, which is on another interface"
        yield _Mistake(what, "another network")
    derived = (host for host in hosts if host.name not in part.model.addresses)
    if wrapped := [host for host in derived if _host_number(host) >= subnet.num_addresses]:
        first, more = wrapped[0], f" (and the numbers of {len(wrapped) - 1} more)" if len(wrapped) > 1 else ""
        address = address_in(part.model, first.access)
        yield _Mistake(
            f"is too small for the host number {_host_number(first)} of {first.name}{more}, which gets {address}",
            f"a larger network, or `addresses: {{{first.name}: {address}}}` beside it",
        )


def _host_number(host: HostSpec) -> int:
    """Return the host part of the last byte. The byte before it often numbers the rack."""
    own = ip_interface((host.network and host.network.address) or f"{host.access.own_address}/0")
    return int(own.ip) & int(own.hostmask) & 0xFF


def _of_bridges(part: Part, host: HostSpec, fleet: Fleet) -> Iterator[_Mistake]:
    if not host.purpose.has_docker:
        return
    own = ip_interface((host.network and host.network.address) or host.access.own_address).network
    for bridge in bridges({**fleet.docker.daemon, **host.daemon}, [own], in_swarm=bool(host.cluster)):
        if isinstance(bridge.subnet, IPv4Network) and bridge.subnet.overlaps(IPv4Network(part.model.subnet)):
            # Docker avoids the host's networks when it first takes a subnet from its pools.
            is_pooled = bridge.setting == "default-address-pools"
            result = "it cannot be added to a host that has this bridge" if is_pooled else "their routes conflict"
            allowed = f"another network, or another `docker.daemon.{bridge.setting}`"
            yield _Mistake(f"overlaps Docker's bridge {bridge}, so {result}", allowed, is_certain=not is_pooled)


def _of_interface(name: str, pool: str, network: HostNetworkModel, parts: Sequence[Part]) -> Iterator[_Mistake]:
    made = [*([BOND] if network.bond else []), *(part.name for part in parts if not part.is_card)]
    if network.vlan:
        made = [TAGGED, *(other for other in made if other != BOND)]
    if name in made:
        return
    if not _CARD.fullmatch(name):
        what = f"is not created by pool {pool}, so its hosts cannot join unless you create it"
        yield _Mistake(what, ", ".join([*made, "the name of a card"]))
    elif network.bond and selector_of(network) == ANY_CARD:
        yield _Mistake(
            f"has no address in pool {pool}, whose cards are all in {BOND}", ", ".join(made), is_certain=True
        )
    elif network.vlan and not network.links:
        yield _Mistake(f"has no address in pool {pool}, which has `vlan`", ", ".join(made), is_certain=True)
