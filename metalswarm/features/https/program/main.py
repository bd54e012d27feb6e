"""Usage: metalswarm-https COMMAND

renew            order the certificates that are missing or due; a timer does this every minute
renew DOMAIN...  order these now, without regard to the ACME server's rate limits
revoke           revoke the certificates and accounts of earlier seeds now; `renew` does this with pauses
exposed          print those that are still valid, and why
report           print the state of each domain as JSON
routes [SERVICE...]
                 ask the proxy about its routes, and print the result as JSON
join             prove that this host may share certificates, and fetch them
sync             exchange certificates with Consul
follow           do that every 5 seconds until it fails; a timer starts this again
own              replace the user's own certificates with those on standard input
rehearse         test lego and its DNS provider with the variables on standard input, and print the result as JSON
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
from .plan import OWN, DomainReport, day, wildcard_for
from .proxy import serves_another
from .rehearsal import rehearse
from .revocation import describe_exposed, revoke_exposed
from .settings import JOINED, HttpsError, Settings
from .store import Store, write_file
from .swarm import wanted_domains

_OBSTACLE = "obstacle"
"""File with the reason why this host's last renewal could not even begin its orders."""
_FOLLOW_SECONDS = 5


def renew(store: Store, *forced: str) -> None:
    domains = _subjects(store)
    if unknown := sorted({*forced} - {*domains}):
        raise HttpsError(f"no service needs a certificate for {unknown[0]}; known: {', '.join(domains) or 'none'}")
    obstacle = HttpsError("")
    try:
        store.sync()
        _revoke_due(store)  # a failed order must not keep an old account alive
        records = store.records()
        # Waiting for the lock also awaits the result of another manager's order.
        is_ordering = any(attempt.failures and not attempt.error for attempt in map(records.attempt, domains))
        if forced or is_ordering or due_domains(records, domains):
            store.consul.run_locked([sys.executable, "-IS", store.settings.home, "order", *forced])
            _revoke_due(store)
    except HttpsError as error:
        obstacle = error
        raise
    except Exception as error:  # its text may have a secret, and the journal gets it
        obstacle = HttpsError.own(f"metalswarm-https has failed with {type(error).__name__}")
        raise
    finally:
        write_file(Path(store.settings.home, _OBSTACLE), str(obstacle))
        _write_faults(store, domains, obstacle)
    if failed := [domain for domain in forced if store.records().attempt(domain).error]:
        raise HttpsError(f"no new certificate for {', '.join(failed)}")


def _revoke_due(store: Store) -> None:
    if store.records().exposed(time.time()):
        revoke_exposed(store, wanted_domains(store.settings))


def revoke(store: Store) -> None:
    store.sync()
    revoke_exposed(store, wanted_domains(store.settings), at_once=True)
    if left := describe_exposed(store):
        raise HttpsError("\n".join(left))


def print_exposed(store: Store) -> None:
    sys.stdout.writelines(f"{line}\n" for line in describe_exposed(store))


def order_under_lock(store: Store, *forced: str) -> None:
    store.sync()  # the last holder of the lock may have done the work
    domains = forced or due_domains(store.records(), _subjects(store))
    if not domains:
        return
    possible = [*filter(store.settings.uses_dns, domains)]
    if len(possible) < len(domains) and await_proxies(store):
        possible = [*domains]
    for domain in possible:
        _log(f"{domain}: {order(store, domain) or 'has a new certificate'}")
    if len(possible) < len(domains):
        raise HttpsError.own("no proxy forwards challenges on port 80, so nothing was ordered there")
    await_proxies(store)


def report(store: Store) -> None:
    records, reports = store.records(), []
    for domain in _subjects(store):
        fault = records.fault(domain, time.time(), _read_obstacle(store))
        by_dns = store.settings.uses_dns(domain)
        if certificates := records.certificates(domain):
            expires = day(min(certificate.ends for certificate in certificates))
            is_stale = serves_another(store.settings.address, domain, certificates)
            is_own, has_ipv6 = bool(records.own(domain)), records.attempt(domain).has_ipv6
            reports.append(DomainReport(domain, expires, is_own, is_stale, fault, has_ipv6, by_dns))
        else:
            reports.append(DomainReport(domain, fault=fault, by_dns=by_dns))
    sys.stdout.write(json.dumps([*map(asdict, reports)], indent=2) + "\n")


def routes(store: Store, *services: str) -> None:
    records, wanted = store.records(), wanted_domains(store.settings)

    def is_certified(domain: str) -> bool:
        return domain in wanted or wildcard_for(domain) in wanted or bool(records.own(domain))

    result = inspect_routes(store.settings, services, is_certified)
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


def print_verdict(store: Store) -> None:
    sys.stdout.write(json.dumps(asdict(rehearse(store.settings, json.load(sys.stdin)))) + "\n")


def _subjects(store: Store) -> list[str]:
    """Return the domains that each have a certificate for themselves."""
    return store.records().without_covered(wanted_domains(store.settings), store.settings.uses_dns)


def _write_faults(store: Store, domains: list[str], obstacle: HttpsError) -> None:
    """Write the file that `notify` reads."""
    records, lines = store.records(), []
    for domain in domains:
        state, error = records.trouble(domain, time.time(), str(obstacle))
        if state:
            words = obstacle.words if str(obstacle) else records.words_for(domain, error)
            lines.append(json.dumps({"domain": domain, "state": state, "error": error, "words": words}) + "\n")
    write_file(Path(store.settings.home, "faults.jsonl"), "".join(lines))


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
    "revoke": revoke,
    "exposed": print_exposed,
    "report": report,
    "routes": routes,
    "join": join,
    "sync": Store.sync,
    "follow": follow,
    "own": replace_own,
    "rehearse": print_verdict,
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
