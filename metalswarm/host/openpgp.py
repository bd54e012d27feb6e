"""OpenPGP public keys (RFC 4880), read without gpg, which many images lack. No I/O."""

import base64
import hashlib
import re
import textwrap
from collections.abc import Iterator

_BEGIN, _END = (f"-----{word} PGP PUBLIC KEY BLOCK-----" for word in ("BEGIN", "END"))
_ARMOR = re.compile(rf"{_BEGIN}\n(?:.+: .*\n)*\n((?:[A-Za-z0-9+/]+=*\n)+)(=[A-Za-z0-9+/]{{4}}\n)?{_END}")
_PRIMARY = 6
# Signatures, user IDs, subkeys and user attributes. They count only if the primary key has signed them.
_PARTS = (2, 13, 14, 17)


def pinned_key(text: str, fingerprint: str) -> str:
    """Return the key with this fingerprint in ASCII armor, without anything else that the text has.

    :param fingerprint: 40 hex digits in upper case.
    :raises ValueError: with what the text has instead. apt and rpm would trust a second key too.
    """
    armor = _ARMOR.search(text.replace("\r\n", "\n"))
    if armor is None:
        raise ValueError("no OpenPGP public key in ASCII armor")
    data = base64.b64decode(armor[1])
    found = [
        _fingerprint(body) if tag == _PRIMARY else f"a packet of type {tag}"
        for at, (tag, body) in enumerate(_packets(data))
        if at == 0 or tag not in _PARTS
    ]
    if found != [fingerprint]:
        raise ValueError(" and ".join(found))
    lines = "\n".join(textwrap.wrap(base64.b64encode(data).decode(), 64))
    return f"{_BEGIN}\n\n{lines}\n{armor[2] or ''}{_END}\n"


def _fingerprint(key: bytes) -> str:
    return hashlib.sha1(b"\x99" + len(key).to_bytes(2) + key).hexdigest().upper()


def _packets(data: bytes) -> Iterator[tuple[int, bytes]]:
    """Yield the type and body of each packet."""
    while data:
        first, second = data[0], int.from_bytes(data[1:2])
        if first & 0xC0 == 0x80 and first & 3 < 2:
            tag, start = first >> 2 & 0x0F, 2 + (first & 3)
            size = int.from_bytes(data[1:start])
        elif first & 0xC0 == 0xC0 and second < 192:
            tag, start, size = first & 0x3F, 2, second
        elif first & 0xC0 == 0xC0 and second < 224:
            tag, start, size = first & 0x3F, 3, int.from_bytes(data[1:3]) - 0xC000 + 192
        else:
            raise ValueError("an OpenPGP packet that is damaged, or too long for a key")
        if len(data) < start + size:
            raise ValueError("a truncated OpenPGP packet")
        yield tag, data[start : start + size]
        data = data[start + size :]
