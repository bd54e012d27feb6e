"""The tunnel of a host and its peers, as they follow from the configuration. No I/O."""

import hashlib
from collections.abc import Iterable
from dataclasses import dataclass

from metalswarm.settings.spec import Fleet

NAME = "private_network"


@dataclass(frozen=True, order=True)
class Peer:
    """A host of the mesh.

    :ivar address: in the tunnel.
    :ivar outer: in the inventory.
    """

    host: str
    address: str
    outer: str


@dataclass(frozen=True)
class TunnelSpec:
    """The end of the mesh on one host.

    :ivar cluster: its id.
    :ivar overlay: port of the overlay networks.
    :ivar peers: :func:`digest` of all hosts of the cluster. A list would grow the state quadratically.
    """

    cluster: str
    own: Peer
    range: str
    port: int
    mtu: int
    overlay: int
    seed_number: int
    peers: str


def peers_of(fleet: Fleet, cluster: str) -> list[Peer]:
    return [Peer(host.name, host.access.address, host.access.own_address) for host in fleet.members(cluster)]


def digest(peers: Iterable[Peer]) -> str:
    """Return a digest of a whole mesh, in any order."""
    text = " ".join(f"{peer.host} {peer.address} {peer.outer}" for peer in sorted(peers))
    return hashlib.sha256(text.encode()).hexdigest()[:16]
