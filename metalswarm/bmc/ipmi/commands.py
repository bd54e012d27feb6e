"""IPMI commands for chassis, boot device and identity (IPMI 2.0 chapters 20 and 28)."""

from dataclasses import dataclass
from uuid import RFC_4122, UUID

from metalswarm.bmc.errors import failure
from metalswarm.bmc.interface import BootDevice, BootTarget, Power
from metalswarm.bmc.power import ChassisControl
from metalswarm.bmc.quirks import Treatment
from metalswarm.bmc.rmcp.packets import Reply, Request
from metalswarm.errors import BUSY_CODES, BmcFault
from metalswarm.settings.access import BmcAddress
from metalswarm.settings.values.identifiers import own_uuid

GET_CHASSIS_STATUS = Request(0x00, 0x01)


def chassis_control(action: ChassisControl) -> Request:
    return Request(0x00, 0x02, bytes((action,)))


def decode_power(data: bytes) -> Power:
    """Decode the power state from the data of Get Chassis Status."""
    return Power.ON if data[0] & 1 else Power.OFF


_SET_OPTIONS = 0x08
_GET_OPTIONS = 0x09
_BOOT_FLAGS = 5
_VALID, _PERSISTENT, _EFI = 0x80, 0x40, 0x20
_LOCKED = 0x80

GET_BOOT_FLAGS = Request(0x00, _GET_OPTIONS, bytes((_BOOT_FLAGS, 0, 0)))
GET_BOOT_FLAGS_BYTES = 7  # parameter version, parameter number, five bytes
_VALID_BIT_CLEARING, _KEEP_FLAGS = 3, 0x08
GET_VALID_BIT_CLEARING = Request(0x00, _GET_OPTIONS, bytes((_VALID_BIT_CLEARING, 0, 0)))

_DEVICES = {
    BootTarget.PXE: 1,
    BootTarget.DISK: 2,
    BootTarget.SAFE: 3,
    BootTarget.DIAGNOSTICS: 4,
    BootTarget.OPTICAL: 5,
    BootTarget.SETUP: 6,
    BootTarget.USB: 15,
}
_TARGETS = {number: target for target, number in _DEVICES.items()} | {
    0: BootTarget.DEFAULT,
    7: BootTarget.REMOTE,
    8: BootTarget.REMOTE,
    9: BootTarget.REMOTE,
    11: BootTarget.REMOTE,
}


def preparations() -> tuple[tuple[str, Request], ...]:
    """List the parameters to write before the boot flags. All are optional in a BMC.

    Set-in-progress 0 clears a lock left by an interrupted writer. Valid-bit clearing 0x08 keeps the flags; otherwise
    the BMC drops them after 60 s without a chassis control. Boot info acknowledge marks them as new for the firmware.
    """
    return (
        ("set in progress", Request(0x00, _SET_OPTIONS, bytes((0, 0x00)))),
        ("valid bit clearing", Request(0x00, _SET_OPTIONS, bytes((_VALID_BIT_CLEARING, _KEEP_FLAGS)))),
        ("boot info acknowledge", Request(0x00, _SET_OPTIONS, bytes((4, 0x01, 0x01)))),
    )


def encode_boot_flags(device: BootDevice, treatment: Treatment) -> bytes:
    """Encode the five bytes of parameter 5.

    :raises ValueError: the target cannot be set.
    """
    if device.target is BootTarget.DEFAULT:
        return bytes(5)
    if device.target not in _DEVICES:
        raise ValueError(f"boot target {device.target} cannot be set; allowed: default, {', '.join(_DEVICES)}")
    flags = _VALID | (0 if device.once else _PERSISTENT) | (_EFI if device.efi else 0)
    selector = _DEVICES[device.target] << 2
    if device.target is BootTarget.DISK and device.efi and treatment.efi_disk:
        selector = treatment.efi_disk
    return bytes((flags, selector, 0, 0, 0))


def keeps_boot_flags(reply: Reply) -> bool:
    """Return True if the BMC keeps the boot flags until the next boot, from its answer to GET_VALID_BIT_CLEARING."""
    return reply.code == 0 and len(reply.data) > 2 and bool(reply.data[2] & _KEEP_FLAGS)


def last_boot_mode(data: bytes) -> bool | None:
    """Return True if the last boot flags requested UEFI, from the data of Get System Boot Options.

    Used flags lose only their valid bit. None if there were none.
    """
    return bool(data[2] & _EFI) if any(data[2:]) else None


def set_boot_flags(flags: bytes) -> Request:
    return Request(0x00, _SET_OPTIONS, bytes((_BOOT_FLAGS,)) + flags)


def decode_boot_flags(data: bytes, treatment: Treatment) -> BootDevice:
    """Decode the boot override from the data of Get System Boot Options.

    :param data: parameter version, parameter number (bit 7: invalid or locked), five bytes of flags.
    :raises ValueError: another parameter, or a reserved device number.
    """
    if data[1] & 0x7F != _BOOT_FLAGS:
        raise ValueError(f"answer holds boot option {data[1] & 0x7F}, not {_BOOT_FLAGS}")
    flags, selector = data[2], data[3] & 0x3C
    if data[1] & _LOCKED or not flags & _VALID:
        return BootDevice(BootTarget.DEFAULT)
    once, efi = not flags & _PERSISTENT, bool(flags & _EFI)
    if efi and treatment.efi_disk and selector == treatment.efi_disk:
        return BootDevice(BootTarget.DISK, once, efi)
    target = _TARGETS.get(selector >> 2)
    if target is None:
        raise ValueError(f"boot device number {selector >> 2} is reserved")
    return BootDevice(target) if target is BootTarget.DEFAULT else BootDevice(target, once, efi)


BUSY = frozenset({0xC0, 0xD1, 0xD2})
"""Completion codes of a BMC that answers no command for now."""
NOT_NOW = BUSY | {0xC3, 0xCE, 0xD0, 0xD5}
"""Completion codes of a command that the same BMC may carry out later."""
NO_COMMAND = frozenset({0xC1, 0xC2, 0xD6})
"""Completion codes of a BMC that does not have the command, or has disabled it."""
_PRIVILEGE = 0xD4

_WORDS = {
    0x80: "parameter not supported",
    0xC0: "node busy",
    0xC1: "command not supported",
    0xC2: "command not supported for this LUN",
    0xC3: "time-out while the BMC processed it",
    0xC4: "out of space",
    0xC5: "reservation cancelled",
    0xC7: "wrong request length",
    0xC8: "request too long",
    0xC9: "parameter out of range",
    0xCA: "cannot return that many bytes",
    0xCB: "sensor, data or record not present",
    0xCC: "invalid field in the request",
    0xCE: "answer could not be provided",
    0xCF: "duplicated request",
    0xD0: "repository in update mode",
    0xD1: "firmware update under way",
    0xD2: "BMC initialisation under way",
    _PRIVILEGE: "insufficient privilege",
    0xD5: "not possible in the present state",
    0xD6: "command disabled or not available",
    0xFF: "unspecified error",
}


def describe(code: int) -> str:
    return f"completion code {code:#04x} ({_WORDS.get(code, 'unknown')})"


def require(address: BmcAddress, what: str, reply: Reply, length: int = 0) -> bytes:
    """Return the data of a successful answer, cut to `length` bytes.

    :param what: the command's name, for the error.
    :param length: minimum length; 0 if the data is not used.
    :raises BmcError: PRIVILEGE, COMMAND or PROTOCOL.
    """
    if reply.code:
        fault = BmcFault.PRIVILEGE if reply.code == _PRIVILEGE else BmcFault.COMMAND
        if reply.code in BUSY_CODES:
            fault = BmcFault.TIMEOUT
        raise failure(address, fault, f"refuses {what}", seen=describe(reply.code), code=reply.code)
    if len(reply.data) < length:
        seen = f"{len(reply.data)} bytes of data where {length} are due"
        raise failure(address, BmcFault.PROTOCOL, f"short answer to {what}", seen=seen)
    return reply.data[:length]


GET_DEVICE_ID = Request(0x06, 0x01)
GET_DEVICE_ID_BYTES = 11


@dataclass(frozen=True)
class DeviceId:
    manufacturer: int
    product: int
    firmware: str


def decode_device_id(data: bytes) -> DeviceId:
    """Decode the answer's data, without its completion code; at least 11 bytes."""
    minor = data[3]  # binary coded decimal
    return DeviceId(
        manufacturer=int.from_bytes(data[6:9], "little") & 0xFFFFF,
        product=int.from_bytes(data[9:11], "little"),
        firmware=f"{data[2] & 0x7F}.{minor >> 4}{minor & 0x0F}",
    )


GET_SYSTEM_GUID = Request(0x06, 0x37)
_VERSIONS = range(1, 6)
_RANDOM = 4


def spell_guid(guid: bytes) -> str:
    """Format a GUID as 32 hexadecimal digits. Vendors use different byte orders, so only compare it.

    Empty for a placeholder, which firmware reports if the GUID was never set.
    """
    return own_uuid(guid.hex()) if len(guid) == 16 else ""


def readings(guid: bytes) -> tuple[str, ...]:
    """List the possible UUIDs of these bytes, in the byte orders of RFC 4122, SMBIOS and IPMI."""
    if not spell_guid(guid):
        return ()
    return tuple(str(each) for each in (UUID(bytes=guid), UUID(bytes_le=guid), UUID(bytes=guid[::-1])))


def likely_uuid(guid: bytes) -> str:
    """Choose the UUID with a valid version and variant. Empty if the byte order stays ambiguous.

    RFC 4122 and SMBIOS orders are both compared later, so either is correct. A random UUID (version 4) is preferred.
    """
    forward, backward = (_plausible(some) for some in (readings(guid)[:2], readings(guid)[2:]))
    return "" if forward and backward else forward or backward


def _plausible(texts: tuple[str, ...]) -> str:
    fits = [text for text in texts if (uuid := UUID(text)).variant == RFC_4122 and uuid.version in _VERSIONS]
    return next((text for text in fits if UUID(text).version == _RANDOM), fits[0] if fits else "")
