"""Connected UDP socket. It reports a closed port at once and drops datagrams of other senders."""

import select
import socket
from collections.abc import Iterator
from contextlib import AbstractContextManager, ExitStack
from dataclasses import dataclass, field
from typing import Protocol

from metalswarm.bmc.errors import cancelled
from metalswarm.wait import Deadline, Run

_LARGEST = 1024
_SLICE = 0.2  # seconds between two checks for a cancelled run


class Unreachable(Exception):
    """The port is closed, or there is no route."""


class Relayed(Protocol):
    """Port on 127.0.0.1 that stands for the UDP port of an endpoint.

    :ivar failure: why it is closed; empty while it is open.
    """

    port: int
    failure: str


class Route(Protocol):
    """Way to endpoints that this workstation does not reach. If the way itself fails, it raises a BmcError."""

    def stream(self, endpoint: Endpoint, limit: Deadline) -> socket.socket:
        """Connect to the endpoint over TCP.

        :raises OSError: the endpoint does not answer; TimeoutError at the limit.
        """

    def datagrams(self, endpoint: Endpoint, run: Run) -> AbstractContextManager[Relayed]:
        """Relay UDP to the endpoint, for one sender."""


@dataclass(frozen=True)
class Endpoint:
    """UDP or TCP address.

    :ivar address: IP address; with a route, it may be a name.
    :ivar route: None if this workstation reaches the address.
    """

    family: int
    address: str
    port: int
    route: Route | None = field(default=None, compare=False)

    @property
    def subnet(self) -> str:
        """Subnet of the address, /24 for IPv4 and /64 for IPv6, as an estimate of a shared switch."""
        if self.family == socket.AF_INET6:
            return socket.inet_pton(self.family, self.address.partition("%")[0])[:8].hex()
        return self.address.rpartition(".")[0]


def resolve(address: str, port: int, route: Route | None = None) -> Endpoint:
    """Resolve a name or an IP address. With a route, its far end resolves names.

    :raises Unreachable: unknown name.
    """
    if route:
        return Endpoint(socket.AF_INET6 if ":" in address else socket.AF_INET, address, port, route)
    try:
        family, _, _, _, where = socket.getaddrinfo(address, port, type=socket.SOCK_DGRAM)[0]
    except socket.gaierror as error:
        raise Unreachable(f"{address}: {error.strerror}") from None
    return Endpoint(int(family), str(where[0]), port)


class UdpWire:
    """Sends datagrams to one endpoint and receives its answers. Waiting ends if the run is cancelled."""

    def __init__(self, endpoint: Endpoint, run: Run, host: str) -> None:
        self._run = run
        self._host = host
        self._relayed: Relayed | None = None
        self._opened = ExitStack()
        if endpoint.route:
            self._relayed = self._opened.enter_context(endpoint.route.datagrams(endpoint, run))
            endpoint = Endpoint(socket.AF_INET, "127.0.0.1", self._relayed.port)
        try:
            self._socket = self._opened.enter_context(socket.socket(endpoint.family, socket.SOCK_DGRAM))
            self._socket.setblocking(False)
            self._socket.connect((endpoint.address, endpoint.port))
            self._readable = select.poll()  # select() cannot watch descriptors above 1023
            self._readable.register(self._socket, select.POLLIN)
        except OSError as error:
            self.close()
            raise Unreachable(error.strerror or str(error)) from None

    def send(self, datagram: bytes) -> None:
        """Send one datagram. A full send queue counts as a lost datagram.

        :raises Unreachable: an earlier datagram was refused, or there is no route.
        """
        self._check_relay()
        try:
            self._socket.send(datagram)
        except BlockingIOError:
            return
        except OSError as error:
            raise Unreachable(error.strerror or str(error)) from None

    def receive(self, until: float) -> Iterator[bytes]:
        """Yield datagrams until the run's clock reaches `until`.

        :raises Unreachable: the endpoint refused an earlier datagram.
        :raises Cancelled: the run was cancelled.
        """
        while not self._run.cancel.is_set():
            left = until - self._run.clock()
            try:
                if left > 0:
                    self._readable.poll(min(left, _SLICE) * 1000)
                yield self._socket.recv(_LARGEST)
            except BlockingIOError:
                self._check_relay()
                if left <= 0:
                    return
            except OSError as error:
                raise Unreachable(error.strerror or str(error)) from None
        raise cancelled(self._host)

    def _check_relay(self) -> None:
        if self._relayed and self._relayed.failure:
            raise Unreachable(self._relayed.failure)

    def close(self) -> None:
        self._opened.close()
