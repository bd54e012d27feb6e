"""Comparison of found machines with the inventory, by serial number or UUID and never by address. No I/O."""

from collections.abc import Sequence
from dataclasses import asdict, dataclass, replace
from enum import StrEnum
from pathlib import Path
from typing import Any

from metalswarm.settings.access import BmcAddress, BmcProtocol, Jump
from metalswarm.settings.values.identifiers import same_serial, same_uuid, serial_key, uuid_key


@dataclass(frozen=True)
class ScanOptions:
    """Options of a scan.

    :ivar profile: credential profile for logins; empty for no login.
    :ivar redfish_port: 0 to skip Redfish.
    :ivar rate: pings, and new connections, each second.
    :ivar timeout: seconds to wait after the last ping.
    :ivar login_timeout: seconds to wait for a login or an answer in a session.
    :ivar ca: PEM file of the authority for Redfish certificates; None for the system's authorities.
    :ivar trust_shown: log in over Redfish even if no authority has signed the certificate.
    :ivar jump, jump_name: jump host from which to scan, and its name in the inventory.
    """

    profile: str = ""
    port: int = 623
    redfish_port: int = 443
    rate: float = 500.0
    timeout: float = 1.0
    login_timeout: float = 15.0
    ca: Path | None = None
    trust_shown: bool = False
    jump: Jump | None = None
    jump_name: str = ""


@dataclass(frozen=True)
class RedfishRoot:
    """Public data of a Redfish service.

    :ivar fingerprint: `sha256:` and 64 digits of its certificate, which was not verified.
    """

    version: str = ""
    vendor: str = ""
    product: str = ""
    fingerprint: str = ""


@dataclass(frozen=True)
class Machine:
    """Data about a machine from its BMC after a login; empty if missing.

    :ivar maker, product: from the machine's FRU data, else those of the BMC.
    :ivar firmware: version of the BMC's firmware.
    :ivar serial: serial number that the system's firmware shows too.
    :ivar serials: all serial numbers of the machine.
    :ivar guid: GUID as received, in hexadecimal.
    :ivar uuid: system UUID derived from the GUID; empty if ambiguous.
    :ivar uuids: all possible system UUIDs.
    :ivar mac: MAC of the BMC.
    :ivar macs: MACs of the host, which Redfish or a network boot provides.
    :ivar hardware: processors, memory and disks in words; only after a network boot.
    """

    maker: str = ""
    product: str = ""
    firmware: str = ""
    serial: str = ""
    serials: tuple[str, ...] = ()
    guid: str = ""
    uuid: str = ""
    uuids: tuple[str, ...] = ()
    mac: str = ""
    power: str = ""
    macs: tuple[str, ...] = ()
    hardware: str = ""

    def to_dict(self) -> dict[str, Any]:
        return {
            "maker": self.maker,
            "product": self.product,
            "firmware": self.firmware,
            "serial": self.serial,
            "uuid": self.uuid,
            "guid": self.guid,
            "bmc_mac": self.mac,
            "macs": list(self.macs),
            "power": self.power,
            "hardware": self.hardware,
        }


@dataclass(frozen=True)
class Found:
    """Found BMC, or one of its systems if it has several.

    :ivar ipmi: it answered a ping at `port`.
    :ivar redfish: None if it does not support Redfish.
    :ivar machine: None without a successful login.
    :ivar trouble: cause of a missing or failed login.
    :ivar system: Id of the system if the BMC has several.
    :ivar unshown: other systems of the BMC that could not be read, with the causes.
    :ivar sole: Id of the system if the BMC has only one.
    :ivar vouched: an authority has signed its certificate.
    :ivar unread: cause of missing MACs or disks of the host.
    :ivar jump: name of the jump host through which it was found; empty for none.
    :ivar both: logins over IPMI and Redfish have worked, and it has one system.
    """

    address: str
    port: int = 623
    ipmi: bool = False
    redfish: RedfishRoot | None = None
    redfish_port: int = 443
    machine: Machine | None = None
    trouble: str = ""
    system: str = ""
    vouched: bool = False
    unread: str = ""
    sole: str = ""
    unshown: str = ""
    jump: str = ""
    both: bool = False

    def bmc(self, profile: str, ca: str = "") -> BmcAddress:
        """Return how to reach the BMC, without its jump host: with every protocol that works.

        :param ca: PEM file of the authority for its certificate; empty for the system's authorities.
        """
        bmc = BmcAddress(self.address, self.address, self.port, BmcProtocol.IPMI, profile)
        if self.both:
            bmc = replace(bmc, protocol=BmcProtocol.AUTO, redfish_port=self.redfish_port)
        elif self.ipmi:
            return bmc
        else:
            bmc = replace(bmc, protocol=BmcProtocol.REDFISH, port=self.redfish_port, system=self.system)
        if self.vouched:
            return replace(bmc, ca=ca)
        return replace(bmc, fingerprint=self.redfish.fingerprint if self.redfish else "")

    @property
    def slot(self) -> str:
        """Id of its Redfish system; empty if unknown."""
        return self.system or self.sole

    @property
    def place(self) -> str:
        """Address of the BMC, with the system if it has several."""
        return f"{self.address} system {self.system}" if self.system else self.address

    def to_dict(self) -> dict[str, Any]:
        return {
            "address": self.address,
            "ipmi": self.ipmi,
            "redfish": asdict(self.redfish) if self.redfish else None,
            "machine": self.machine.to_dict() if self.machine else None,
            "trouble": self.trouble,
            "system": self.system,
            "unread": self.unread,
            "unshown": self.unshown,
        }


class Verdict(StrEnum):
    NEW = "new"
    KNOWN = "known"
    MOVED = "its BMC has another address"
    AT_ADDRESS = "at the address of"
    OTHER_MACHINE = "another machine"
    TWIN = "the same machine"
    UNCLEAR = "unclear"


# Verdicts that need a decision or an action of a person.
_NEEDS_DECISION = (Verdict.MOVED, Verdict.OTHER_MACHINE, Verdict.TWIN, Verdict.UNCLEAR)


@dataclass(frozen=True)
class Known:
    """Host in the inventory.

    :ivar bmc: address of its BMC as written there; empty for none.
    :ivar bmc_addresses: IP addresses of its BMC.
    :ivar system: Id of its system if the BMC has several.
    :ivar fingerprint: pinned certificate of its BMC; empty for none.
    """

    host: str
    file: str
    serial: str = ""
    uuid: str = ""
    bmc: str = ""
    bmc_addresses: tuple[str, ...] = ()
    system: str = ""
    fingerprint: str = ""

    def is_at(self, found: Found) -> bool:
        """Return True if the inventory has this host at the found address and system."""
        there = found.slot if self.system else found.system
        return self.answers_at(found.address) and self.system.lower() == there.lower()

    def may_be_at(self, found: Found) -> bool:
        """Return True if the address matches, and the system matches or is unknown."""
        unknown = not self.system or not found.slot
        return self.answers_at(found.address) and (unknown or self.system.lower() == found.slot.lower())

    @property
    def place(self) -> str:
        """Address of its BMC in the inventory, with the system if set."""
        return f"{self.bmc or 'none'} system {self.system}" if self.system else self.bmc or "none"

    def answers_at(self, address: str) -> bool:
        return address == self.bmc or address in self.bmc_addresses


@dataclass(frozen=True)
class Match:
    """Result of comparing one found BMC with the inventory.

    :ivar known: the matching host, or the host at the same address.
    :ivar reason: explanation in one line.
    """

    found: Found
    verdict: Verdict
    known: Known | None = None
    reason: str = ""

    @property
    def asks(self) -> bool:
        return self.verdict in _NEEDS_DECISION


def match(found: Sequence[Found], known: Sequence[Known]) -> tuple[Match, ...]:
    """Compare each found BMC with the inventory. Keeps the order."""
    found = _without_shared_macs(_without_shared_serials(_without_shared_guids(found)))
    first: dict[str, Found] = {}
    matches: list[Match] = []
    for each in found:
        twin = next((first[mark] for mark in _ids(each.machine) if mark in first), None)
        for mark in _ids(each.machine):
            first.setdefault(mark, each)
        if twin is not None:
            reason = f"the same machine as at {twin.address}; gets only one entry"
            matches.append(Match(each, Verdict.TWIN, reason=reason))
            continue
        matches.append(_one(each, known))
    return tuple(matches)


def _one(found: Found, known: Sequence[Known]) -> Match:
    machine = found.machine
    here = next((each for each in known if each.is_at(found)), None)
    same = [each for each in known if machine is not None and _is(machine, each)]
    if len(same) > 1:
        names = " and ".join(each.host for each in same)
        reason = f"the inventory has its serial number or UUID for {names}: correct one of them"
        return Match(found, Verdict.UNCLEAR, same[0], reason)
    if same and machine is not None:
        if contradiction := _contradicts(machine, same[0]):
            reason = f"{contradiction}: correct the inventory if its mainboard was replaced"
            return Match(found, Verdict.UNCLEAR, same[0], reason)
        return _known(found, same[0], here)
    if here is None:
        return _without_host(found, [each for each in known if each.system and each.answers_at(found.address)])
    if machine is None or not _comparable(machine, here):
        reason = f"at the address of {here.host}; its identity could not be compared"
        return Match(found, Verdict.AT_ADDRESS, here, reason)
    reason = f"not {here.host}, which the inventory has at this BMC: {_differs(machine, here)}"
    return Match(found, Verdict.OTHER_MACHINE, here, reason)


def _without_host(found: Found, others: Sequence[Known]) -> Match:
    """Evaluate a BMC without a host at exactly this address and system.

    :param others: hosts in the inventory at other systems of this BMC.
    """
    if found.system or not others:
        return Match(found, Verdict.NEW)
    names = ", ".join(f"{each.host} (system {each.system})" for each in others)
    machine = found.machine
    if machine is None or not all(_comparable(machine, each) for each in others):
        reason = f"at the address of {names}; its identity could not be compared"
        return Match(found, Verdict.AT_ADDRESS, others[0], reason)
    reason = f"matches no host in the inventory at this BMC: {names}"
    if found.sole:
        reason += f"; the BMC has only one system now, {found.sole}"
    return Match(found, Verdict.UNCLEAR, others[0], f"{reason}: correct the inventory")


def _known(found: Found, same: Known, here: Known | None) -> Match:
    if same.may_be_at(found):
        return Match(found, Verdict.KNOWN, same, f"{same.host}, as in {same.file}")
    reason = f"{same.host}, but {same.file} has its BMC at {same.place}"
    if same.system and found.slot:
        reason += f"; here it is system {found.slot}"
    if here is not None:
        reason += f"; the file has {here.host} at this {'system' if here.system else 'address'}: correct both by hand"
        return Match(found, Verdict.UNCLEAR, same, reason)
    return Match(found, Verdict.MOVED, same, reason)


def _ids(machine: Machine | None) -> tuple[str, ...]:
    """Return the unique ids of a machine."""
    if machine is None:
        return ()
    serial = serial_key(machine.serial)
    return tuple(mark for mark in (serial and f"serial {serial}", uuid_key(machine.guid)) if mark)


def _without_shared_guids(found: Sequence[Found]) -> tuple[Found, ...]:
    """Remove GUIDs of machines with different serial numbers: a mainboard's default, which identifies none of them."""
    serials: dict[str, list[set[str]]] = {}
    for machine in (each.machine for each in found if each.machine):
        if own := set(filter(None, map(serial_key, machine.serials))):
            serials.setdefault(machine.guid, []).append(own)
    shared = {guid for guid, owners in serials.items() if not set.intersection(*owners)}
    return tuple(
        replace(each, machine=_without_guid(each.machine)) if each.machine and each.machine.guid in shared else each
        for each in found
    )


def _without_guid(machine: Machine) -> Machine:
    return replace(machine, guid="", uuid="", uuids=())


def _without_shared_serials(found: Sequence[Found]) -> tuple[Found, ...]:
    """Remove serial numbers and GUIDs that several machines share.

    All nodes of a chassis may report its serial number; they are distinguished by GUID. Systems of one BMC are
    different machines, so an id that they share identifies none of them.
    """
    guids: dict[str, set[str]] = {}
    slots: dict[tuple[str, str], set[str]] = {}
    for each in found:
        if each.machine is not None:
            for serial in each.machine.serials if each.machine.guid else ():
                guids.setdefault(serial_key(serial), set()).add(each.machine.guid)
            for mark in {each.machine.guid, *map(serial_key, each.machine.serials)} if each.system else ():
                slots.setdefault((each.address, mark), set()).add(each.system)
    shared = {serial for serial, owners in guids.items() if len(owners) > 1}
    shared |= {mark for (_, mark), owners in slots.items() if len(owners) > 1}

    def own(machine: Machine) -> Machine:
        kept = tuple(serial for serial in machine.serials if serial_key(serial) not in shared)
        machine = replace(machine, serials=kept, serial=machine.serial if machine.serial in kept else "")
        return _without_guid(machine) if machine.guid in shared else machine

    return tuple(replace(each, machine=own(each.machine)) if each.machine else each for each in found)


def _without_shared_macs(found: Sequence[Found]) -> tuple[Found, ...]:
    """Remove MACs that several machines report, because a shared network card identifies none of them."""
    owners: dict[str, set[str]] = {}
    for each in found:
        if each.machine is not None:
            owner = (*_ids(each.machine), each.place)[0]
            for mac in each.machine.macs:
                owners.setdefault(mac, set()).add(owner)

    def own(machine: Machine) -> Machine:
        return replace(machine, macs=tuple(mac for mac in machine.macs if len(owners[mac]) == 1))

    return tuple(replace(each, machine=own(each.machine)) if each.machine else each for each in found)


def _is(machine: Machine, known: Known) -> bool:
    return _has_serial(machine, known) or _has_uuid(machine, known)


def _has_serial(machine: Machine, known: Known) -> bool:
    return any(same_serial(known.serial, serial) for serial in machine.serials)


def _has_uuid(machine: Machine, known: Known) -> bool:
    return any(same_uuid(known.uuid, each) for each in machine.uuids)


def _contradicts(machine: Machine, known: Known) -> str:
    """Describe a machine of which only the serial number or only the UUID matches. Empty if there is no conflict."""
    if _has_serial(machine, known) and uuid_key(known.uuid) and machine.uuid and not _has_uuid(machine, known):
        return f"has the serial number of {known.host}, but the UUID {machine.uuid} instead of {known.uuid}"
    if _has_uuid(machine, known) and serial_key(known.serial) and machine.serials and not _has_serial(machine, known):
        return f"has the UUID of {known.host}, but the serial number {machine.serials[0]} instead of {known.serial}"
    return ""


def _comparable(machine: Machine, known: Known) -> bool:
    return bool((serial_key(known.serial) and machine.serials) or (uuid_key(known.uuid) and machine.uuids))


def _differs(machine: Machine, known: Known) -> str:
    parts = []
    if known.serial and machine.serials:
        parts.append(f"serial {', '.join(machine.serials)}, not {known.serial}")
    if known.uuid and machine.uuids:
        parts.append(f"UUID {machine.uuid or machine.uuids[0]}, not {known.uuid}")
    return "; ".join(parts)
