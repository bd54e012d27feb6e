"""Serial numbers and UUIDs of machines: comparison, and placeholders that many machines share."""

from __future__ import annotations

import re
from uuid import UUID

__all__ = ["own_serial", "own_uuid", "same_serial", "same_uuid", "serial_key", "uuid_key"]


_NO_SERIAL = re.compile(
    r"""
    [\W_0x]*                                      # only zeros, x or punctuation
    | (.)\1{3,}                                   # one character, repeated
    | [<(]?(none|null|empty|invalid|unknown|tbd|n/?a)[>)]?
    | default(\ string)? | o\.?e\.?m\.?
    | (not|to\ be)\ .* | not(specified|available|applicable|provided|set)  # "To be filled by O.E.M."
    | (.*\ )?serial([ -]?(number|no\.?|\#))?      # "Chassis Serial Number"
    """,
    re.IGNORECASE | re.VERBOSE,
)
_COUNTING = "0123456789" * 4
# Digits that count up, alone or after one letter, or a whole row of them after a prefix: 1234567, MB-1234567890.
_COUNT = re.compile(r"[A-Za-z]?(\d{7,})|[A-Za-z]+-?(\d{10,})")
# Templates of firmware, in the byte order of their text.
_NO_UUID = frozenset(
    {
        bytes(range(16)),
        bytes(range(1, 17)),  # OpenBMC, until it has read the inventory
        bytes.fromhex("03000200040005000006000700080009"),  # AMI
        bytes.fromhex("12345678123456789012345678901234"),
        bytes.fromhex("123456781234567890abcddeefaabbcc"),
    }
)


def own_serial(text: str) -> str:
    """Return the serial number without surrounding spaces. Empty for a vendor's placeholder."""
    text = text.strip("\0 \t\r\n")
    count = _COUNT.fullmatch(text)
    counts = count is not None and (count[1] or count[2]) in _COUNTING
    return "" if counts or _NO_SERIAL.fullmatch(text) else text


def own_uuid(text: str) -> str:
    """Return the UUID in lower case. Empty for a placeholder of the firmware."""
    text = own_serial(text).lower()
    try:
        uuid = UUID(text)
    except ValueError:
        return text
    orders = (uuid.bytes, uuid.bytes_le, uuid.bytes[::-1], uuid.bytes_le[::-1])
    return "" if len(set(uuid.bytes)) == 1 or not _NO_UUID.isdisjoint(orders) else text


def serial_key(text: str | None) -> str:
    """Return the same text for equal serial numbers. Empty if it identifies no machine."""
    return own_serial(text or "").lower()


def uuid_key(text: str | None) -> str:
    """Return the same text for equal UUIDs. Empty if it identifies no machine.

    BMCs and old firmware may show the first three fields in reversed byte order.
    """
    text = own_uuid(text or "")
    try:
        uuid = UUID(text)
    except ValueError:
        return text
    return min(uuid.hex, uuid.bytes_le.hex())


def same_serial(one: str | None, other: str | None) -> bool | None:
    """Compare two serial numbers. None if one is missing or a placeholder, which proves nothing."""
    return _same(serial_key(one), serial_key(other))


def same_uuid(one: str | None, other: str | None) -> bool | None:
    """Compare two UUIDs. None if one is missing or a placeholder, which proves nothing."""
    return _same(uuid_key(one), uuid_key(other))


def _same(one: str, other: str) -> bool | None:
    return one == other if one and other else None
