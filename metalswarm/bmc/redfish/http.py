"""HTTP/1.1 client for one BMC: one request at a time, no redirects, no retries, a limited answer size."""

import errno
import json
import os
import select
import socket
import ssl
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from typing import Any

import httpcore

from metalswarm.bmc.errors import cancelled
from metalswarm.bmc.redfish.tls import (
    AnyCertificate,
    CertificateRefused,
    CipherRefused,
    Trust,
    fingerprint_of,
    refuses_ciphers,
)
from metalswarm.bmc.rmcp.udp import Endpoint, Route, Unreachable
from metalswarm.logs.debug_log import logged
from metalswarm.wait import Deadline

_SLICE = 0.2  # seconds between two checks for a cancelled run


class Silence(Exception):
    """No answer before the limit."""


class Hangup(Exception):
    """The BMC closed the connection, or does not support TLS."""


class _Stream(httpcore.NetworkStream):
    def __init__(self, wire: Wire, sock: socket.socket) -> None:
        self._wire = wire
        self._socket = sock

    def read(self, max_bytes: int, timeout: float | None = None) -> bytes:
        while True:
            try:
                return self._socket.recv(max_bytes)
            except ssl.SSLWantReadError, BlockingIOError:
                self._wire.wait(self._socket, select.POLLIN)
            except ssl.SSLWantWriteError:
                self._wire.wait(self._socket, select.POLLOUT)
            except ssl.SSLEOFError, ssl.SSLZeroReturnError:
                return b""
            except OSError as error:
                raise Hangup(_describe(error)) from None

    def write(self, buffer: bytes, timeout: float | None = None) -> None:
        left = memoryview(buffer)
        while left:
            try:
                left = left[self._socket.send(left) :]
            except ssl.SSLWantWriteError, BlockingIOError:
                self._wire.wait(self._socket, select.POLLOUT)
            except ssl.SSLWantReadError:
                self._wire.wait(self._socket, select.POLLIN)
            except OSError as error:
                raise Hangup(_describe(error)) from None

    def close(self) -> None:
        self._socket.close()

    def start_tls(
        self, ssl_context: ssl.SSLContext, server_hostname: str | None = None, timeout: float | None = None
    ) -> httpcore.NetworkStream:
        """Do the TLS handshake and check the certificate.

        :raises CertificateRefused: not trusted, or no common cipher; nothing was sent.
        """
        trust = self._wire.trust
        assert trust is not None
        try:
            secured = ssl_context.wrap_socket(
                self._socket, server_hostname=server_hostname, do_handshake_on_connect=False
            )
            self._socket = secured
            self._shake_hands(secured)
        except ssl.SSLCertVerificationError as error:
            self.close()
            raise trust.refused(error.verify_message) from None
        except OSError as error:
            self.close()
            if refuses_ciphers(error):
                raise CipherRefused(_describe(error), pinned=trust.fingerprint) from None
            raise Hangup(_describe(error)) from None
        except BaseException:
            self.close()
            raise
        try:
            trust.check(secured.getpeercert(binary_form=True) or b"")
        except BaseException:
            self.close()
            raise
        return self

    def _shake_hands(self, secured: ssl.SSLSocket) -> None:
        while True:
            try:
                return secured.do_handshake()
            except ssl.SSLWantReadError:
                self._wire.wait(secured, select.POLLIN)
            except ssl.SSLWantWriteError:
                self._wire.wait(secured, select.POLLOUT)

    def get_extra_info(self, info: str) -> Any:
        if info == "is_readable":
            ready = select.poll()
            ready.register(self._socket, select.POLLIN)
            return bool(ready.poll(0))
        return self._socket if info == "socket" else None


class Wire(httpcore.NetworkBackend):
    """Network backend that connects to one endpoint, whatever name is requested.

    :ivar limit: deadline of every wait; set before each exchange.
    :ivar trust: rule for the certificate; None for plain HTTP.
    """

    def __init__(self, endpoint: Endpoint, host: str, limit: Deadline, trust: Trust | None) -> None:
        self.limit = limit
        self.trust = trust
        self._endpoint = endpoint
        self._host = host

    def connect_tcp(
        self,
        host: str,
        port: int,
        timeout: float | None = None,
        local_address: str | None = None,
        socket_options: Iterable[Any] | None = None,
    ) -> httpcore.NetworkStream:
        """Connect to the endpoint.

        :raises Unreachable: refused or no route; nothing was sent.
        :raises Silence: no answer before the limit.
        """
        if self._endpoint.route:
            return self._connect_through(self._endpoint.route)
        sock = socket.socket(self._endpoint.family, socket.SOCK_STREAM)
        try:
            sock.setblocking(False)
            code = sock.connect_ex((self._endpoint.address, self._endpoint.port))
            if code == errno.EINPROGRESS:
                self.wait(sock, select.POLLOUT)
                code = sock.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR)
            if code:
                raise Unreachable(os.strerror(code))
            sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        except OSError as error:
            sock.close()
            raise Unreachable(_describe(error)) from None
        except BaseException:
            sock.close()
            raise
        return _Stream(self, sock)

    def _connect_through(self, route: Route) -> httpcore.NetworkStream:
        try:
            sock = route.stream(self._endpoint, self.limit)
        except TimeoutError:
            raise Silence(f"no answer within {self.limit.seconds:.0f} s") from None
        except OSError as error:
            raise Unreachable(_describe(error)) from None
        sock.setblocking(False)
        return _Stream(self, sock)

    def sleep(self, seconds: float) -> None:
        self.limit.run.pause(seconds, host=self._host)

    def wait(self, sock: socket.socket, event: int) -> None:
        """Wait until the socket is ready.

        :raises Silence: not ready before the limit.
        :raises Cancelled: the run was cancelled.
        """
        ready = select.poll()  # select() cannot watch descriptors above 1023
        ready.register(sock, event)
        while True:
            if self.limit.run.cancel.is_set():
                raise cancelled(self._host)
            left = self.limit.remaining
            if ready.poll(max(0.0, min(left, _SLICE)) * 1000):
                return
            if left <= 0:
                raise Silence(f"no answer within {self.limit.seconds:.0f} s")


def _describe(error: OSError) -> str:
    if isinstance(error, ssl.SSLError):
        return f"TLS: {error.reason or error}".replace("_", " ").lower().replace("tls:", "TLS:")
    return error.strerror or str(error)


_LARGEST = 4 * 2**20
_DEEPEST = 100  # nested maps and lists
_SHOWN = 80
_CUT = "the answer ends in the middle"
_CERTIFICATE_SECONDS = 3.0  # seconds for reading a certificate that was refused


class Garbled(Exception):
    """Invalid or oversized HTTP answer, or a path or header that cannot be sent."""


def is_sendable(value: str) -> bool:
    """Return True if a value from the BMC (a token, an ETag) is valid in a header."""
    return value.isascii() and value.isprintable()


def is_path(path: str) -> bool:
    """Return True if a path from the BMC is valid in a request (RFC 9112, "Request Target")."""
    return path.startswith("/") and is_sendable(path) and " " not in path


@dataclass(frozen=True)
class Answer:
    """HTTP answer. Header names are in lower case."""

    status: int
    headers: Mapping[str, str] = field(default_factory=dict)
    body: bytes = b""

    @property
    def ok(self) -> bool:
        return 200 <= self.status < 300

    @property
    def is_cut(self) -> bool:
        """True for JSON that ends in the middle. Without a length, HTTP does not show that."""
        text = self.body.strip()
        return text.startswith(b"{") and not text.endswith(b"}")

    def json(self) -> dict[str, Any]:
        """Parse the body as a JSON object. Empty if it is none, or nested too deeply."""
        try:
            data = json.loads(self.body or b"{}")
        except ValueError, RecursionError:
            return {}
        return data if isinstance(data, dict) and not _is_deep(data) else {}


def object_at(value: Any, *keys: str) -> dict[str, Any]:
    """Return the JSON object under these keys. Empty if the BMC has none there, or a value of another type."""
    for key in keys:
        value = value.get(key) if isinstance(value, dict) else None
    return value if isinstance(value, dict) else {}


def _is_deep(data: Any) -> bool:
    level = [data]
    for _ in range(_DEEPEST):
        level = [
            inner
            for outer in level
            for inner in (outer.values() if isinstance(outer, dict) else outer)
            if isinstance(inner, dict | list)
        ]
        if not level:
            return False
    return True


class Http:
    """HTTP client for one BMC.

    :param name: the BMC's address as in the inventory; used for the certificate and the Host header.
    :param trust: None for plain HTTP.
    """

    def __init__(self, endpoint: Endpoint, name: str, host: str, trust: Trust | None, deadline: Deadline) -> None:
        self._endpoint = endpoint
        self._name = name
        self._host = host
        self._trust = trust
        self._wire = Wire(endpoint, host, deadline, trust)
        self._pool: httpcore.ConnectionPool | None = None

    def exchange(
        self, method: str, path: str, *, headers: Mapping[str, str], body: Mapping[str, Any] | None, limit: Deadline
    ) -> Answer:
        """Send one request once and return the answer, whatever its status.

        :raises Unreachable: no connection; nothing was sent.
        :raises CertificateRefused: untrusted certificate; nothing was sent.
        :raises Silence: no answer before the limit; the request may have taken effect.
        :raises Hangup: connection closed; the request may have taken effect.
        :raises Garbled: invalid answer; the request may have taken effect.
        :raises Cancelled: the run was cancelled.
        """
        if not is_path(path):
            raise Garbled(f"invalid path: {ascii(path)[:_SHOWN]}")
        self._wire.limit = limit
        content = None if body is None else json.dumps(body).encode()
        sent = {
            "Host": self._authority,
            "Accept": "application/json",
            # A compressed answer would have a weak ETag, which If-Match never matches.
            "Accept-Encoding": "identity",
            "OData-Version": "4.0",
            "User-Agent": "metalswarm",
            **({"Content-Type": "application/json"} if body is not None else {}),
            **headers,
        }
        try:
            with logged("redfish", self._host, f"{method} {path}") as call:
                answer = self._exchange(method, path, sent, content)
                call.result = f"status {answer.status}"
            if answer.is_cut:
                raise Hangup(_CUT)
            return answer
        except CertificateRefused as refused:
            self.close()
            if not refused.seen:
                self._look_at_certificate(refused, limit)
            raise
        except (httpcore.RemoteProtocolError, httpcore.LocalProtocolError, UnicodeError) as error:
            self.close()
            if "disconnected" in str(error):
                raise Hangup("the connection was closed without an answer") from None
            if "closed connection" in str(error):
                raise Hangup(_CUT) from None
            raise Garbled(str(error)) from None
        except BaseException:
            self.close()
            raise

    def _exchange(self, method: str, path: str, headers: Mapping[str, str], content: bytes | None) -> Answer:
        pool = self._pool or self._connect()
        coded = [(name.encode("ascii"), value.encode("latin-1")) for name, value in headers.items()]
        with pool.stream(method, self._base + path, headers=coded, content=content) as response:
            read = bytearray()
            for chunk in response.iter_stream():
                read += chunk
                if len(read) > _LARGEST:
                    raise Garbled(f"an answer of more than {_LARGEST} bytes")
            named = {key.decode("latin-1").lower(): value.decode("latin-1") for key, value in response.headers}
            return Answer(response.status, named, bytes(read))

    def _connect(self) -> httpcore.ConnectionPool:
        context = self._trust.context() if self._trust else None
        self._pool = httpcore.ConnectionPool(
            ssl_context=context, max_connections=1, max_keepalive_connections=1, retries=0, network_backend=self._wire
        )
        return self._pool

    @property
    def _authority(self) -> str:
        name = f"[{self._name}]" if ":" in self._name else self._name
        usual = 443 if self._trust else 80
        return name if self._endpoint.port == usual else f"{name}:{self._endpoint.port}"

    @property
    def _base(self) -> str:
        return f"{'https' if self._trust else 'http'}://{self._authority}"

    def _look_at_certificate(self, refused: CertificateRefused, limit: Deadline) -> None:
        """Add fingerprint and cipher of an untrusted BMC to its error, for the operator. Sends nothing."""
        shown = AnyCertificate()
        wire = Wire(self._endpoint, self._host, limit.within(_CERTIFICATE_SECONDS), shown)
        try:
            stream = wire.connect_tcp(self._name, self._endpoint.port).start_tls(shown.context(), self._name)
        except Unreachable, Silence, Hangup, CertificateRefused:
            return
        refused.seen = fingerprint_of(shown.certificate)
        if isinstance(refused, CipherRefused):
            secured = stream.get_extra_info("socket")
            refused.cipher = f"{secured.cipher()[0]}, {secured.version()}"
        stream.close()

    def close(self) -> None:
        """Close the connection. May be called again; the next exchange opens a new one."""
        pool, self._pool = self._pool, None
        if pool is not None:
            pool.close()
