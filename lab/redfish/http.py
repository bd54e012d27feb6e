"""HTTP/1.1 server with TLS, one thread for each connection, and its self-signed certificate."""

import datetime
import hashlib
import ipaddress
import json
import socket
import ssl
import threading
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec, rsa
from cryptography.x509.oid import NameOID


@dataclass(frozen=True)
class Certificate:
    """Certificate of a BMC, and the TLS of its web server.

    :ivar pem: file with certificate and key.
    :ivar ciphers: its only ciphers, in OpenSSL's notation; empty for modern ones. Old firmware has TLS 1.2 at most.
    :ivar newest: its newest TLS version with these ciphers.
    """

    pem: Path
    ciphers: str = ""
    newest: ssl.TLSVersion = ssl.TLSVersion.TLSv1_2

    def context(self) -> ssl.SSLContext:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        if self.ciphers:
            context.set_ciphers(f"{self.ciphers}:@SECLEVEL=0")
            context.minimum_version = ssl.TLSVersion.MINIMUM_SUPPORTED
            context.maximum_version = self.newest
        context.load_cert_chain(self.pem)
        return context

    @property
    def fingerprint(self) -> str:
        text = self.pem.read_text()
        end = "-----END CERTIFICATE-----"
        der = ssl.PEM_cert_to_DER_cert(text.partition(end)[0] + end)
        return "sha256:" + hashlib.sha256(der).hexdigest()


def make_certificate(pem: Path, address: str, *, rsa_bits: int = 0) -> Certificate:
    """Make a self-signed certificate for an IP address, which also serves as its own authority.

    :param rsa_bits: size of its RSA key; 0 for an elliptic curve.
    """
    key = rsa.generate_private_key(65537, rsa_bits) if rsa_bits else ec.generate_private_key(ec.SECP256R1())
    name = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, f"BMC {address}")])
    now = datetime.datetime.now(datetime.UTC)
    certificate = (
        x509.CertificateBuilder()
        .subject_name(name)
        .issuer_name(name)
        .public_key(key.public_key())
        .serial_number(x509.random_serial_number())
        .not_valid_before(now - datetime.timedelta(days=1))
        .not_valid_after(now + datetime.timedelta(days=3650))
        .add_extension(x509.SubjectAlternativeName([x509.IPAddress(ipaddress.ip_address(address))]), critical=False)
        .add_extension(x509.BasicConstraints(ca=True, path_length=None), critical=True)
        .sign(key, hashes.SHA256())
    )
    pem.parent.mkdir(parents=True, exist_ok=True)
    pem.touch(mode=0o600)
    pem.write_bytes(
        certificate.public_bytes(serialization.Encoding.PEM)
        + key.private_bytes(serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption())
    )
    return Certificate(pem)


_HANDSHAKE = 5.0


@dataclass(frozen=True)
class Request:
    """HTTP request.

    :ivar headers: values by name, in lower case.
    """

    method: str
    path: str
    headers: Mapping[str, str]
    body: dict[str, Any]


@dataclass(frozen=True)
class Reply:
    """HTTP answer.

    :ivar cut: end the connection in the middle of the body.
    """

    status: int
    body: Mapping[str, Any] | None = None
    headers: Mapping[str, str] = field(default_factory=dict)
    cut: bool = False


class Server:
    """HTTP server in a thread.

    :param answer: function for each request, called in the connection's thread; None closes the connection.
    """

    def __init__(
        self, answer: Callable[[Request], Reply | None], address: str, port: int, certificate: Certificate | None
    ) -> None:
        self._context = certificate.context() if certificate else None
        self._closing = threading.Event()
        outer = self

        class Handler(BaseHTTPRequestHandler):
            protocol_version = "HTTP/1.1"
            disable_nagle_algorithm = True

            def log_message(self, format: str, *args: Any) -> None:
                return

            def _handle(self) -> None:
                length = int(self.headers.get("Content-Length") or 0)
                try:
                    body = json.loads(self.rfile.read(length) or b"{}")
                except ValueError:
                    body = {}
                headers = {name.lower(): value for name, value in self.headers.items()}
                reply = answer(Request(self.command, self.path, headers, body if isinstance(body, dict) else {}))
                if reply is None:
                    self.close_connection = True
                    return
                content = json.dumps(reply.body).encode() if reply.body is not None else b""
                self.send_response(reply.status)
                for name, value in reply.headers.items():
                    self.send_header(name, value)
                self.send_header("Content-Type", "application/json")
                self.send_header("Content-Length", str(len(content)))
                self.end_headers()
                self.wfile.write(content[: len(content) // 2] if reply.cut else content)
                self.close_connection = self.close_connection or reply.cut

            do_GET = do_POST = do_PUT = do_PATCH = do_DELETE = _handle

        class Listener(ThreadingHTTPServer):
            daemon_threads = True
            request_queue_size = 64
            address_family = socket.AF_INET6 if ":" in address else socket.AF_INET

            def finish_request(self, request: Any, client_address: Any) -> None:
                context = outer._context
                if context is None:
                    super().finish_request(request, client_address)
                    return
                request.settimeout(_HANDSHAKE)
                with context.wrap_socket(request, server_side=True) as secured:
                    secured.settimeout(None)
                    super().finish_request(secured, client_address)

            def shutdown_request(self, request: Any) -> None:
                # After a failed TLS handshake the plain socket has no descriptor any more.
                if request.fileno() >= 0:
                    super().shutdown_request(request)

            def handle_error(self, request: Any, client_address: Any) -> None:
                return  # the client has closed the connection, or refused the certificate

        self._listener = Listener((address, port), Handler)
        self.port = int(self._listener.server_address[1])
        self._thread = threading.Thread(target=self._listener.serve_forever, args=(0.05,), daemon=True)
        self._thread.start()

    def use(self, certificate: Certificate) -> None:
        """Show another certificate from the next connection on."""
        self._context = certificate.context()

    def pause(self, seconds: float) -> None:
        """Wait in the connection's thread, at most until the server closes."""
        self._closing.wait(seconds)

    def close(self) -> None:
        self._closing.set()
        self._listener.shutdown()
        self._listener.server_close()
        self._thread.join()


def refusal(
    status: int,
    message: str,
    text: str = "",
    headers: Mapping[str, str] | None = None,
    *,
    arguments: Sequence[str] = (),
) -> Reply:
    """Make an error answer (DSP0266, "Error responses")."""
    more: dict[str, Any] = {"Message": text} if text else {}
    more |= {"MessageArgs": list(arguments)} if arguments else {}
    body = {
        "error": {
            "code": "Base.1.8.GeneralError",
            "message": "See ExtendedInfo",
            "@Message.ExtendedInfo": [{"MessageId": message, **more}],
        }
    }
    return Reply(status, body, dict(headers or {}))
