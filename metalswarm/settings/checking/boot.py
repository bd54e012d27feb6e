"""Checks of the boot service, and what it does for each host."""

import ipaddress
from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path as Folder

import yaml

from metalswarm.settings.access import Access, BmcProtocol
from metalswarm.settings.checking.answers import check_answers, check_cloud_config
from metalswarm.settings.checking.layout_checks import check_layout, resolve_storage
from metalswarm.settings.models.boot_model import SYSTEMS, BootModel, SystemModel
from metalswarm.settings.models.hardware_model import DiskModel
from metalswarm.settings.models.stack_model import HostIntent, PoolModel
from metalswarm.settings.problems import Problems, spell
from metalswarm.settings.reading.inventory import Inventory
from metalswarm.settings.reading.parse import Intent
from metalswarm.settings.reading.yaml_files import CloudConfigLoader, read_yaml
from metalswarm.settings.sections.installation import BootMethod, BootSpec, Dhcp, InstallSpec, System
from metalswarm.settings.sections.layout import Bond
from metalswarm.settings.sections.requirements import DiskSpec
from metalswarm.settings.spec import FirmwareMode, HostFacts, OnLeave, PowerState, Purpose
from metalswarm.settings.values.keys import Path

_HERE = "here"
_WITH_ENGINE = (Purpose.SWARM, Purpose.DOCKER)
_RPM = ("almalinux-", "centos-", "rocky-")
_SMALLEST = 29


def with_boot_files(intent: Intent, root: Folder, problems: Problems) -> Intent:
    """Replace the files of `user_data` and `answers` by their content."""
    pools = {
        name: pool.model_copy(update={"user_data": _read_user_data(pool.user_data, root, problems)})
        if pool and pool.user_data
        else pool
        for name, pool in intent.pools.items()
    }
    systems = {
        name: system.model_copy(update={"answers": _read_answers(system, ("systems", name, "answers"), root, problems)})
        if system and system.answers
        else system
        for name, system in intent.systems.items()
    }
    return replace(intent, pools=pools, systems=systems)


def _read_user_data(file: str, root: Folder, problems: Problems) -> str:
    """Return checked cloud-config as YAML."""
    content = read_yaml(root / file, file, problems, CloudConfigLoader) or {}
    for key, what, allowed in check_cloud_config(content):
        problems.add(key, what, allowed, file=file)
    return yaml.safe_dump(content, sort_keys=False)


def _read_answers(system: SystemModel, path: Path, root: Folder, problems: Problems) -> str:
    assert system.answers is not None
    assert system.installer is not None
    try:
        text = (root / system.answers).read_text(encoding="utf-8")
    except OSError, ValueError:
        problems.add(path, "cannot be read", "a text file, relative to the project's directory", value=system.answers)
        return ""
    for line, what in check_answers(system.installer, text, release=system.tree or ""):
        problems.add(f"line {line}" if line else "", what, file=system.answers)
    return text


def resolve_boot(boot: BootModel, inventory: Inventory) -> BootSpec:
    """Return a boot service of checked settings."""
    access = None if boot.host == _HERE else _login(boot.host, inventory)
    media_url = (boot.media_url or "").rstrip("/")
    return BootSpec(
        boot.interface,
        access,
        boot.dhcp,
        boot.subnet or "",
        boot.gateway or "",
        tuple(boot.dns),
        boot.method,
        media_url,
    )


def _login(host: str, inventory: Inventory) -> Access:
    """Return the login of a jump host or another host of the inventory."""
    if host in inventory.facts:
        return inventory.facts[host].access
    jump = inventory.jumps.get(host)
    assert jump is not None
    return Access(host, jump.address, jump.port, jump.user, jump.key, jump.user != "root", jump.host_key)


def resolve_systems(systems: Mapping[str, SystemModel | None]) -> dict[str, System]:
    """Return all systems that pools can name."""
    return {name: system.resolve() for name, system in {**SYSTEMS, **systems}.items() if system}


def resolve_install(pool: PoolModel, own: HostIntent) -> InstallSpec | None:
    """Return what is installed on a host of the pool; None if Metalswarm does not install it."""
    if pool.system is None:
        return None
    chosen = own.disk or pool.disk
    disk = chosen.resolve() if chosen else DiskSpec()
    storage = resolve_storage(pool.storage) if pool.storage else None
    wipe = {"all": (DiskSpec(),), "system": (storage.system if storage else disk,), None: ()}
    return InstallSpec(
        pool.system,
        disk,
        tuple(each.resolve() for each in pool.wipe) if isinstance(pool.wipe, list) else wipe[pool.wipe],
        pool.user_data or "",
        storage,
    )


def check_boot(intent: Intent, inventory: Inventory, problems: Problems) -> None:
    """Add the problems between the boot services, the pools and the inventory."""
    earlier: dict[Path, BootModel] = {}
    for path, boot in intent.boot.items():
        if boot:
            _check_service(path, boot, inventory, problems)
            _check_method(path, boot, problems)
            _check_media_service(path, boot, earlier, problems)
            _check_others(path, boot, earlier, problems)
            earlier[path] = boot
    for name, pool in intent.pools.items():
        if pool:
            _check_pool(("pools", name), pool, intent, inventory, problems)
    check_layout(intent, inventory, problems)


def _check_service(path: Path, boot: BootModel, inventory: Inventory, problems: Problems) -> None:
    known = {_HERE, *inventory.jumps, *inventory.files}
    if boot.host not in known:
        problems.unknown((*path, "host"), boot.host, known, "host or entry of `jumps` in the inventory")
    if boot.dhcp is Dhcp.FULL and boot.subnet is None:
        problems.add((*path, "subnet"), "is missing, and dhcp: full needs it", "the network of the machines")
    for key, value in (("gateway", boot.gateway), *(("dns", each) for each in boot.dns)):
        if value and boot.subnet is None:
            problems.add((*path, key), "has no effect without `subnet`", "`subnet` too")
        elif value and ":" in value:
            problems.add((*path, key), "is not an IPv4 address, like `subnet`", "an IPv4 address", value=value)
        elif key == "gateway" and value and boot.subnet and not _is_in(value, boot.subnet):
            allowed = "an address inside, or `gateway` with `on_link: true` in a pool's `network`"
            problems.add((*path, key), f"is outside of its subnet {boot.subnet}", allowed, value=value)
    if boot.subnet and ipaddress.ip_network(boot.subnet).prefixlen > _SMALLEST:
        problems.add((*path, "subnet"), "is too small", f"/{_SMALLEST} or larger", value=boot.subnet)


def _check_method(path: Path, boot: BootModel, problems: Problems) -> None:
    if boot.method is not BootMethod.SSH and "interface" not in boot.model_fields_set:
        problems.add((*path, "interface"), "is missing", "the boot host's interface to the servers, or `method: ssh`")
    if boot.method is not BootMethod.PXE and boot.dhcp is not Dhcp.PROXY:
        what = f"has no effect with method: {boot.method}"
        problems.add((*path, "dhcp"), what, "only with method: pxe", value=boot.dhcp.value)


def _takes_the_rest(boot: BootModel) -> bool:
    """Return True for the service of all hosts outside the other services' networks. Rented ones share no subnet."""
    return boot.method is BootMethod.SSH and boot.subnet is None


def boot_method_of(access: Access, intent: Intent) -> BootMethod | None:
    """Return the method of a host's boot service; None without one."""
    services = sorted(filter(None, intent.boot.values()), key=lambda boot: boot.subnet is None)
    own = next((boot for boot in services if boot.subnet is None or _is_in(access.own_address, boot.subnet)), None)
    return own.method if own else None


def _check_others(path: Path, boot: BootModel, earlier: Mapping[Path, BootModel], problems: Problems) -> None:
    """Add the problems between a boot service and those before it in the list."""
    for other, theirs in earlier.items():
        if (theirs.host, theirs.interface) == (boot.host, boot.interface):
            problems.add(
                (*path, "interface"), f"is the interface of {spell(other)}", "another one", value=boot.interface
            )
        for at, each in ((other, theirs), (path, boot)):
            if each.subnet is None and not (_takes_the_rest(each) and (boot.subnet or theirs.subnet)):
                problems.add(
                    (*at, "subnet"), "is missing, and chooses one of several services", "10.77.1.0/24, for example"
                )
        if theirs.subnet and boot.subnet:
            networks = [ipaddress.ip_network(each) for each in (theirs.subnet, boot.subnet)]
            if networks[0].overlaps(networks[1]):
                problems.add(
                    (*path, "subnet"), f"overlaps the subnet of {spell(other)}", "another network", value=boot.subnet
                )


def _check_pool(path: Path, pool: PoolModel, intent: Intent, inventory: Inventory, problems: Problems) -> None:
    disks: dict[Path, DiskModel] = {("hosts", host): disk for host in pool.hosts if (disk := intent.host(host).disk)}
    to_install = {host for host in pool.hosts if pool.generation or intent.host(host).generation}
    if pool.system is None:
        _refuse_install_keys(path, pool, disks, problems)
        if to_install and any(intent.boot.values()):
            known = ", ".join(sorted({*SYSTEMS, *intent.systems}))
            problems.add((*path, "system"), "is missing, and `boot` installs this pool", known)
        return
    _check_pool_system(path, pool, pool.system, intent, problems)
    if not intent.boot:
        _ask_for_service((*path, "system"), pool, inventory, problems)
    _refuse_disk_counts({path: pool.disk, **disks}, problems)
    for at, host in enumerate(pool.hosts):
        if host in to_install and host in inventory.facts:
            _check_installable((*path, "hosts", at), inventory.facts[host], pool, intent, problems)


def _refuse_install_keys(path: Path, pool: PoolModel, disks: Mapping[Path, DiskModel], problems: Problems) -> None:
    for key in ("disk", "wipe", "user_data"):
        if getattr(pool, key):
            problems.add((*path, key), "needs a system that Metalswarm installs", "system: debian-13, for example")
    for below in disks:
        problems.add((*below, "disk"), f"needs a system in pool {path[-1]}", "system: debian-13, for example")


def _check_pool_system(path: Path, pool: PoolModel, system: str, intent: Intent, problems: Problems) -> None:
    """Check that the system is known and allowed, and has the Docker package."""
    known = {**SYSTEMS, **intent.systems}
    if system not in known:
        problems.unknown((*path, "system"), system, known, "system")
    elif system not in intent.systems:
        _check_release((*path, "system"), pool, intent, problems)
    package = intent.docker.package if intent.docker else None
    if system.startswith(_RPM) and package == "docker.io" and (pool.cluster or pool.purpose in _WITH_ENGINE):
        what = f"is docker.io, which {system} does not have"
        problems.add(("docker", "package"), what, "docker-ce")


def _ask_for_service(path: Path, pool: PoolModel, inventory: Inventory, problems: Problems) -> None:
    allowed = "boot, with a host in the servers' network and the host's interface there"
    edit = "if eth0 of this workstation leads to the servers, set `boot: {host: here, interface: eth0}`"
    if any(host in inventory.facts and not inventory.facts[host].bmc for host in pool.hosts):
        allowed, edit = "boot, with method: ssh for hosts without a BMC", "set `boot: {host: here, method: ssh}`"
    problems.add(path, "needs a boot service", allowed, value=pool.system, edit=edit)


def _refuse_disk_counts(disks: Mapping[Path, DiskModel | None], problems: Problems) -> None:
    for below, disk in disks.items():
        if disk and "count" in disk.model_fields_set:
            problems.add((*below, "disk", "count"), "is always 1 here", "kind, size, model or id")


def _check_installable(where: Path, facts: HostFacts, pool: PoolModel, intent: Intent, problems: Problems) -> None:
    """Check that a boot service on another host can identify and reach this one."""
    host, services = facts.name, [boot for boot in intent.boot.values() if boot]
    if any(boot.host == host for boot in services):
        problems.add(where, "runs the boot service and cannot install itself", "generation: 0", value=host)
    if (method := boot_method_of(facts.access, intent)) is BootMethod.SSH:
        _check_over_ssh(where, host, pool, intent, problems)
        return
    if method is BootMethod.MEDIA:
        _check_media_host(where, facts, pool, intent, problems)
    elif not facts.macs and facts.bmc and facts.bmc.protocol is BmcProtocol.REDFISH:
        what = "has no `macs` in the inventory, and Redfish cannot identify it in another way"
        problems.add(where, what, "the MAC of the card that boots", value=host)
    networks = [boot.subnet for boot in services if boot.subnet] if all(intent.boot.values()) else []
    if networks and not any(_is_in(facts.access.own_address, network) for network in networks):
        what = f"has an address outside the networks of `boot`: {', '.join(networks)}"
        allowed = "one inside, a boot service for its network, or `network.prefix` instead of `boot.subnet`"
        problems.add(where, what, allowed, value=host)


def _check_over_ssh(where: Path, host: str, pool: PoolModel, intent: Intent, problems: Problems) -> None:
    system = intent.systems.get(pool.system or "")
    if system and system.installer:
        what = f"is installed over SSH, which cannot run the installer of {pool.system}"
        problems.add(where, what, "a `system` with a disk image", value=host)
    if pool.power is PowerState.OFF:
        problems.add(where, "is installed over SSH, so it must run", "power: on, or generation: 0", value=host)


def _check_release(path: Path, pool: PoolModel, intent: Intent, problems: Problems) -> None:
    """Add a problem if the requirements refuse the system. It would show only after the installation."""
    own = pool.ready if pool.ready and "os" in pool.ready.model_fields_set else intent.ready
    allowed = own.os if own else []
    system = f"{pool.system}."
    if allowed and not any(system.startswith(f"{each}.") or f"{each}.".startswith(system) for each in allowed):
        problems.add(path, "is not allowed by `ready.os`", ", ".join(allowed), value=pool.system)


def _is_in(address: str, subnet: str) -> bool:
    return ipaddress.ip_address(address) in ipaddress.ip_network(subnet)


def _check_media_service(path: Path, boot: BootModel, earlier: Mapping[Path, BootModel], problems: Problems) -> None:
    """Add the problems of a boot service, also with those before it in the list."""
    if boot.method is BootMethod.MEDIA and boot.subnet is None:
        problems.add((*path, "subnet"), "is missing, and method: media needs it", "the network of the servers")
    url, at = boot.media_url, (*path, "media_url")
    if url is None:
        return
    if boot.method is not BootMethod.MEDIA:
        problems.add(at, f"has no effect with method: {boot.method}", "only with method: media")
    elif set(url) & set("?=#@"):
        problems.add(at, "has a query or a login, which some BMCs refuse", "a URL like http://10.9.1.2:8067")
    elif same := [other for other, theirs in earlier.items() if theirs.media_url == url]:
        problems.add(at, f"is the URL of {spell(same[0])}", "another port or address", value=url)


def _check_media_host(where: Path, facts: HostFacts, pool: PoolModel, intent: Intent, problems: Problems) -> None:
    """Add the problems of a host that is installed from a virtual CD."""

    def add(what: str, allowed: str) -> None:
        problems.add(where, f"is installed from a virtual CD, which {what}", allowed, value=facts.name)

    system = intent.systems.get(pool.system or "")
    if facts.bmc and facts.bmc.protocol is BmcProtocol.IPMI:
        add("needs Redfish", "`bmc.protocol: redfish` or `auto` in the inventory")
    if not facts.macs:
        add("needs `macs` in the inventory", "its cards' MACs, from `metalswarm discover` or by hand")
    if pool.chassis_of(intent.host(facts.name))["boot_mode"] is FirmwareMode.LEGACY:
        add("needs UEFI", "boot_mode: uefi")
    if (key := _needed_by_switch(pool)) and OnLeave.REINSTALL in (pool.on_leave, pool.on_destroy):
        add(f"lacks `network.{key}` when the host leaves", "`keep` or `off` for `on_leave` and `on_destroy`")
    if system and system.installer:
        add(f"cannot run the installer of {pool.system}", "a `system` with a disk image")


def _needed_by_switch(pool: PoolModel) -> str:
    """Return the key of `network` without which the switch may drop a host's packets; empty for none."""
    if pool.network is None:
        return ""
    return "vlan" if pool.network.vlan else "bond" if pool.network.bond is Bond.LACP else ""
