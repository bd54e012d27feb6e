"""Orders of certificates with lego, one for each domain. The caller holds Consul's lock."""

from __future__ import annotations

import json
import secrets
import socket
import ssl
import subprocess
import tempfile
import time
from dataclasses import asdict, replace
from pathlib import Path

from .lego import Lego
from .plan import CHALLENGE, Attempt, Certificate, Records, example_of, is_refused_by
from .proxy import has_marker
from .settings import DNS_VARIABLES, HttpsError
from .store import Store, write_file

_PROXY_SECONDS = 40
_HTTP_SECONDS, _DNS_SECONDS = 120, 1200


def due_domains(records: Records, domains: list[str]) -> list[str]:
    """Return the domains to order now. Those that keep failing come last."""
    now = time.time()
    attempts = {domain: records.attempt(domain) for domain in domains if records.needs_order(domain, now)}
    due = [
        domain
        for domain, attempt in attempts.items()
        if now >= attempt.next_time(_resolve(domain)) or _have_all_started(records.missed_proxies(domain))
    ]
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
    _record_silent_proxies(store, domain)
    try:
        _obtain(store, domain)
    except HttpsError as error:
        attempt = replace(attempt, error=str(error))
        if error.words:  # in an entry of their own, because an earlier version could not read a longer attempt
            store.save(records.name("words", domain), {attempt.error: error.words})
    else:
        attempt = replace(attempt, failures=0, error="")
    store.save(name, asdict(attempt))
    return attempt.error


def _record_silent_proxies(store: Store, domain: str) -> None:
    """Use an entry of its own, because a manager with an earlier release could not read a longer attempt."""
    settings, records = store.settings, store.records()
    silent = [] if settings.uses_dns(domain) else [address for address in settings.proxies if not _answers(address)]
    if silent != records.entries.get(name := records.name("silent", domain), []):
        store.save(name, silent)


def _have_all_started(proxies: list[str]) -> bool:
    """There is only one early retry, and DNS may name the proxy that starts last."""
    return bool(proxies) and all(map(_answers, proxies))


def _answers(proxy: str) -> bool:
    return has_marker(proxy, "metalswarm-check") is not None


def _obtain(store: Store, domain: str) -> None:
    settings, records = store.settings, store.records()
    if is_refused_by(settings.server, domain):
        raise HttpsError.own("Let's Encrypt issues no certificates for reserved names")
    if domain.startswith("*.") and not settings.uses_dns(domain):
        raise HttpsError.own("a wildcard needs `https.dns` for its zone")
    by_dns = settings.uses_dns(domain)
    lego = Lego.find(settings, json.loads(Path(settings.home, DNS_VARIABLES).read_text()) if by_dns else {})
    account = records.account(settings.email, lego.major)
    if valid := records.valid(domain, time.time()):  # a new seed revokes them, also after their renewal
        store.save(records.name("replaced", domain), {"certificates": valid})
    with tempfile.TemporaryDirectory(dir=settings.home) as directory:
        work = Path(directory)
        for path, text in records.entries.get(account, {}).items():
            write_file(work / path, text)
        try:
            lego.order(work, domain, _DNS_SECONDS if by_dns else _HTTP_SECONDS)
            store.save(records.name("certificate", domain), asdict(_read_certificate(work, domain)))
            store.save(records.name("seed", domain), {"number": settings.seed_number})
        finally:  # servers also limit the number of new accounts
            if _is_registered(work):
                files = filter(Path.is_file, work.glob("accounts/**/*"))
                store.save(account, {str(file.relative_to(work)): file.read_text() for file in files})


def _is_registered(work: Path) -> bool:
    """lego 5 writes an account before it registers it. If that fails, it never tries again with these files."""
    return any(json.loads(file.read_text()).get("registration") for file in work.glob("accounts/*/*/account.json"))


def _read_certificate(work: Path, domain: str) -> Certificate:
    name = domain.replace("*", "_")
    chain, key = ((work / "certificates" / f"{name}.{kind}").read_text() for kind in ("crt", "key"))
    dates = subprocess.check_output(["openssl", "x509", "-noout", "-dates"], input=chain, text=True)
    begins, ends = (ssl.cert_time_to_seconds(line.partition("=")[2]) for line in dates.splitlines())
    return Certificate(chain, key, [domain], begins, ends)


def _resolve(domain: str) -> str:
    try:
        return " ".join(sorted({str(row[4][0]) for row in socket.getaddrinfo(example_of(domain), 80)}))
    except (OSError, UnicodeError):
        return ""
