"""The end of the certificates and accounts whose keys the holders of an earlier seed could read.

Each step can be repeated, so the managers need no lock for it.
"""

from __future__ import annotations

import time
from collections.abc import Sequence
from dataclasses import asdict

from .acme import Acme
from .plan import Attempt, Certificate, Exposed
from .proxy import serves_another
from .settings import HttpsError
from .store import Store


def revoke_exposed(store: Store, domains: Sequence[str], *, at_once: bool = False) -> None:
    """Revoke all that no visitor needs. A failure is recorded, and retried after a pause.

    :param domains: those of all services.
    """
    records, now = store.records(), time.time()
    for exposed in records.exposed(now):
        last = records.revocation(exposed)
        if (at_once or now >= last.next_time(last.addresses)) and not _is_in_use(store, exposed.certificate, domains):
            attempt = Attempt(now)
            try:
                _end(store, exposed)
            except HttpsError as error:
                attempt = Attempt(now, last.failures + 1, error=str(error))
            except Exception as error:  # must not stop the renewals. Its text may have a secret
                attempt = Attempt(now, last.failures + 1, error=f"it has failed with {type(error).__name__}")
            store.save(records.name("revocation", exposed.digest), asdict(attempt))


def describe_exposed(store: Store) -> list[str]:
    records, lines = store.records(), []
    for exposed in records.exposed(time.time()):
        subject, why = "an ACME account", "it is about to be deactivated"
        if exposed.certificate:
            subject, why = f"a certificate for {exposed.certificate.names[0]}", "not all proxies serve a new one yet"
        lines.append(f"{subject} from before the new seed is still valid: {records.revocation(exposed).error or why}")
    return [*dict.fromkeys(lines)]


def _is_in_use(store: Store, old: Certificate | None, domains: Sequence[str]) -> bool:
    """Return True unless all proxies present other certificates for its domains. A silent one may still serve it."""
    for domain in filter(old.covers, domains) if old else ():
        current = store.records().certificates(domain)
        if old in current or any(serves_another(address, domain, current) for address in store.settings.proxies):
            return True
    return False


def _end(store: Store, exposed: Exposed) -> None:
    if exposed.certificate:
        Acme(store.settings).revoke(exposed.certificate)
    else:
        Acme(store.settings).deactivate(exposed.key)
        store.save(exposed.entry, {})  # a manager that still has that seed then registers another account
