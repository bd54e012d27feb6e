"""Reading and checking of inventory files."""

import ssl
from collections.abc import Callable, Hashable, Iterable, Mapping
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

from metalswarm.settings.access import Access, BmcAddress, BmcProtocol, IpmiDriver, Jump
from metalswarm.settings.models.inventory_model import (
    BmcDefaults,
    BmcModel,
    Defaults,
    HostModel,
    InventoryModel,
    JumpModel,
    RackModel,
)
from metalswarm.settings.problems import PROGRAM, REMOVE, Problems
from metalswarm.settings.reading.parse import read_entries, read_section
from metalswarm.settings.reading.yaml_files import read_yaml
from metalswarm.settings.spec import HostFacts
from metalswarm.settings.values.identifiers import serial_key, uuid_key

MOST_HOSTS = 10_000
"""Largest number of hosts in the inventory of a stack."""

_IPMI_PORT, _REDFISH_PORT, _HTTP_PORT = 623, 443, 80
_OF_REDFISH = ("fingerprint", "ca", "plain_http", "system")


def read_bmc(
    name: str, host: HostModel, common: BmcDefaults, root: Path, problems: Problems, file: str
) -> BmcAddress | None:
    """Return the BMC of a host; None if it has none or its settings are invalid.

    :param root: the project's folder; the path of `ca` is relative to it.
    """
    own = host.bmc
    if own.absent or own.address is None:
        return None
    protocol = _protocol(own, common)
    before = len(problems.lines)
    _check(name, own, common, root, problems, file)
    credentials = own.credentials or common.credentials
    if credentials is None:
        problems.add(
            ("hosts", name, "bmc"),
            "has no credentials",
            "credentials: <profile> here, in racks.<rack>.bmc or in defaults.bmc",
            file=file,
        )
    if credentials is None or len(problems.lines) > before:
        return None
    driver = own.driver or common.driver or IpmiDriver.BUILTIN
    if protocol is BmcProtocol.IPMI:
        return BmcAddress(name, own.address, _port(own, common, protocol), protocol, credentials, driver=driver)
    plain = _first(own.plain_http, common.plain_http, False)
    usual = _HTTP_PORT if plain else _REDFISH_PORT
    return BmcAddress(
        name,
        own.address,
        _port(own, common, protocol, usual),
        protocol,
        credentials,
        redfish_port=own.redfish_port or _redfish_port(common) or usual if protocol is BmcProtocol.AUTO else 443,
        fingerprint=own.fingerprint or "",
        ca="" if own.fingerprint or plain else own.ca or common.ca or "",
        plain_http=plain,
        system=own.system or "",
        # A BMC with several systems finds the host's by serial number or UUID.
        serial="" if own.system else host.serial or "",
        uuid="" if own.system else host.uuid or "",
        driver=driver if protocol is BmcProtocol.AUTO else IpmiDriver.BUILTIN,
    )


def _port(own: BmcModel, common: BmcDefaults, protocol: BmcProtocol, redfish: int = _REDFISH_PORT) -> int:
    if protocol is BmcProtocol.REDFISH:
        return own.port or _redfish_port(common) or redfish
    # A default port applies to the default protocol only. With `auto`, `port` is the IPMI port.
    return own.port or (None if common.protocol is BmcProtocol.REDFISH else common.port) or _IPMI_PORT


def _redfish_port(common: BmcDefaults) -> int | None:
    """Return the default Redfish port."""
    return (common.port if common.protocol is BmcProtocol.REDFISH else None) or common.redfish_port


def _check(name: str, own: BmcModel, common: BmcDefaults, root: Path, problems: Problems, file: str) -> None:
    path, protocol = ("hosts", name, "bmc"), _protocol(own, common)

    def refuse(key: str, what: str, allowed: str, edit: str = "") -> None:
        problems.add((*path, key), what, allowed, file=file, edit=edit)

    if protocol is BmcProtocol.IPMI:
        for key in _OF_REDFISH:
            if getattr(own, key):
                refuse(key, "applies to Redfish only", "protocol: redfish or auto in the same entry")
    if own.driver and protocol is BmcProtocol.REDFISH:
        refuse("driver", "applies to IPMI only", "protocol: ipmi or auto", REMOVE)
    if own.redfish_port and protocol is not BmcProtocol.AUTO:
        refuse("redfish_port", f"has no effect with protocol {protocol}", "port; or protocol: auto", REMOVE)
    plain = _first(own.plain_http, common.plain_http, False)
    if own.fingerprint and (own.ca or plain):
        refuse("ca" if own.ca else "plain_http", "cannot be combined with fingerprint", "one of the two")
    elif own.ca and plain:
        refuse("ca", "cannot be combined with plain_http", "one of the two")
    if protocol is not BmcProtocol.IPMI and not own.fingerprint and not plain:
        _check_authority(
            (*path, "ca") if own.ca else ("defaults", "bmc", "ca"), own.ca or common.ca, root, problems, file
        )


def _check_authority(path: tuple[str, ...], ca: str | None, root: Path, problems: Problems, file: str) -> None:
    if ca is None:
        return
    try:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.load_verify_locations(cafile=root / ca)
    except OSError as error:  # includes ssl.SSLError, for a file without a certificate
        why = error.strerror if not isinstance(error, ssl.SSLError) else "no certificate in it"
        problems.add(path, f"cannot be used ({why})", "the authority's certificate in PEM", value=ca, file=file)


def read_racks(data: Mapping[str, Any], problems: Problems, file: str) -> dict[str, RackModel]:
    """Return the racks of one file. A rack without hosts in that file is refused as a typing error."""
    raw, hosts = data.get("racks") or {}, data.get("hosts")
    if not isinstance(raw, Mapping):
        problems.add(("racks",), "has the wrong type", "a map keyed by rack", value=raw, file=file)
        return {}
    entries = hosts.values() if isinstance(hosts, Mapping) else ()
    used = {str(entry["rack"]) for entry in entries if isinstance(entry, Mapping) and entry.get("rack")}
    racks = {}
    for name, entry in raw.items():
        if name not in used:
            problems.unknown(("racks", str(name)), str(name), used, "rack of a host of this file", file=file)
        model = problems.read(RackModel, {} if entry is None else entry, ("racks", str(name)), file=file)
        if model:
            racks[str(name)] = model
    return racks


def bmc_defaults(rack: RackModel, common: BmcDefaults) -> BmcDefaults:
    """Return the defaults for the BMCs of a rack: values of the rack replace those of the file."""
    given = rack.bmc.model_dump(exclude_none=True)
    merged = {**common.model_dump(exclude_none=True), **given}
    before, after = _protocol(common), _protocol(rack.bmc, common)
    if before is not after and BmcProtocol.REDFISH in (before, after) and "port" not in given:
        # A port applies only to its protocol. `auto` has one port for each.
        port = merged.pop("port", None)
        if before is BmcProtocol.REDFISH and port:
            merged.setdefault("redfish_port", port)
    return BmcDefaults.model_validate(merged)


def _protocol(*defaults: BmcDefaults) -> BmcProtocol:
    return next((one.protocol for one in defaults if one.protocol), BmcProtocol.IPMI)


@dataclass
class Inventory:
    """The hosts of all files.

    :ivar facts: valid hosts.
    :ivar files: the file of each host, valid or not.
    :ivar jumps: jump hosts; an invalid one is None.
    :ivar complete: every file could be read. Otherwise an unknown name may be defined in an unreadable file.
    :ivar blank_by_default: hosts that have `blank` from `defaults`.
    """

    facts: dict[str, HostFacts] = field(default_factory=dict)
    files: dict[str, str] = field(default_factory=dict)
    jumps: dict[str, Jump | None] = field(default_factory=dict)
    complete: bool = True
    blank_by_default: list[str] = field(default_factory=list)


@dataclass(frozen=True)
class _Part:
    file: str
    defaults: Defaults
    hosts: dict[str, HostModel]
    racks: dict[str, BmcDefaults]


def read_inventory(files: Iterable[str | Mapping[str, Any]], root: Path, problems: Problems) -> Inventory:
    """Read inventory files, and add their errors to `problems`.

    :param files: paths below the project's folder `root`; or their content, which a program gives.
    """
    inventory = Inventory()
    parts = [part for file in files if (part := _read(file, root, inventory, problems))]
    for part in parts:
        for name, host in part.hosts.items():
            facts = _resolve(name, host, part, inventory, root, problems)
            if facts:
                inventory.facts[name] = facts
            if host.blank is None and part.defaults.blank:
                inventory.blank_by_default.append(name)
    _refuse_repeats(inventory, problems)
    return inventory


def _read(file: str | Mapping[str, Any], root: Path, inventory: Inventory, problems: Problems) -> _Part | None:
    name, data = (file, read_yaml(root / file, file, problems)) if isinstance(file, str) else (PROGRAM, file)
    if data is None:
        inventory.complete = False
        return None
    given = data.get("hosts")
    if isinstance(given, Mapping) and len(given) + len(inventory.files) > MOST_HOSTS:
        problems.add(("hosts",), "has too many entries", f"{MOST_HOSTS} hosts in all inventory files", file=name)
        inventory.complete = False
        return None
    data = problems.nest(InventoryModel, data, file=name)
    unknown = {key: value for key, value in data.items() if key not in InventoryModel.model_fields}
    problems.read(InventoryModel, unknown, (), file=name, beside=data)
    for jump, model in read_entries(JumpModel, data, "jumps", problems, name).items():
        if jump in inventory.jumps:
            problems.add(
                ("jumps", jump), "is already defined in another inventory file", "each jump host once", file=name
            )
        inventory.jumps[jump] = (
            Jump(model.address, model.port, model.user, model.key, model.host_key) if model else None
        )
    hosts = {}
    for host, entry in read_entries(HostModel, data, "hosts", problems, name).items():
        if host in inventory.files:
            problems.add(("hosts", host), f"is already defined in {inventory.files[host]}", "each host once", file=name)
            continue
        inventory.files[host] = name
        if entry:
            hosts[host] = entry
    defaults = read_section(Defaults, data, ("defaults",), problems, name)
    racks = read_racks(data, problems, name)
    if defaults is None:
        return None
    return _Part(name, defaults, hosts, {name: bmc_defaults(rack, defaults.bmc) for name, rack in racks.items()})


def _resolve(
    name: str, host: HostModel, part: _Part, inventory: Inventory, root: Path, problems: Problems
) -> HostFacts | None:
    """Return one host with the defaults of its file; None if it is invalid."""
    before = len(problems.lines)
    # A jump host may be missing without a problem of its own.
    missing_jumps = []

    def find_jump(jump: str, path: tuple[str, ...]) -> Jump | None:
        if jump not in inventory.jumps:
            missing_jumps.append(jump)
            if inventory.complete:  # otherwise an unreadable file may define it
                problems.unknown(path, jump, inventory.jumps, "jump host", file=part.file)
        return inventory.jumps.get(jump)

    access = _ssh_access(name, host, part, problems)
    if ssh_jump := host.ssh.jump or part.defaults.ssh.jump:
        section = ("hosts", name) if host.ssh.jump else ("defaults",)
        access = replace(access, jump=find_jump(ssh_jump, (*section, "ssh", "jump")))
    usual = part.racks.get(host.rack or "", part.defaults.bmc)
    bmc = read_bmc(name, host, usual, root, problems, part.file)
    if bmc and (bmc_jump := host.bmc.jump or usual.jump):
        bmc = replace(bmc, jump=find_jump(bmc_jump, _path_of_bmc_jump(name, host, part, bmc_jump)))
    _check_hold(name, host, part, problems)
    if len(problems.lines) > before or missing_jumps:
        return None
    return HostFacts(
        name=name,
        access=access,
        bmc=bmc,
        serial=host.serial,
        uuid=host.uuid,
        macs=tuple(host.macs),
        rack=host.rack,
        hold=host.hold,
        lost=host.lost,
        protected=host.protected,
        blank=_first(host.blank, part.defaults.blank),
        evict=host.evict,
        fence=host.fence,
    )


def _ssh_access(name: str, host: HostModel, part: _Part, problems: Problems) -> Access:
    ssh, common = host.ssh, part.defaults.ssh
    user = ssh.user or common.user or "root"
    sudo = _first(ssh.sudo, common.sudo, user != "root")
    if user != "root" and not sudo:
        problems.add(
            ("hosts", name, "ssh", "sudo"),
            f"is false, but needed for the user {user}",
            "true, or the user root",
            file=part.file,
        )
    return Access(
        host=name,
        address=host.address,
        port=_first(ssh.port, common.port, 22),
        user=user,
        key=ssh.key or common.key or "default",
        sudo=sudo,
        host_key=host.host_key,
        ssh_address=ssh.address,
    )


def _path_of_bmc_jump(name: str, host: HostModel, part: _Part, jump: str) -> tuple[str, ...]:
    if host.bmc.jump:
        return ("hosts", name, "bmc", "jump")
    if jump == part.defaults.bmc.jump:
        return ("defaults", "bmc", "jump")
    return ("racks", host.rack or "", "bmc", "jump")


def _check_hold(name: str, host: HostModel, part: _Part, problems: Problems) -> None:
    if host.hold and host.lost:
        problems.add(("hosts", name), "is both on hold and lost", "one of the two", file=part.file)
    if host.fence and not host.evict:
        problems.add(("hosts", name, "fence"), "needs an eviction", "evict: true in the same entry", file=part.file)
    if host.evict and not host.hold:
        problems.add(("hosts", name, "evict"), "needs a hold", "hold: <reason> in the same entry", file=part.file)


def _refuse_repeats(inventory: Inventory, problems: Problems) -> None:
    """Refuse values that two hosts share but must not."""
    separate = {_login(host.access) for host in inventory.facts.values() if host.access.ssh_address}
    unique: dict[str, Callable[[HostFacts], Iterable[Hashable]]] = {
        "address": lambda host: [(host.access.address, host.access.jump)],
        "ssh.address": lambda host: [login] if (login := _login(host.access)) in separate else [],
        "bmc": lambda host: [host.bmc.place] if host.bmc else [],
        "serial": lambda host: filter(None, [serial_key(host.serial)]),
        "uuid": lambda host: filter(None, [uuid_key(host.uuid)]),
        "macs": lambda host: host.macs,
    }
    for what, values in unique.items():
        seen: dict[Hashable, str] = {}
        for name, host in inventory.facts.items():
            for value in values(host):
                other = seen.setdefault(value, name)
                if other != name:
                    shown = {"serial": host.serial, "uuid": host.uuid}.get(what) or value
                    shown = shown[0] if isinstance(shown, tuple) else shown
                    problems.add(
                        ("hosts", name, *(host.access.login_setting if what == "ssh.address" else what).split(".")),
                        f"is also used by {other} ({inventory.files[other]})",
                        "a unique value for each host",
                        value=shown,
                        file=inventory.files[name],
                    )


def _login(access: Access) -> Hashable:
    return access.login_address, access.port, access.jump


def _first[T](*values: T | None) -> T:
    """Return the first value that is not None."""
    return next(value for value in values if value is not None)
