"""Comparison of the signatures of a boot loader with the certificates that a machine's firmware trusts.

Names are compared, not keys: the firmware itself verifies the signature.
Source: the PE format, "The Attribute Certificate Table"; UEFI 2.10, "Signature Database".
"""

from __future__ import annotations

import re
import struct
import subprocess
import sys
from collections.abc import Iterator, Sequence
from uuid import UUID

__all__ = ["read_signers", "refuse_untrusted"]

_X509 = UUID("a5c059a1-94e4-4aa7-87b5-ab155c2bf072").bytes_le
_LIST_HEADER = struct.Struct("<16sIII")
_OWNER = 16
# From the signature of a PE32+ file to the place and size of its certificate table.
_TO_TABLE = 168


def read_signers(loader: bytes) -> tuple[str, ...]:
    """Return the names of the certificates in a loader's signatures, and of their issuers; none for other files."""
    try:
        (header,) = struct.unpack_from("<I", loader, 0x3C)
        start, size = struct.unpack_from("<II", loader, header + _TO_TABLE)
    except struct.error:
        return ()
    table, names = loader[start : start + size], []
    while length := int.from_bytes(table[:4], "little"):
        names += _common_names(table[8:length], "pkcs7", "-print_certs")
        table = table[length + -length % 8 :]
    return tuple(dict.fromkeys(names))


def refuse_untrusted(signers: Sequence[str], database: bytes) -> None:
    """Refuse a loader that the firmware would reject, after the old system is overwritten.

    :param database: the firmware's variable `db`.
    :raises SystemExit: with both sides and the next step.
    """
    trusted = [name for each in _certificates(database) for name in _common_names(each, "x509", "-subject")]
    if not {*signers} & {*trusted}:
        signed = f"signed by {', '.join(signers)}" if signers else "not signed"
        sys.exit(
            f"Secure Boot would reject the image's boot loader, which is {signed}. The firmware trusts "
            f"{', '.join(trusted) or 'no certificate'}; nothing was changed. Next: take a newer `system`, enroll the "
            "loader's CA in the firmware, or switch Secure Boot off"
        )


def _certificates(database: bytes) -> Iterator[bytes]:
    while len(database) >= _LIST_HEADER.size:
        kind, length, header, size = _LIST_HEADER.unpack_from(database)
        if kind == _X509:
            yield from (database[at + _OWNER : at + size] for at in range(_LIST_HEADER.size + header, length, size))
        database = database[max(length, _LIST_HEADER.size) :]


def _common_names(der: bytes, *command: str) -> list[str]:
    shown = subprocess.run(
        ["openssl", *command, "-inform", "DER", "-noout"], input=der, capture_output=True, check=False
    )
    return re.findall(r"\bCN ?= ?([^,\n]+)", shown.stdout.decode(errors="replace"))
