"""The test of a lego and its DNS provider, which orders nothing and changes no DNS record.

`lego dnshelp` also lists providers that a build lacks. lego tells the truth only during an order, after it has read
the ACME server's directory. So it gets a server on the loopback address that has a directory and refuses all else.
"""

from __future__ import annotations

import json
import ssl
import subprocess
import tempfile
import threading
from collections.abc import Mapping
from dataclasses import dataclass, replace
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

from .lego import Lego
from .settings import HttpsError, Settings

UNUSABLE, NO_PROVIDER, BAD_CREDENTIALS = "unusable", "no provider", "bad credentials"

_SECONDS = 60
_DIRECTORY = "/directory"


@dataclass(frozen=True)
class Verdict:
    """The result of a rehearsal.

    :ivar fault: one of the kinds above; empty if lego can begin an order.
    :ivar reason: in lego's words, without the credentials.
    """

    fault: str = ""
    reason: str = ""


def rehearse(settings: Settings, variables: Mapping[str, str]) -> Verdict:
    try:
        lego = Lego.find(settings, variables)
    except HttpsError as error:
        return Verdict(UNUSABLE, str(error))
    if not settings.dns_provider:
        return Verdict()
    with tempfile.TemporaryDirectory(dir=settings.home) as directory, _Server(Path(directory)) as server:
        local = replace(settings, server=server.url + _DIRECTORY, ca=server.certificate, dns_zones=[])
        threading.Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()
        reason = ""
        try:
            replace(lego, settings=local).order(Path(directory), "rehearsal.invalid", _SECONDS)
        except HttpsError as error:
            reason = str(error)
        finally:
            server.shutdown()
    return _judge(server.paths, reason)


def _judge(paths: set[str], reason: str) -> Verdict:
    """lego sets up its provider between the request for the directory and the next request."""
    if paths - {_DIRECTORY}:
        return Verdict()
    if "unrecognized dns provider" in reason.lower():
        return Verdict(NO_PROVIDER, reason)
    return Verdict(BAD_CREDENTIALS if paths else UNUSABLE, reason)


class _Server(HTTPServer):
    """Newer versions of lego accept only HTTPS."""

    def __init__(self, folder: Path) -> None:
        certificate, key = folder / "server.pem", folder / "server.key"
        kind = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes"]
        names = ["-subj", "/CN=rehearsal", "-addext", "subjectAltName=IP:127.0.0.1"]
        files = ["-keyout", str(key), "-out", str(certificate)]
        subprocess.run(["openssl", "req", "-x509", *kind, *names, *files], check=True, capture_output=True)
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain(certificate, key)
        super().__init__(("127.0.0.1", 0), _Handler)
        self.socket = tls.wrap_socket(self.socket, server_side=True)
        self.url, self.certificate = f"https://127.0.0.1:{self.server_port}", certificate.read_text()
        self.paths: set[str] = set()


class _Handler(BaseHTTPRequestHandler):
    server: _Server

    def do_HEAD(self) -> None:
        self.server.paths.add(self.path)
        self.send_response_only(200 if self.path == _DIRECTORY else 403)
        self.end_headers()

    def do_GET(self) -> None:
        self.do_HEAD()
        links = {name: f"{self.server.url}/{name}" for name in ("newNonce", "newAccount", "newOrder")}
        self.wfile.write(json.dumps(links).encode())
