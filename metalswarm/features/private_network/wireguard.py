"""The configuration of WireGuard on a host. No I/O."""

from __future__ import annotations

import hashlib
from collections.abc import Iterable, Iterator

from metalswarm.features.private_network.files import Installed
from metalswarm.features.private_network.keys import private_key, public_key
from metalswarm.features.private_network.spec import Peer, TunnelSpec, digest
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


def _parse_peer(line: str) -> tuple[Peer, str]:
    host, key, allowed, endpoint = (*line.split(), "", "", "")[:4]
    return Peer(host, allowed.removesuffix("/32"), endpoint.rpartition(":")[0].strip("[]")), key
