"""BMCs that deviate from the IPMI and Redfish specifications, matched by manufacturer, product and firmware."""

import re
from collections.abc import Sequence
from dataclasses import dataclass, fields, replace
from enum import StrEnum
from typing import Any


class BootMode(StrEnum):
    """Rule for sending `BootSourceOverrideMode` with a boot override."""

    IF_NEEDED = "if it changes, or the BMC demands it"
    SEND = "always, where the BMC shows one"


@dataclass(frozen=True)
class Treatment:
    """Vendor-specific behaviour of a BMC. The defaults follow the specification.

    :ivar efi_disk: IPMI device selector for a UEFI disk (boot flags, second byte), if 0x08 boots a legacy disk. 0 for
        the standard selector.
    :ivar boot_mode: Redfish: when to send the boot mode.
    :ivar cleared_target: Redfish: the target to send when an override is disabled.
    :ivar optical: Redfish: the target for an optical drive, if the BMC offers it.
    :ivar busy: Redfish: message keys that mean "try again later".
    :ivar full: Redfish: message keys that mean "no free session".
    :ivar serial: Redfish: the property with the serial number shown by the system's firmware.
    :ivar bios_pending: Redfish: message keys that mean "other BIOS changes are pending".
    :ivar bios_settings: Redfish: the resource below `Bios` that takes changes, if `Bios` links to none.
    :ivar cd_versions: Redfish: the only major firmware versions whose boot override reaches the virtual CD.
    :ivar first_drive_only: Redfish: other virtual drives take a medium, but do not boot it.
    """

    efi_disk: int = 0
    boot_mode: BootMode = BootMode.IF_NEEDED
    cleared_target: str = "None"
    optical: str = "Cd"
    busy: tuple[str, ...] = ()
    full: tuple[str, ...] = ()
    serial: str = "SerialNumber"
    bios_pending: tuple[str, ...] = ()
    bios_settings: str = ""
    cd_versions: tuple[str, ...] = ()
    first_drive_only: bool = False


BOOK = Treatment()


@dataclass(frozen=True)
class Device:
    """Identity of a BMC for matching.

    :ivar enterprise: IANA number from Get Device ID; 0 over Redfish.
    :ivar maker: manufacturer's name from Redfish.
    :ivar product: IPMI product id as `0x0a2b`, or Redfish model and product names.
    :ivar firmware: version of the BMC's firmware; empty if unknown.
    """

    enterprise: int = 0
    maker: str = ""
    product: str = ""
    firmware: str = ""


@dataclass(frozen=True)
class Quirk:
    """One deviation of one product family. An empty condition matches every BMC.

    :ivar family: name for people.
    :ivar treat: names and values of :class:`Treatment` fields.
    :ivar source: reference for the deviation.
    :ivar recorded: recorded reply of such a BMC under `tests/recorded/`.
    :ivar enterprises: IANA numbers.
    :ivar makers: words in the manufacturer's name, in lower case; one must match.
    :ivar products: words in the product's name, in lower case; one must match.
    :ivar since: first firmware version with the deviation.
    :ivar until: first firmware version without it.
    """

    family: str
    treat: tuple[tuple[str, Any], ...]
    source: str
    recorded: str
    enterprises: frozenset[int] = frozenset()
    makers: tuple[str, ...] = ()
    products: tuple[str, ...] = ()
    since: str = ""
    until: str = ""

    def fits(self, device: Device) -> bool:
        """Return True if the deviation applies to this BMC. An unknown firmware version matches no version limit."""
        named = device.enterprise in self.enterprises or _has(device.maker, self.makers)
        if not named or (self.products and not _has(device.product, self.products)):
            return False
        if (self.since or self.until) and not device.firmware:
            return False
        version = _version(device.firmware)
        return (not self.since or version >= _version(self.since)) and (
            not self.until or version < _version(self.until)
        )


def treatment_of(device: Device, rows: Sequence[Quirk] | None = None) -> Treatment:
    """Combine all matching rows. The first row wins if two set the same field.

    :param rows: default: the built-in table.
    """
    known = {item.name for item in fields(Treatment)}
    found: dict[str, Any] = {}
    for row in QUIRKS if rows is None else rows:
        if row.fits(device):
            for name, value in row.treat:
                assert name in known, name
                found.setdefault(name, value)
    return Treatment(**found)


def asks_firmware(device: Device, rows: Sequence[Quirk] | None = None) -> bool:
    """Return True if a row depends on this BMC's firmware version, which must then be read."""
    return any(
        (row.since or row.until) and replace(row, since="", until="").fits(device)
        for row in (QUIRKS if rows is None else rows)
    )


# Enterprise numbers assigned by IANA. Some Supermicro boards report 47488 instead of 10876 (FreeIPMI,
# ipmi-iana-enterprise-numbers-spec.h).
_NAMES = {2: "IBM", 11: "HPE", 343: "Intel", 674: "Dell", 10876: "Supermicro", 47488: "Supermicro", 19046: "Lenovo"}


def manufacturer_name(manufacturer: int) -> str:
    """Return the name of an IANA enterprise number, else the number as text."""
    return _NAMES.get(manufacturer, f"enterprise {manufacturer}")


def _has(text: str, words: Sequence[str]) -> bool:
    return any(re.search(rf"\b{re.escape(word)}\b", text.lower()) for word in words)


def _version(text: str) -> tuple[int, ...]:
    return tuple(int(number) for number in re.findall(r"\d+", text))


_SUPERMICRO = frozenset({10876, 47488})

QUIRKS: tuple[Quirk, ...] = (
    Quirk(
        family="Supermicro, IPMI",
        enterprises=_SUPERMICRO,
        treat=(("efi_disk", 0x24),),
        source="OpenStack Ironic, story 2008241: Supermicro boots UEFI disks by selector 0x24",
        recorded="ipmi/supermicro.json",
    ),
    Quirk(
        family="Supermicro, Redfish",
        makers=("supermicro", "super micro"),
        treat=(("boot_mode", BootMode.SEND),),
        source="DMTF/Redfishtool#106: the mode goes back to its default unless it is sent; "
        "ironcore-dev/metal-operator#985: BMCs that do not show the mode refuse it",
        recorded="redfish/supermicro-x12.json",
    ),
    Quirk(
        family="Supermicro X11, X12, Redfish",
        makers=("supermicro", "super micro"),
        treat=(("optical", "UsbCd"),),
        source="OpenStack sushy 5.14.0, resources/system/system.py: virtual media boots as UsbCd, not as Cd",
        recorded="redfish/supermicro-x12.json",
    ),
    Quirk(
        family="HPE iLO, Redfish",
        makers=("hpe", "hewlett packard enterprise", "hp"),
        treat=(("cleared_target", "Pxe"),),
        source="ironcore-dev/metal-operator#998: an override is not disabled together with target None",
        recorded="redfish/hpe-ilo5.json",
    ),
    Quirk(
        family="HPE iLO, Redfish",
        makers=("hpe", "hewlett packard enterprise", "hp"),
        treat=(("busy", ("UnableToModifyDuringSystemPOST",)),),
        source="ironcore-dev/metal-operator#997: the boot override is refused with 400 while the system is in POST",
        recorded="redfish/hpe-ilo5.json",
    ),
    Quirk(
        family="Dell iDRAC, Redfish",
        makers=("dell",),
        treat=(("full", ("RAC0218",)),),
        source="quadsproject/badfish#447, stmcginnis/gofish#75: 503 with RAC0218 when all sessions are taken",
        recorded="redfish/dell-idrac9.json",
    ),
    Quirk(
        family="Dell iDRAC, Redfish",
        makers=("dell",),
        treat=(("serial", "SKU"),),
        source="ansible/ansible#53461, bb-Ricardo/netbox-sync#375: the service tag, which the system shows as its "
        "serial number, is the SKU; SerialNumber is the board's",
        recorded="redfish/dell-idrac9.json",
    ),
    Quirk(
        family="Dell iDRAC, Redfish",
        makers=("dell",),
        treat=(("bios_pending", ("SYS011",)),),
        source="dell/iDRAC-Redfish-Scripting#249, quadsproject/quads#726: a BIOS change is refused until the job of "
        "an earlier one has run or is deleted",
        recorded="redfish/dell-idrac9.json",
    ),
    Quirk(
        family="Dell iDRAC, Redfish",
        makers=("dell",),
        treat=(("cd_versions", ("6", "7")), ("first_drive_only", True)),
        source="dell/iDRAC-Redfish-Scripting#90, #324: in other firmware, Cd is the physical driv"
        "e; iDRAC10 boots only drive 1",
        recorded="redfish/dell-idrac9.json",
    ),
    Quirk(
        family="Gigabyte and AMI, Redfish",
        makers=("gigabyte", "ami"),
        treat=(("bios_settings", "SD"),),
        source="ansible-collections/community.general#6433, DMTF/Redfish-Tacklebox#55: the BIOS takes changes at "
        "Bios/SD, but does not link to it",
        recorded="redfish/gigabyte.json",
    ),
)
