"""Inventory entries for new machines. No I/O."""

import re
from collections.abc import Collection, Iterable
from hashlib import sha256
from ipaddress import IPv6Address, ip_address, ip_network

from metalswarm.commands.discover.match import Found
from metalswarm.errors import InputError
from metalswarm.settings.writing.render import one_line, quoted, scalar

HOLD = "discovered: set the address of its system"
"""Hold of a new entry, whose address is a placeholder."""

# A host name has at most 63 characters (RFC 1123); this leaves some for a number.
_LONGEST_NAME = 58
_DOCUMENTATION = int(IPv6Address("2001:db8::"))


class Scheme:
    """Rule that derives a host's address from its BMC's: the same last part in another network.

    :param text: the hosts' network, in CIDR.
    :param taken: addresses of other machines.
    :raises InputError: not a network.
    """

    def __init__(self, text: str, taken: Collection[str] = ()) -> None:
        try:
            self._network = ip_network(text)
        except ValueError:
            raise InputError(
                [f"--hosts = {text}: is not a network; allowed: for example 10.77.1.0/24, without host bits"]
            ) from None
        # Gateways have the first or the last address of their network by custom.
        edges = (0, 1, -2, -1) if self._network.num_addresses > 2 else ()
        self._taken = {*map(ip_address, taken), *(self._network[at] for at in edges)}

    def address(self, bmc: str) -> str:
        """Return the host's address. Empty if the BMC has one of another family, or another machine may have it."""
        found = ip_address(bmc)
        if found.version != self._network.version:
            return ""
        own = self._network[int(found) & int(self._network.hostmask)]
        return "" if own in self._taken else str(own)


def placeholder(bmc: str, system: str = "") -> str:
    """Return a unique placeholder address from the range for documentation (RFC 3849), which is never routed.

    :param system: Id of the system if the BMC has several.
    """
    number = int.from_bytes(sha256(f"{bmc} {system}".encode()).digest()) if system else int(ip_address(bmc))
    return str(IPv6Address(_DOCUMENTATION | (number & (1 << 96) - 1)))


def name_of(found: Found, taken: Collection[str]) -> str:
    """Choose an unused name from the serial number, which is permanent, else from the address."""
    serial = found.machine.serial if found.machine else ""
    base = re.sub(r"[^a-z0-9]+", "-", serial.lower()).strip("-")[:_LONGEST_NAME].strip("-")
    where = f"{found.address}.{found.system}".rstrip(".")
    base = base or ("bmc-" + re.sub(r"[^0-9A-Za-z]+", "-", where).strip("-").lower())[:_LONGEST_NAME].strip("-")
    names = (base, *(f"{base}-{number}" for number in range(2, len(taken) + 3)))
    return next(name for name in names if name not in taken)


def entry_lines(found: Found, name: str, *, credentials: str, address: str = "", ca: str = "") -> list[str]:
    """Format an entry as lines of a YAML map. Comments describe the machine.

    :param credentials: credential profile for its BMC.
    :param address: address of the host; empty for a placeholder and a hold.
    :param ca: PEM file of the authority for its certificate; empty for the system's authorities.
    """
    where = address or placeholder(found.address, found.system)
    parts = [f"address: {scalar(where)}", f"bmc: {bmc_map(found, credentials, ca)}"]
    if found.machine and found.machine.serial:
        parts.append(f"serial: {scalar(found.machine.serial)}")
    if found.machine and found.machine.uuid:
        parts.append(f"uuid: {scalar(found.machine.uuid)}")
    if found.machine and found.machine.macs:
        parts.append(f"macs: [{', '.join(map(quoted, found.machine.macs))}]")
    if not address:
        parts.append(f"hold: {scalar(HOLD)}")
    return [*(f"# {line}" for line in described(found)), f"{scalar(name)}: {{{', '.join(parts)}}}"]


def bmc_map(found: Found, credentials: str, ca: str = "") -> str:
    """Format the BMC part of an entry.

    :param credentials: profile name; empty to use the file's default.
    :param ca: see :func:`entry_lines`.
    """
    # Write protocol and port explicitly, because the file may have other defaults.
    way = found.bmc(credentials, ca)
    bmc = [f"address: {scalar(way.address)}", f"protocol: {way.protocol}", f"port: {way.port}"]
    if found.both:
        bmc.append(f"redfish_port: {way.redfish_port}")
    if way.fingerprint:
        bmc.append(f"fingerprint: {quoted(way.fingerprint)}")
    if way.ca:
        bmc.append(f"ca: {scalar(way.ca)}")
    if way.system:
        bmc.append(f"system: {scalar(way.system)}")
    if found.jump:
        bmc.append(f"jump: {scalar(found.jump)}")
    if credentials:
        bmc.append(f"credentials: {scalar(credentials)}")
    return f"{{{', '.join(bmc)}}}"


def described(found: Found) -> Iterable[str]:
    """Describe a machine for comments. Each line is escaped, so that it cannot end its comment."""
    return map(one_line, _described(found))


def _described(found: Found) -> Iterable[str]:
    machine = found.machine
    if machine:
        maker = f"{machine.maker} {machine.product}".strip()
        parts = [
            maker,
            machine.firmware and f"BMC firmware {machine.firmware}",
            machine.mac and f"BMC MAC {machine.mac}",
        ]
        parts.append(machine.power and f"power {machine.power}")
        parts.append(found.system and f"system {found.system}")
        yield ", ".join(part for part in parts if part)
        if machine.hardware:
            yield machine.hardware
    if found.redfish:
        root = found.redfish
        words = " ".join(word for word in ("Redfish", root.version, root.vendor, root.product) if word)
        yield words + (f", certificate {root.fingerprint}" if root.fingerprint else "")
    if found.unread:
        yield f"{'disks' if machine and machine.macs else 'MACs'} of the host are unknown: {found.unread}"
    if found.unshown:
        yield f"other systems of this BMC that could not be read: {found.unshown}"
    if not machine:
        yield "answers a ping; no login" if found.ipmi else "no login"
