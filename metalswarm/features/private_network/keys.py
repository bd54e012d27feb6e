"""The WireGuard keys of hosts, derived from the seed. No I/O."""

from __future__ import annotations

from base64 import b64encode
from functools import cache

from cryptography.hazmat.primitives.asymmetric.x25519 import X25519PrivateKey
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat

from metalswarm.features.private_network.spec import Peer
from metalswarm.masking import keep_secrets
from metalswarm.pki.secrets import derive


def private_key(seed: bytes, cluster: str, peer: Peer) -> str:
    key = b64encode(_derive(seed, cluster, peer)).decode()
    keep_secrets({key: "wireguard-key"})
    return key


@cache
def public_key(seed: bytes, cluster: str, peer: Peer) -> str:
    key = X25519PrivateKey.from_private_bytes(_derive(seed, cluster, peer)).public_key()
    return b64encode(key.public_bytes(Encoding.Raw, PublicFormat.Raw)).decode()


def _derive(seed: bytes, cluster: str, peer: Peer) -> bytes:
    """Return the raw key. It differs for a server that takes over only the name or the address of another one."""
    key = bytearray(derive(seed, cluster, "wireguard", peer.host, peer.outer))
    # Clamped as in RFC 7748, so that `wg` shows the same text that is masked.
    key[0] &= 248
    key[31] = key[31] & 127 | 64
    return bytes(key)
