"""The configuration of WireGuard on a host, with keys that are derived from the seed. No I/O."""

import hashlib
from base64 import b64encode
from collections.abc import Iterable, Iterator
from functools import cache

from cryptography.hazmat.primitives.asymmetric.x25519 import X25519PrivateKey
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat

from metalswarm.features.private_network.files import Installed
from metalswarm.features.private_network.spec import Peer, TunnelSpec, digest
from metalswarm.masking import keep_secrets
from metalswarm.pki.secrets import derive
from metalswarm.settings.access import with_port

# Every host sends them, because the configuration does not say which one is behind NAT.
_KEEPALIVE_SECONDS = 25


def render_interface(seed: bytes, spec: TunnelSpec) -> str:
    """Return the host's own section, which has its private key."""
    return (
        f"# Written by Metalswarm for the cluster {spec.cluster}\n"
        "[Interface]\n"
        f"Address = {spec.own.address}/{spec.range.partition('/')[2]}\n"
        f"MTU = {spec.mtu}\n"
        f"ListenPort = {spec.port}\n"
        f"PrivateKey = {private_key(seed, spec.cluster, spec.own)}\n"
    )


def render_peers(seed: bytes, cluster: str, port: int, peers: Iterable[Peer]) -> str:
    """Return the sections of the other hosts. The script relies on the order of their lines."""
    return "".join(
        f"[Peer] # {peer.host}\n"
        f"PublicKey = {public_key(seed, cluster, peer)}\n"
        f"AllowedIPs = {peer.address}/32\n"
        f"Endpoint = {with_port(peer.outer, port)}\n"
        f"PersistentKeepalive = {_KEEPALIVE_SECONDS}\n"
        for peer in sorted(peers)
    )


def compare(seed: bytes, spec: TunnelSpec, installed: Installed) -> Iterator[str]:
    """Yield the differences between the configuration on a host and a spec."""
    if installed.interface != hashlib.sha256(render_interface(seed, spec).encode()).hexdigest():
        yield "its key, address or MTU differs from the configuration"
    keys = dict(map(_parse_peer, installed.peer))
    if digest([spec.own, *keys]) != spec.peers:
        yield "its peers differ from the cluster's hosts"
    elif any(key != public_key(seed, spec.cluster, peer) for peer, key in keys.items()):
        yield "it has other keys for its peers"


def outer_addresses(installed: Installed) -> dict[str, str]:
    """Return the address in the inventory of each peer, by its address in the tunnel."""
    return {peer.address: peer.outer for peer, _ in map(_parse_peer, installed.peer)}


def _parse_peer(line: str) -> tuple[Peer, str]:
    host, key, allowed, endpoint = (*line.split(), "", "", "")[:4]
    return Peer(host, allowed.removesuffix("/32"), endpoint.rpartition(":")[0].strip("[]")), key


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
