"""Certificates of a host with any number of days left, and a TLS server that presents one."""

import ssl
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import UTC, datetime, timedelta
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

from metalswarm.pki.authority import BOTH, Authority

SEED = bytes(range(32))
BLUE = Authority.of(SEED, "blue")
_KEY = ec.generate_private_key(ec.SECP256R1())
_PEM = serialization.Encoding.PEM


def certificate(days_left: int, authority: Authority = BLUE) -> bytes:
    request = x509.CertificateSigningRequestBuilder().subject_name(x509.Name([])).sign(_KEY, hashes.SHA256())
    signed = datetime.now(UTC) - timedelta(days=365 - days_left)
    text = request.public_bytes(_PEM).decode()
    return authority.sign(
        text, names=["localhost"], addresses=["127.0.0.1"], usages=BOTH, days=365, now=signed
    ).encode()


class _Ping(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        self.wfile.write(b"HTTP/1.0 200 OK\r\nContent-Length: 2\r\n\r\nOK")


@contextmanager
def serving(pem: bytes, folder: Path) -> Iterator[int]:
    """Yield the port of a server that requires a client certificate, like Docker Engine."""
    file = folder / "server.pem"
    file.write_bytes(pem + _KEY.private_bytes(_PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()))
    tls = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH, cadata=BLUE.certificate)
    tls.verify_mode = ssl.CERT_REQUIRED
    tls.load_cert_chain(file)
    with HTTPServer(("127.0.0.1", 0), _Ping) as server:
        server.socket = tls.wrap_socket(server.socket, server_side=True)
        thread = threading.Thread(target=server.serve_forever, args=(0.01,))
        thread.start()
        try:
            yield server.server_port
        finally:
            server.shutdown()
            thread.join()
