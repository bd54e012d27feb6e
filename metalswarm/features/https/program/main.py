"""Usage: metalswarm-https COMMAND

renew            order the certificates that are missing or due; a timer does this every minute
renew DOMAIN...  order these now, without regard to the ACME server's rate limits
report           print the state of each domain as JSON
routes [SERVICE...]
                 ask the proxy about its routes, and print the result as JSON
join             prove that this host may share certificates, and fetch them
sync             exchange certificates with Consul
follow           do that every 5 seconds until it fails; a timer starts this again
own              replace the user's own certificates with those on standard input
forget           delete everything in Consul
"""

from __future__ import annotations

import json
import sys
import time
from collections.abc import Callable
from dataclasses import asdict
from pathlib import Path

from .inspection import inspect_routes
from .orders import await_proxies, due_domains, order
from .plan import OWN, DomainReport, day
from .proxy import serves_another
from .settings import JOINED, HttpsError, Settings
from .store import Store, write_file
from .swarm import wanted_domains

_OBSTACLE = "obstacle"
"""File with the reason why this host's last renewal could not even begin its orders."""
_FOLLOW_SECONDS = 5


def renew(store: Store, *forced: str) -> None:
    domains = wanted_domains(store.settings)
    if unknown := sorted({*forced} - {*domains}):
        raise HttpsError(f"no service has the domain {unknown[0]}; known: {', '.join(domains) or 'none'}")
    obstacle = ""
    try:
        store.sync()
        records = store.records()
        # Waiting for the lock also awaits the result of another manager's order.
        is_ordering = any(attempt.failures and not attempt.error for attempt in map(records.attempt, domains))
        if forced or is_ordering or due_domains(records, domains):
            store.consul.run_locked([sys.executable, "-IS", store.settings.home, "order", *forced])
    except HttpsError as error:
        obstacle = str(error)
        raise
    except Exception as error:  # its text may have a secret, and the journal gets it
        obstacle = f"metalswarm-https has failed with {type(error).__name__}"
        raise
    finally:
        write_file(Path(store.settings.home, _OBSTACLE), obstacle)
        _write_faults(store, domains)
    if failed := [domain for domain in forced if store.records().attempt(domain).error]:
        raise HttpsError(f"no new certificate for {', '.join(failed)}")


def order_under_lock(store: Store, *forced: str) -> None:
    store.sync()  # the last holder of the lock may have done the work
    domains = forced or due_domains(store.records(), wanted_domains(store.settings))
    if not domains:
        return
    if not await_proxies(store):
        raise HttpsError("no proxy forwards challenges on port 80, so nothing was ordered")
    for domain in domains:
        _log(f"{domain}: {order(store, domain) or 'has a new certificate'}")
    await_proxies(store)


def report(store: Store) -> None:
    records, reports = store.records(), []
    for domain in wanted_domains(store.settings):
        fault = records.fault(domain, time.time(), _read_obstacle(store))
        if certificates := records.certificates(domain):
            expires = day(min(certificate.ends for certificate in certificates))
            is_stale = serves_another(store.settings.address, domain, certificates)
            has_ipv6 = records.attempt(domain).has_ipv6
            reports.append(DomainReport(domain, expires, bool(records.own(domain)), is_stale, fault, has_ipv6))
        else:
            reports.append(DomainReport(domain, fault=fault))
    sys.stdout.write(json.dumps([*map(asdict, reports)], indent=2) + "\n")


def routes(store: Store, *services: str) -> None:
    records, wanted = store.records(), wanted_domains(store.settings)
    result = inspect_routes(store.settings, services, lambda domain: domain in wanted or bool(records.own(domain)))
    sys.stdout.write(json.dumps(result and asdict(result), indent=2) + "\n")


def follow(store: Store) -> None:
    """Stay in one process, because starting Python costs far more than an exchange."""
    while True:
        _open_store(store.settings.home).sync()  # an update may have changed the settings
        time.sleep(_FOLLOW_SECONDS)


def join(store: Store) -> None:
    """Write first, because Consul answers a read without the right for it like one of an empty directory."""
    store.consul.write("probe", b"", 0)
    store.sync()
    Path(store.settings.home, JOINED).touch()


def replace_own(store: Store) -> None:
    certificates = json.load(sys.stdin)
    store.sync()
    if certificates != store.records().entries.get(OWN):
        store.save(OWN, certificates)


def _write_faults(store: Store, domains: list[str]) -> None:
    """Write the file that `notify` reads."""
    records, obstacle = store.records(), _read_obstacle(store)
    lines = (f"{domain} {fault}\n" for domain in domains if (fault := records.fault(domain, time.time(), obstacle)))
    write_file(Path(store.settings.home, "faults"), "".join(lines))


def _read_obstacle(store: Store) -> str:
    file = Path(store.settings.home, _OBSTACLE)
    return " ".join(file.read_text().split()) if file.exists() else ""


def _open_store(home: str) -> Store:
    return Store(Settings(**json.loads(Path(home, "settings.json").read_text())))


def _log(line: str) -> None:
    sys.stderr.write(f"{line}\n")


_COMMANDS: dict[str, Callable[..., object]] = {
    "renew": renew,
    "order": order_under_lock,
    "report": report,
    "routes": routes,
    "join": join,
    "sync": Store.sync,
    "follow": follow,
    "own": replace_own,
    "forget": lambda store: store.consul.delete_all(),
}


def main() -> None:
    _run(*sys.argv)


def _run(home: str, command: str = "", *domains: str) -> None:
    if command not in _COMMANDS or (domains and command not in ("renew", "order", "routes")):
        sys.exit(__doc__)
    try:
        _COMMANDS[command](_open_store(home), *domains)
    except HttpsError as error:
        sys.exit(str(error))
