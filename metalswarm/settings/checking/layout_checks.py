"""Checks of a pool's `storage`, `network` and `bios`, and what they mean for each host."""

import re
from dataclasses import replace

from metalswarm.settings.access import BmcProtocol
from metalswarm.settings.checking.link_checks import check_networks
from metalswarm.settings.checking.links import exact_count
from metalswarm.settings.models.boot_model import SYSTEMS
from metalswarm.settings.models.hardware_model import StorageModel
from metalswarm.settings.models.stack_model import PoolModel
from metalswarm.settings.problems import Problems
from metalswarm.settings.reading.inventory import Inventory
from metalswarm.settings.reading.parse import Intent
from metalswarm.settings.sections.layout import StorageSpec
from metalswarm.settings.sections.requirements import Amount, DiskSpec
from metalswarm.settings.values.keys import Path

# Prefixes of the built-in systems that can have each key. The boot service checks other images.
_SUPPORTED = {"storage": ("debian-",), "network": ("debian-", "ubuntu-")}
_SYSTEM_FOLDERS = ("", "/boot", "/etc", "/root", "/run", "/usr", "/var", "/var/lib", "/var/log")
_ANSWER_FILE = 'an answer file that sets it up; see "Answer files" in the manual'


def resolve_storage(storage: StorageModel) -> StorageSpec:
    system, docker = (
        replace(disks.resolve(), count=Amount(exactly=exact_count(disks.count))) if disks else None
        for disks in (storage.system, storage.docker)
    )
    assert system is not None
    return StorageSpec(system, docker)


def check_layout(intent: Intent, inventory: Inventory, problems: Problems) -> None:
    """Add the problems of all pools."""
    for name, pool in intent.pools.items():
        if pool is None:
            continue
        path: Path = ("pools", name)
        for key in (key for key in _SUPPORTED if getattr(pool, key)):
            _check_system((*path, key), pool, intent, problems)
        if pool.storage:
            _check_storage(path, pool, pool.storage, intent, problems)
        facts = [inventory.facts[host] for host in pool.hosts if host in inventory.facts] if pool.bios else []
        if without := [each.name for each in facts if not each.bmc or each.bmc.protocol is BmcProtocol.IPMI]:
            what = f"needs Redfish, but the inventory has IPMI or no BMC for {', '.join(without)}"
            problems.add((*path, "bios"), what, "hosts with `bmc.protocol: redfish` or `auto`")
    check_networks(intent, inventory, problems)


def _check_system(path: Path, pool: PoolModel, intent: Intent, problems: Problems) -> None:
    own = intent.systems.get(pool.system or "")
    if pool.system is None:
        problems.add(path, "needs a system that Metalswarm installs", "system: debian-13, for example")
    elif own.installer if own else pool.system in SYSTEMS and not pool.system.startswith(_SUPPORTED[str(path[-1])]):
        problems.add(path, f"is not supported with {pool.system}", f"system: debian-13, or {_ANSWER_FILE}")


def _check_storage(path: Path, pool: PoolModel, storage: StorageModel, intent: Intent, problems: Problems) -> None:
    for key, disks in (("system", storage.system), ("docker", storage.docker)):
        if disks and exact_count(disks.count) not in (1, 2):
            problems.add((*path, "storage", key, "count"), "is not supported", f"1, 2 for a mirror, or {_ANSWER_FILE}")
    if storage.docker:
        system, docker = (replace(disks.resolve(), count=Amount()) for disks in (storage.system, storage.docker))
        if docker in (system, DiskSpec(count=Amount())):
            problems.add((*path, "storage", "docker"), "also takes the system's disks", "a `kind` or `size` of its own")
        root = intent.docker.data_root if intent.docker else None
        if root and (root.rstrip("/") in _SYSTEM_FOLDERS or not re.fullmatch(r"[\w./-]+", root)):
            what, allowed = f"cannot be the mount point of {path[-1]}'s disk", "a directory of its own, without spaces"
            problems.add(("docker", "daemon", "data-root"), what, allowed, value=root)
    with_disk = [("hosts", host) for host in pool.hosts if intent.host(host).disk]
    for place in (*([path] if pool.disk else []), *with_disk):
        problems.add((*place, "disk"), f"cannot be combined with `storage` of pool {path[-1]}", "one of the two")
