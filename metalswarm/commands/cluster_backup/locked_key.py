"""The key file of a manager in a swarm with autolock. No I/O.

Docker cannot make such a manager the only one of its swarm (moby/moby#36852), so a restore or recovery decrypts the
file first. The manager encrypts it again when it leads. Source of the format: swarmkit, ca/keyreadwriter.go,
manager/deks.go and api/types.proto (MaybeEncryptedRecord).
"""

import base64
import re

from cryptography.hazmat.primitives import serialization
from nacl.exceptions import CryptoError
from nacl.secret import SecretBox

from metalswarm.errors import PlanRefused

KEY_FILE = "certificates/swarm-node.key"
"""Path in the swarm's directory."""

_PREFIX = "SWMKEY-1-"
_HEADER = re.compile(rb"^(kek-version|raft-dek[\w-]*): (.*)\n", re.MULTILINE)
# A Raft key as a protocol buffer: algorithm, ciphertext and nonce; or only the plain key.
_SEALED = re.compile(rb"\x08\x01\x12\x30(.{48})\x1a\x18(.{24})", re.DOTALL)
_PLAIN = b"\x12\x20"


def is_encrypted(file: bytes) -> bool:
    return b"ENCRYPTED" in file


def decrypt_key(file: bytes, unlock_key: str, *, host: str) -> bytes:
    """Return the file as a manager without autolock has it.

    :raises PlanRefused: the key is wrong.
    """
    try:
        secret = base64.b64decode(unlock_key.strip().removeprefix(_PREFIX) + "==")
        key = serialization.load_pem_private_key(_HEADER.sub(b"", file).replace(b"-----\n\n", b"-----\n"), secret)
        raft = [b"%s: %s\n" % (name, _plain(value, secret)) for name, value in _HEADER.findall(file) if b"raft" in name]
    except ValueError, TypeError, CryptoError:
        raise PlanRefused(
            "the unlock key does not decrypt the manager's data",
            host=host,
            next_step=f"run the command again with the key that the swarm had at that time. It begins with {_PREFIX}",
        ) from None
    pem = key.private_bytes(serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption())
    begin, rest = pem.split(b"\n", 1)
    # The swarm has a later version, so the manager takes over its key.
    return b"".join([begin, b"\nkek-version: 0\n", *raft, b"\n", rest])


def _plain(header: bytes, secret: bytes) -> bytes:
    sealed = _SEALED.fullmatch(base64.b64decode(header))
    if sealed is None:
        raise ValueError
    return base64.b64encode(_PLAIN + SecretBox(secret).decrypt(sealed[1], sealed[2]))
