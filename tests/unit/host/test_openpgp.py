"""Only the pinned OpenPGP key reaches a host. tests/lab/test_dnf.py uses keys that gpg has made."""

import base64
import hashlib

import pytest

from metalswarm.host.openpgp import pinned_key

KEY, OTHER = b"\4" + b"k" * 300, b"\4" + b"o" * 50
FINGERPRINT, OTHERS = (hashlib.sha1(b"\x99" + len(key).to_bytes(2) + key).hexdigest().upper() for key in (KEY, OTHER))
# A primary key with a user ID and a subkey, with the old and the new packet headers.
OLD = b"\x99\x01\x2d" + KEY + b"\xb4\x03lab" + b"\xb8\x33" + OTHER
NEW = b"\xc6\xc0\x6d" + KEY + b"\xcd\x03lab" + b"\xce\x33" + OTHER


def armor(data: bytes, header: str = "") -> str:
    text = base64.b64encode(data).decode()
    lines = "".join(f"{text[at : at + 64]}\n" for at in range(0, len(text), 64))
    return f"-----BEGIN PGP PUBLIC KEY BLOCK-----\n{header}\n{lines}=AbCd\n-----END PGP PUBLIC KEY BLOCK-----\n"


@pytest.mark.parametrize("data", [OLD, NEW], ids=["old", "new"])
def test_the_pinned_key_is_accepted_with_its_subkeys(data: bytes) -> None:
    assert pinned_key(armor(data), FINGERPRINT) == armor(data)
    assert pinned_key(armor(data, "Version: 1\n").replace("\n", "\r\n"), FINGERPRINT) == armor(data)


def test_a_second_block_does_not_reach_the_host() -> None:
    assert pinned_key(armor(OLD) + armor(b"\x98\x33" + OTHER), FINGERPRINT) == armor(OLD)


@pytest.mark.parametrize(
    ("text", "seen"),
    [
        (armor(b"\x98\x33" + OTHER), f"^{OTHERS}$"),
        (armor(OLD + b"\x98\x33" + OTHER), f"^{FINGERPRINT} and {OTHERS}$"),
        (armor(OLD + b"\xc6\x33" + OTHER), f"^{FINGERPRINT} and {OTHERS}$"),
        (armor(OLD + b"\xa0\x01x"), "and a packet of type 8$"),
        (armor(b"\xb8\x33" + OTHER + OLD), "^a packet of type 14 and "),
        (armor(OLD + b"\xc2\xe0x"), "damaged"),
        (armor(OLD[:-1]), "truncated"),
        ("<html>Please log in</html>", "no OpenPGP public key"),
    ],
    ids=["other", "appended", "appended-new", "compressed", "subkey-first", "partial", "truncated", "page"],
)
def test_anything_else_is_refused_and_named(text: str, seen: str) -> None:
    with pytest.raises(ValueError, match=seen):
        pinned_key(text, FINGERPRINT)
