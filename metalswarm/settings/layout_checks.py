"""Checks of a pool's `storage`, `network` and `bios`, and what they mean for each host."""

from __future__ import annotations

import re
from collections.abc import Iterable
from dataclasses import replace
from ipaddress import IPv4Network, ip_address, ip_network
from typing import TYPE_CHECKING

import yaml

from metalswarm.settings.access import BmcProtocol
from metalswarm.settings.boot_model import SYSTEMS, BootModel
from metalswarm.settings.layout import BOND, NetworkSpec, StorageSpec, VlanSpec
from metalswarm.settings.problems import Path, Problems
from metalswarm.settings.requirements import Amount, DiskSpec, NicSpec
from metalswarm.settings.swarm import SwarmSpec

if TYPE_CHECKING:
    from metalswarm.settings.inventory import Inventory
    from metalswarm.settings.parse import Intent
    from metalswarm.settings.stack_model import HostNetworkModel, PoolModel, StorageModel

__all__ = ["check_layout", "resolve_network", "resolve_storage"]

# Prefixes of the built-in systems that can have each key. The boot service checks other images.
_SUPPORTED = {"storage": ("debian-",), "network": ("debian-", "ubuntu-")}
_TAKEN_NAMES = re.compile(rf"{BOND}|(lan|lo|docker|eth|eno)\d*|en[psx]\d\w*|docker_gwbridge")
_SYSTEM_FOLDERS = ("", "/boot", "/etc", "/root", "/run", "/usr", "/var", "/var/lib", "/var/log")
_ANSWER_FILE = 'an answer file that sets it up; see "Answer files" in installation.md'


def _count(amount: Amount) -> int:
    """Return a count that is written as a number or as `exactly`; 0 for a range."""
    return amount.exactly or (amount.at_least or 0 if amount.at_most is None else 0)


def resolve_storage(storage: StorageModel) -> StorageSpec:
    system, docker = (
        replace(disks.resolve(), count=Amount(exactly=_count(disks.count))) if disks else None
        for disks in (storage.system, storage.docker)
    )
    assert system is not None
    return StorageSpec(system, docker)


def _nics(network: HostNetworkModel) -> NicSpec | None:
    if not (network.nics or network.bond):
        return None
    given = network.nics and "count" in network.nics.model_fields_set
    count = _count(network.nics.count) if network.nics and given else 2 if network.bond else 1
    return replace(network.nics.resolve() if network.nics else NicSpec(), count=Amount(exactly=count))


def _in_vlan(address: str, subnet: str) -> str:
    """Return the address with the same host number in another network."""
    network = IPv4Network(subnet)
    return str(network[int(ip_address(address)) & int(network.hostmask)])


def resolve_network(network: HostNetworkModel, address: str, services: Iterable[BootModel | None]) -> NetworkSpec:
    """Return the network of the host with this address.

    :param services: all boot services. That of the host's network has its prefix length, gateway and DNS servers.
    """
    vlans = tuple(
        VlanSpec(
            name, vlan.id, f"{_in_vlan(address, vlan.subnet)}/{vlan.subnet.split('/')[1]}", vlan.mtu or network.mtu
        )
        for name, vlan in sorted(network.vlans.items())
    )
    spec = NetworkSpec(network.mtu, nics=_nics(network), bond=network.bond, vlans=vlans)
    for boot in services:
        if boot and boot.subnet and ip_address(address) in ip_network(boot.subnet):
            own = f"{address}/{ip_network(boot.subnet).prefixlen}"
            return replace(spec, address=own, gateway=boot.gateway or "", dns=tuple(boot.dns))
    return spec


def check_layout(intent: Intent, inventory: Inventory, problems: Problems) -> None:
    """Add the problems of all pools."""
    owners = {facts.access.address: name for name, facts in inventory.facts.items()}
    for name, pool in intent.pools.items():
        if pool is None:
            continue
        path: Path = ("pools", name)
        for key in (key for key in _SUPPORTED if getattr(pool, key)):
            _check_system((*path, key), pool, intent, problems)
        if pool.storage:
            _check_storage(path, pool, pool.storage, intent, problems)
        if pool.network:
            _check_network((*path, "network"), pool, pool.network, intent, problems)
            _check_addresses((*path, "network", "vlans"), pool, pool.network, inventory, owners, problems)
        facts = [inventory.facts[host] for host in pool.hosts if host in inventory.facts] if pool.bios else []
        if without := [each.name for each in facts if not each.bmc or each.bmc.protocol is BmcProtocol.IPMI]:
            what = f"needs Redfish, but the inventory has IPMI or no BMC for {', '.join(without)}"
            problems.add((*path, "bios"), what, "hosts with `bmc.protocol: redfish` or `auto`")


def _check_system(path: Path, pool: PoolModel, intent: Intent, problems: Problems) -> None:
    own = intent.systems.get(pool.system or "")
    if pool.system is None:
        problems.add(path, "needs a system that Metalswarm installs", "system: debian-13, for example")
    elif own.installer if own else pool.system in SYSTEMS and not pool.system.startswith(_SUPPORTED[str(path[-1])]):
        problems.add(path, f"is not supported with {pool.system}", f"system: debian-13, or {_ANSWER_FILE}")


def _check_storage(path: Path, pool: PoolModel, storage: StorageModel, intent: Intent, problems: Problems) -> None:
    for key, disks in (("system", storage.system), ("docker", storage.docker)):
        if disks and _count(disks.count) not in (1, 2):
            problems.add((*path, "storage", key, "count"), "is not supported", f"1, 2 for a mirror, or {_ANSWER_FILE}")
    if storage.docker:
        system, docker = (replace(disks.resolve(), count=Amount()) for disks in (storage.system, storage.docker))
        if docker in (system, DiskSpec(count=Amount())):
            problems.add((*path, "storage", "docker"), "also takes the system's disks", "a `kind` or `size` of its own")
        root = intent.docker.data_root if intent.docker else None
        if root and (root.rstrip("/") in _SYSTEM_FOLDERS or not re.fullmatch(r"[\w./-]+", root)):
            what, allowed = f"cannot be the mount point of {path[-1]}'s disk", "a directory of its own, without spaces"
            problems.add(("docker", "daemon", "data-root"), what, allowed, value=root)
    with_disk = [("hosts", host) for host in pool.hosts if (own := intent.hosts.get(host)) and own.disk]
    for place in (*([path] if pool.disk else []), *with_disk):
        problems.add((*place, "disk"), f"cannot be combined with `storage` of pool {path[-1]}", "one of the two")


def _check_network(path: Path, pool: PoolModel, network: HostNetworkModel, intent: Intent, problems: Problems) -> None:
    nics = _nics(network)
    count = nics.count.exactly or 0 if nics else 1
    if count < 2 if network.bond else count != 1:
        problems.add((*path, "nics", "count"), "does not fit `bond`", "1 without a bond, or a number from 2 with one")
    if "network" in (yaml.safe_load(pool.user_data or "") or {}):
        problems.add(path, "cannot be combined with the key `network` in `user_data`", "one of the two")
    taken = {f"boot.subnet {boot.subnet}": boot.subnet for boot in intent.boot.values() if boot and boot.subnet}
    taken |= {"reserved addresses": "224.0.0.0/3", "the loopback network": "127.0.0.0/8"}
    cluster = intent.clusters.get(pool.cluster or "")
    # The default is so large that only its start is used.
    if cluster and cluster.swarm.address_pool != SwarmSpec.address_pool:
        taken[f"the address_pool of {pool.cluster}"] = cluster.swarm.address_pool
    ids: dict[int, str] = {}
    for name, vlan in network.vlans.items():
        place = (*path, "vlans", name)
        if _TAKEN_NAMES.fullmatch(name):
            problems.add(place, "is the name of another interface", "a name like swarm or vlan20")
        if ids.setdefault(vlan.id, name) != name:
            problems.add((*place, "id"), f"is that of {ids[vlan.id]}", "another id", value=vlan.id)
        if (vlan.mtu or 0) > network.mtu:
            problems.add((*place, "mtu"), "is above the MTU of the cards", f"at most {network.mtu}", value=vlan.mtu)
        for other, subnet in taken.items():
            if ip_network(subnet).overlaps(ip_network(vlan.subnet)):
                problems.add((*place, "subnet"), f"overlaps {other}", "another network", value=vlan.subnet)
        taken[f"the subnet of {name}"] = vlan.subnet
    if cluster:
        interface = cluster.swarm.interface or ""
        used = network.vlans.get(interface)
        others = [other.network for other in intent.pools.values() if other and other.cluster == pool.cluster]
        is_made = interface == BOND or any(interface in other.vlans for other in others if other)
        if is_made and not (used or (interface == BOND and network.bond)):
            problems.add(path, f"has no interface {interface}, which its swarm uses", "a `bond` or VLAN of this name")
        most = (used and used.mtu) or network.mtu
        if (cluster.swarm.mtu or 1500) > most:
            where: Path = ("clusters", pool.cluster or "", "swarm", "mtu")
            what = f"is above the MTU of pool {path[1]}"
            problems.add(where, what, f"at most {most}", value=cluster.swarm.mtu or 1500)


def _check_addresses(
    path: Path,
    pool: PoolModel,
    network: HostNetworkModel,
    inventory: Inventory,
    owners: dict[str, str],
    problems: Problems,
) -> None:
    """:param owners: host of each address so far. Those of this pool are added."""
    for name, vlan in network.vlans.items():
        subnet = IPv4Network(vlan.subnet)
        for host in (host for host in pool.hosts if host in inventory.facts):
            address = _in_vlan(inventory.facts[host].access.address, vlan.subnet)
            reserved = address in (str(subnet.network_address), str(subnet.broadcast_address))
            if reserved or owners.setdefault(address, host) != host:
                whose = "reserved" if reserved else f"that of {owners[address]}"
                what = f"gives {host} the address {address}, which is {whose}"
                problems.add((*path, name, "subnet"), what, "a larger network", value=vlan.subnet)
