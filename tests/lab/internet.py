"""A routed lab as its visitors see it, and a capture of the packets that its hosts send."""

import ctypes
import socket
import struct
import threading
from collections import Counter
from collections.abc import Iterable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from ipaddress import IPv4Address
from pathlib import Path
from select import select
from time import monotonic
from typing import NamedTuple

from lab.router import Visitor, link_of
from lab.spec import LabSpec

_CLONE_NEWNET, _ETH_P_IP, _SO_RCVBUFFORCE, _SOL_PACKET, _PACKET_STATISTICS = 0x40000000, 0x0800, 33, 263, 6
_PROTOCOLS = {socket.IPPROTO_ICMP: "icmp", socket.IPPROTO_TCP: "tcp", socket.IPPROTO_UDP: "udp"}
_WIREGUARD_HEADERS = {bytes([kind, 0, 0, 0]) for kind in (1, 2, 3, 4)}


@contextmanager
def entered(namespace: str) -> Iterator[None]:
    """Move this thread into a network namespace. Sockets and processes that it creates there stay there."""

    def enter(descriptor: int) -> None:
        if ctypes.CDLL(None, use_errno=True).setns(descriptor, _CLONE_NEWNET):
            raise OSError(ctypes.get_errno(), "setns failed")

    with Path("/proc/thread-self/ns/net").open() as own, Path("/run/netns", namespace).open() as other:
        enter(other.fileno())
        try:
            yield
        finally:
            enter(own.fileno())


def public_address(spec: LabSpec, host: str) -> str:
    public = spec.machine(host).public
    assert public
    return str(public.ip)


def open_ports(spec: LabSpec, visitor: Visitor, host: str, ports: Iterable[int], seconds: float = 8) -> set[int]:
    """Return the TCP ports of a host that accept a visitor's connection within the time."""
    found, until = set(), monotonic() + seconds
    with entered(visitor.namespace(spec)), ExitStack() as sockets:
        waiting = {sockets.enter_context(socket.socket()): port for port in ports}
        for probe, port in waiting.items():
            probe.setblocking(False)
            probe.connect_ex((public_address(spec, host), port))
        while waiting and (ended := select([], list(waiting), [], max(0, until - monotonic()))[1]):
            for probe in ended:
                port = waiting.pop(probe)
                if not probe.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR):
                    found.add(port)
    return found


class Flow(NamedTuple):
    """Packets with the same sender, destination, protocol and ports.

    :ivar kind: `wireguard` for a datagram with its header, `fragment`, or the protocol.
    :ivar ports: of source and destination; type and code for ICMP.
    """

    host: str
    destination: str
    kind: str
    ports: tuple[int, ...]


class Capture:
    """All packets that reach the router from a host, except those for a visitor or for this machine.

    :ivar flows: bytes of each flow.
    :ivar readable: flows in which a packet had the text `mark`.
    """

    def __init__(self, spec: LabSpec, mark: bytes) -> None:
        self.flows: Counter[Flow] = Counter()
        self.readable: set[Flow] = set()
        self._mark, self._done, self._dropped = mark, threading.Event(), 0
        self._hosts = {link_of(host): host.name for host in spec.machines}
        # The router gives this machine's connections the address of its own interface.
        gateways = [host.public.network[1] for host in spec.machines if host.public]
        others = (spec.mirror_address, *gateways, *(visitor.interface.ip for visitor in Visitor))
        self._others = {address.packed for address in others}
        with entered(spec.switch):
            self._socket = socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM, socket.htons(_ETH_P_IP))
        self._socket.setsockopt(socket.SOL_SOCKET, _SO_RCVBUFFORCE, 512 * 2**20)
        self._socket.settimeout(0.2)
        self._reader = threading.Thread(target=self._read)

    def __enter__(self) -> Capture:
        self._reader.start()
        return self

    def __exit__(self, *error: object) -> None:
        self._done.set()
        self._reader.join()
        self._socket.close()

    def so_far(self) -> Counter[Flow]:
        """Return a copy of `flows`. Fail if the capture has missed a packet."""
        self._dropped += struct.unpack("II", self._socket.getsockopt(_SOL_PACKET, _PACKET_STATISTICS, 8))[1]
        assert self._reader.is_alive()
        assert not self._dropped
        return Counter(dict(self.flows))

    def _read(self) -> None:
        while not self._done.is_set():
            with suppress(TimeoutError):
                packet, (link, *_) = self._socket.recvfrom(2**17)
                if link in self._hosts and packet[16:20] not in self._others:
                    flow = _flow_of(self._hosts[link], packet)
                    self.flows[flow] += len(packet)
                    if self._mark in packet:
                        self.readable.add(flow)


def _flow_of(host: str, packet: bytes) -> Flow:
    destination, body = str(IPv4Address(packet[16:20])), packet[(packet[0] & 15) * 4 :]
    kind = _PROTOCOLS.get(packet[9], f"protocol {packet[9]}")
    if int.from_bytes(packet[6:8]) & 0x3FFF:
        return Flow(host, destination, "fragment", ())
    if kind == "udp" and body[8:12] in _WIREGUARD_HEADERS:
        return Flow(host, destination, "wireguard", struct.unpack("!HH", body[:4]))
    return Flow(host, destination, kind, struct.unpack("!HH", body[:4]) if kind in ("tcp", "udp") else tuple(body[:2]))
