"""Hardware of a machine, as the RAM system reports it."""

from __future__ import annotations

import base64
import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from itertools import filterfalse

from metalswarm.host.hardware import Disk, Nic, known_serial, parse_disks, parse_nics

__all__ = ["Driver", "Machine", "parse_machine"]

# The kernel shows these parts of an eMMC as disks.
_EMMC_AREA = re.compile(r"mmcblk\d+(boot|rpmb|gp)")
# The installed system needs no driver for the virtual CD.
_CD_DRIVE = re.compile(r"sr\d+\|")


@dataclass(frozen=True)
class Driver:
    """Driver that a disk or a network card needs, for itself or for the controller that it is attached to.

    :ivar device: name of the disk or card.
    :ivar alias: of the driven device, as the kernel compares it with modules.alias.
    """

    device: str
    name: str
    alias: str


@dataclass(frozen=True)
class Machine:
    """Hardware that the RAM system has found.

    :ivar booted: MAC of the card that booted.
    :ivar card: name of this card.
    :ivar uefi: firmware mode; None if it is not known.
    :ivar firmware: files that drivers have loaded.
    :ivar lacks_avx2: its CPU is below the level x86-64-v3.
    :ivar loaded: pairs of a driver and a file of `firmware` that it has loaded.
    :ivar microcode: vendor of its CPU, as in /proc/cpuinfo; empty for a virtual machine, which loads no microcode.
    :ivar sectors: logical sector size of each disk, by its name.
    :ivar off: names of the cards that are not switched on. Some drivers load their firmware only then.
    :ivar kernel: release of the RAM system's kernel.
    :ivar secure_boot: the firmware's variable `db`; None if Secure Boot is off.
    """

    serial: str
    uuid: str
    macs: tuple[str, ...]
    disks: tuple[Disk, ...]
    booted: str = ""
    card: str = ""
    uefi: bool | None = None
    drivers: tuple[Driver, ...] = ()
    firmware: tuple[str, ...] = ()
    nics: tuple[Nic, ...] = ()
    lacks_avx2: bool = False
    loaded: tuple[tuple[str, str], ...] = ()
    microcode: str = ""
    sectors: Mapping[str, int] = field(default_factory=dict)
    off: tuple[str, ...] = ()
    kernel: str = ""
    secure_boot: bytes | None = None


def parse_machine(text: str, booted: str = "") -> Machine:
    """Parse the output of :data:`metalswarm.host.hardware.SCRIPT` and of drivers.sh.

    :param booted: MAC of the card that booted.
    """
    found: dict[str, list[str]] = {}
    for line in text.splitlines():
        key, _, value = line.partition("=")
        found.setdefault(key, []).append(value.strip())
    cards = {value.rpartition(" ")[2].lower(): value.partition(" ")[0] for value in found.get("mac", ())}
    # A bond or VLAN has the MAC of its card.
    cards |= {card.mac: card.name for card in parse_nics(found.get("nic", ())) if card.mac in cards}
    mode = found.get("firmware_mode")
    loaded = (value.partition("|") for value in found.get("loaded", ()))
    sectors = (value.partition("|") for value in found.get("sector", ()))
    return Machine(
        serial=known_serial("".join(found.get("serial", ())[:1])) or "",
        uuid="".join(found.get("uuid", ())[:1]).lower(),
        macs=tuple(mac for mac in cards if mac == booted.lower() or mac not in found.get("usb_link", ())),
        disks=parse_disks(filterfalse(_EMMC_AREA.match, found.get("disk", ())), found.get("disk_id", ())),
        booted=booted,
        card=cards.get(booted.lower(), ""),
        uefi=mode[0] == "uefi" if mode else None,
        drivers=tuple(Driver(*value.split("|", 2)) for value in found.get("driver", ()) if not _CD_DRIVE.match(value)),
        firmware=tuple(found.get("firmware", ())),
        nics=_parse_cards(found),
        lacks_avx2="avx2" in found.get("cpu_lacks", ()),
        # The log has a driver's own name, which may be spelled unlike its module.
        loaded=tuple((name.lower().replace("-", "_"), file) for name, _, file in loaded),
        microcode="".join(found.get("microcode", ())[:1]),
        sectors={name: int(size) for name, _, size in sectors if size.isdigit()},
        off=tuple(found.get("off", ())),
        kernel="".join(found.get("kernel", ())[:1]),
        # The file of a variable begins with its attributes.
        secure_boot=next((base64.b64decode(value)[4:] for value in found.get("secure_boot", ())), None),
    )


def _parse_cards(reported: Mapping[str, list[str]]) -> tuple[Nic, ...]:
    """Return the cards without the BMC's USB link."""
    return tuple(card for card in parse_nics(reported.get("nic", ())) if card.mac not in reported.get("usb_link", ()))
