"""Orders of certificates with lego, one for each domain. The caller holds Consul's lock."""

from __future__ import annotations

import os
import re
import secrets
import socket
import ssl
import subprocess
import tempfile
import time
from dataclasses import asdict, replace
from pathlib import Path

from .plan import CHALLENGE, Attempt, Certificate, Records, is_refused_by
from .proxy import has_marker
from .settings import HttpsError, Settings
from .store import Store, write_file

_PROXY_SECONDS = 40
_LEGO_SECONDS = 120


def due_domains(records: Records, domains: list[str]) -> list[str]:
    """Return the domains to order now. Those that keep failing come last."""
    now = time.time()
    attempts = {domain: records.attempt(domain) for domain in domains if records.needs_order(domain, now)}
    due = [domain for domain, attempt in attempts.items() if now >= attempt.next_time(_resolve(domain))]
    return sorted(due, key=lambda domain: attempts[domain].failures)


def await_proxies(store: Store) -> bool:
    """Wait until all running proxies have the current entries, and send challenges to this host.

    DNS may name any of them. One that lags behind for long does not stop the orders: it may not be in DNS at all.
    Return False if no proxy is up to date.
    """
    marker = f"metalswarm-{secrets.token_hex(8)}"
    store.save(CHALLENGE, {"address": store.settings.challenge_address, "marker": marker})
    deadline = time.monotonic() + _PROXY_SECONDS
    while True:
        answers = {has_marker(address, marker) for address in store.settings.proxies} - {None}
        if answers == {True} or time.monotonic() > deadline:
            return True in answers
        time.sleep(0.2)


def order(store: Store, domain: str) -> str:
    """Obtain a certificate, and record the attempt. Return its error, or an empty text."""
    records = store.records()
    name, last = records.name("attempt", domain), records.attempt(domain)
    attempt = Attempt(time.time(), last.failures + 1, _resolve(domain), last.error)
    store.save(name, asdict(attempt))
    try:
        _obtain(store, domain)
    except HttpsError as error:
        attempt = replace(attempt, error=str(error))
    else:
        attempt = replace(attempt, failures=0, error="")
    store.save(name, asdict(attempt))
    return attempt.error


def _obtain(store: Store, domain: str) -> None:
    settings, records = store.settings, store.records()
    if is_refused_by(settings.server, domain):
        raise HttpsError("Let's Encrypt issues no certificates for reserved names")
    account = records.account(settings.email)
    with tempfile.TemporaryDirectory(dir=settings.home) as directory:
        work = Path(directory)
        for path, text in records.entries.get(account, {}).items():
            write_file(work / path, text)
        try:
            _run_lego(settings, work, domain)
            store.save(records.name("certificate", domain), asdict(_read_certificate(work, domain)))
            store.save(records.name("seed", domain), {"number": settings.seed_number})
        finally:  # servers also limit the number of new accounts
            files = filter(Path.is_file, work.glob("accounts/**/*"))
            store.save(account, {str(file.relative_to(work)): file.read_text() for file in files})


def _run_lego(settings: Settings, work: Path, domain: str) -> None:
    environment = dict(os.environ)
    if settings.ca:
        write_file(work / "ca.pem", settings.ca)
        environment["LEGO_CA_CERTIFICATES"] = str(work / "ca.pem")
    account = ["--accept-tos", f"--email={settings.email}", f"--server={settings.server}", f"--path={work}"]
    command = ["lego", *account, f"--domains={domain}", "--http", f"--http.port={settings.challenge_address}", "run"]
    try:
        subprocess.check_output(command, env=environment, stderr=subprocess.STDOUT, text=True, timeout=_LEGO_SECONDS)
    except subprocess.CalledProcessError as error:
        last_line = error.output.strip().rpartition("\n")[2].strip()
        reason = re.sub(r"^[\d/]+ [\d:]+ |^\[\S+\] |acme: error: \d+ :: |urn:ietf:params:acme:error:", "", last_line)
        raise HttpsError(reason[:400] or f"lego ended with status {error.returncode}") from error
    except subprocess.TimeoutExpired as error:
        raise HttpsError(f"the order at {settings.server} did not finish within {_LEGO_SECONDS} s") from error
    except OSError as error:
        raise HttpsError(f"lego cannot be started: {error.strerror}") from error


def _read_certificate(work: Path, domain: str) -> Certificate:
    chain, key = ((work / "certificates" / f"{domain}.{kind}").read_text() for kind in ("crt", "key"))
    dates = subprocess.check_output(["openssl", "x509", "-noout", "-dates"], input=chain, text=True)
    begins, ends = (ssl.cert_time_to_seconds(line.partition("=")[2]) for line in dates.splitlines())
    return Certificate(chain, key, [domain], begins, ends)


def _resolve(domain: str) -> str:
    try:
        return " ".join(sorted({str(row[4][0]) for row in socket.getaddrinfo(domain, 80)}))
    except (OSError, UnicodeError):
        return ""
