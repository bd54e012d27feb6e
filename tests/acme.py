"""Pebble, an ACME server for tests, with a DNS server of its own, and a client that verifies its certificates."""

import base64
import json
import os
import socket
import ssl
import subprocess
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing, contextmanager
from dataclasses import dataclass
from http.client import HTTPConnection, HTTPException
from pathlib import Path

import httpx

from tests.waiting import wait_for
from tools.acme import acme_programs

_KNOT = """\
server:
  listen: {address}@53
  rundir: {folder}
log:
  - target: stderr
    any: info
database:
  storage: {folder}
key:
  - id: orders
    algorithm: hmac-sha256
    secret: {secret}
acl:
  - id: challenges
    key: orders
    action: update
    update-type: [TXT]
zone:
  - domain: test
    storage: {folder}
    acl: challenges
"""


@contextmanager
def running(log: Path, *command: str | Path, **variables: str) -> Iterator[subprocess.Popen[bytes]]:
    """Run a server in the directory of its log."""
    with log.open("a") as output:
        process = subprocess.Popen(command, cwd=log.parent, env=os.environ | variables, stdout=output, stderr=output)
    try:
        yield process
    finally:
        process.kill()
        process.wait()


def listens(address: str, port: int) -> bool:
    with socket.socket() as probe:
        probe.settimeout(1)
        return probe.connect_ex((address, port)) == 0


def self_signed(folder: Path, name: str, subjects: str, days: int = 90) -> tuple[Path, Path]:
    """Write a certificate and its key for subjects like `DNS:shop.test`."""
    certificate, key = folder / f"{name}.pem", folder / f"{name}.key"
    kind = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-days", str(days)]
    names = ["-subj", f"/CN={name}", "-addext", f"subjectAltName={subjects}"]
    command = ["openssl", "req", "-x509", *kind, *names, "-keyout", key, "-out", certificate]
    subprocess.run(command, check=True, capture_output=True)
    return certificate, key


class Pebble(ExitStack):
    """Both servers at one address. Every order is validated, and only the names given to :meth:`point` exist.

    :ivar settings: the keys of `https` that name this server.
    :ivar root: file with the CA of the certificates that it issues.
    """

    def __init__(self, folder: Path, address: str) -> None:
        super().__init__()
        folder.mkdir()
        self._folder, self._address, self.root = folder, address, folder / "root.pem"
        self._certificate, self._key = self_signed(folder, "pebble", f"IP:{address}")
        self.settings = {"server": f"https://{address}:14000/dir", "ca": self._certificate.read_text()}

    def start(self, resolver: str = "") -> Pebble:
        """Start both servers. With a `resolver`, Pebble asks that DNS server instead of its own."""
        folder, address, programs = self._folder, self._address, acme_programs()
        unused = [f"-{option}=" for option in ("defaultIPv4", "defaultIPv6", "http01", "https01", "tlsalpn01")]
        dns = [programs / "pebble-challtestsrv", f"-dns01={address}:8053", f"-management={address}:8055", *unused]
        self.enter_context(running(folder / "dns.log", *dns))
        ports = {"listenAddress": f"{address}:14000", "managementListenAddress": f"{address}:15000", "httpPort": 80}
        pair = {"certificate": str(self._certificate), "privateKey": str(self._key)}
        (folder / "pebble.json").write_text(json.dumps({"pebble": ports | pair}))
        predictable = {"PEBBLE_VA_NOSLEEP": "1", "PEBBLE_AUTHZREUSE": "0", "PEBBLE_WFE_NONCEREJECT": "0"}
        pebble = [programs / "pebble", "-config=pebble.json", f"-dnsserver={resolver or f'{address}:8053'}"]
        self.enter_context(running(folder / "pebble.log", *pebble, **predictable))
        wait_for("Pebble listens", lambda: all(listens(address, port) for port in (8055, 14000, 15000)))
        root = httpx.get(f"https://{address}:15000/roots/0", verify=trusting(self._certificate), trust_env=False)
        self.root.write_text(root.raise_for_status().text)
        return self

    def point(self, domain: str, address: str) -> None:
        record = {"host": domain, "addresses": [address]}
        httpx.post(f"http://{self._address}:8055/add-a", json=record, trust_env=False).raise_for_status()

    def forget(self, domain: str) -> None:
        httpx.post(f"http://{self._address}:8055/clear-a", json={"host": domain}, trust_env=False).raise_for_status()

    def is_revoked(self, serial: str) -> bool:
        url, tls = f"https://{self._address}:15000/cert-status-by-serial/{serial}", trusting(self._certificate)
        return httpx.get(url, verify=tls, trust_env=False).raise_for_status().json()["Status"] == "Revoked"

    @property
    def orders(self) -> int:
        return (self._folder / "pebble.log").read_text().count("orders in the db")

    @property
    def accounts(self) -> int:
        return (self._folder / "pebble.log").read_text().count("accounts in memory")


class Knot(ExitStack):
    """The DNS server of the zone `test`. It accepts changes of TXT records (RFC 2136) from the holder of its key.

    :ivar variables: the credentials for lego's provider `rfc2136`.
    """

    def __init__(self, folder: Path, address: str) -> None:
        super().__init__()
        folder.mkdir()
        self._folder, self._address, self.server = folder, address, f"{address}:53"
        self.secret = base64.b64encode(os.urandom(32)).decode()
        self.variables = {
            "RFC2136_NAMESERVER": self.server,
            "RFC2136_TSIG_KEY": "orders",
            "RFC2136_TSIG_ALGORITHM": "hmac-sha256.",
            "RFC2136_TSIG_SECRET": self.secret,
            "RFC2136_POLLING_INTERVAL": "1",
        }

    def start(self, *records: str) -> Knot:
        """Serve the zone, with further lines like `shop A 127.0.0.11`."""
        folder, address = self._folder, self._address
        zone = ["$ORIGIN test.", "$TTL 1", "@ SOA ns ops 1 60 60 60 1", "@ NS ns", f"ns A {address}", *records]
        (folder / "test.zone").write_text("\n".join(zone) + "\n")
        (folder / "knot.conf").write_text(_KNOT.format(folder=folder, address=address, secret=self.secret))
        self.enter_context(running(folder / "knot.log", "/usr/sbin/knotd", "--config", folder / "knot.conf"))
        wait_for("Knot has its zone", lambda: "] loaded, serial" in self._log() and listens(address, 53))
        return self

    @property
    def updates(self) -> int:
        return self._log().count("DDNS, finished")

    def _log(self) -> str:
        return (self._folder / "knot.log").read_text()


@dataclass(frozen=True)
class Page:
    """The answer to a request.

    :ivar serial: of the verified certificate.
    :ivar error: empty for status 200.
    """

    text: str = ""
    serial: str = ""
    error: str = ""


def visit(address: str, domain: str, root: Path, path: str = "/", timeout: float = 20) -> Page:
    """Send one request on a new connection."""
    try:
        with socket.create_connection((address, 443), timeout) as link, closing(HTTPConnection(domain)) as site:
            site.sock = trusting(root).wrap_socket(link, server_hostname=domain)
            serial = site.sock.getpeercert()["serialNumber"]
            site.request("GET", path)
            answer = site.getresponse()
            error = "" if answer.status == 200 else f"{time.strftime('%X')} status {answer.status}"
            return Page(answer.read().decode(), serial, error)
    except (OSError, HTTPException) as failure:
        return Page(error=f"{time.strftime('%X')} {failure!r}")


@contextmanager
def always_answering(request: Callable[[], Page], pause: float = 0.05) -> Iterator[list[Page]]:
    """Repeat a request from before the block until after it, without retries. Fail if one has an error."""
    pages, done = [request()], threading.Event()

    def poll() -> None:
        while not done.wait(pause):
            pages.append(request())

    client = threading.Thread(target=poll)
    client.start()
    try:
        yield pages
    finally:
        done.set()
        client.join()
    pages.append(request())
    errors = [page.error for page in pages if page.error]
    assert not errors, f"{len(errors)} of {len(pages)} requests failed: {errors[:20]}"


def trusting(root: Path) -> ssl.SSLContext:
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    tls.load_verify_locations(root)
    return tls
