"""Decisions: which certificate a domain has, when it is renewed, and what is a fault. No I/O."""

from __future__ import annotations

import hashlib
import re
import time
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import Any
from urllib.parse import urlsplit

OWN, CHALLENGE = "own", "challenge"
"""Entries with the user's certificates, and with the route to the host on which lego runs."""

# Let's Encrypt allows 5 failed validations of a domain per hour, and pauses a domain that fails often for months.
_PAUSE_MINUTES = (5, 5, 15, 45, 135, 360)
_PAUSE_MINUTES_AFTER_NEW_DNS = 15
_WARNING_SECONDS = 14 * 86400
_RESERVED = re.compile(r"(^|\.)(test|example|invalid|localhost|local|internal|home\.arpa|example\.(com|net|org))$")


@dataclass(frozen=True)
class Certificate:
    """A chain and its key in PEM format. Times are seconds since 1970."""

    chain: str
    key: str = field(repr=False)
    names: list[str]
    begins: float
    ends: float

    def covers(self, domain: str) -> bool:
        return domain in self.names or wildcard_for(domain) in self.names

    @property
    def renews(self) -> float:
        return self.ends - (self.ends - self.begins) / 3

    @property
    def warns(self) -> float:
        return self.ends - min(_WARNING_SECONDS, (self.ends - self.begins) / 6)


@dataclass(frozen=True)
class Attempt:
    """The last order for a domain, or the last request for a revocation.

    :ivar failures: orders since the last success. One counts from its start, so that a crash does not repeat it.
    :ivar addresses: of the domain in DNS at that time.
    """

    began: float = 0
    failures: int = 0
    addresses: str = ""
    error: str = ""

    @property
    def has_ipv6(self) -> bool:
        return ":" in self.addresses

    def next_time(self, addresses: str) -> float:
        """Return the earliest time of the next order, for the addresses that the domain has now."""
        minutes = _PAUSE_MINUTES[min(self.failures, len(_PAUSE_MINUTES) - 1)]
        if addresses != self.addresses:
            minutes = min(minutes, _PAUSE_MINUTES_AFTER_NEW_DNS)
        return self.began + 60 * minutes


@dataclass(frozen=True)
class Exposed:
    """A private key from the time of an earlier seed: that of a certificate, or that of the account in an entry."""

    key: str = field(repr=False)
    certificate: Certificate | None = None
    entry: str = ""

    @property
    def digest(self) -> str:
        return hashlib.sha256(self.key.encode()).hexdigest()[:16]


@dataclass(frozen=True)
class Records:
    """The entries that the managers share, as one with this ACME server reads them.

    :ivar seed_number: whoever had an earlier seed could read the private keys of its time.
    :ivar method: each has its own attempts, so that corrected credentials are tried at once.
    """

    entries: Mapping[str, Any]
    server: str
    seed_number: int = 1
    method: str = ""

    def name(self, kind: str, subject: str) -> str:
        """Return an entry's name. Managers that disagree about the server must not undo each other's work."""
        scope = self.server + (self.method if kind == "attempt" else "")
        return f"{kind}/{subject}/{hashlib.sha256(scope.encode()).hexdigest()[:12]}"

    def attempt(self, domain: str) -> Attempt:
        return Attempt(**self.entries.get(self.name("attempt", domain), {}))

    def missed_proxies(self, domain: str) -> list[str]:
        """Return the proxies that did not answer at a first failed order. DNS may name one that was still starting."""
        attempt = self.attempt(domain)
        return self.entries.get(self.name("silent", domain), []) if attempt.error and attempt.failures == 1 else []

    def own(self, domain: str) -> list[Certificate]:
        return [certificate for certificate in self._all_own() if certificate.covers(domain)]

    def certificates(self, domain: str) -> list[Certificate]:
        """Return those that a proxy may serve. That of a former server stays until it has a successor.

        A newer wildcard replaces the domain's own certificate, which is then no longer renewed.
        """
        if own := self.own(domain):
            return own
        subjects = (domain, wildcard_for(domain))
        prefixes = tuple(f"certificate/{subject}/" for subject in subjects)
        usable = [*filter(None, map(self._issued, subjects))] or [
            Certificate(**entry) for name, entry in self.entries.items() if name.startswith(prefixes)
        ]
        return [max(usable, key=lambda certificate: certificate.begins)] if usable else []

    def served(self) -> list[Certificate]:
        domains = sorted({name.split("/")[1] for name in self.entries if name.startswith("certificate/")})
        issued = {domain: self.certificates(domain)[0] for domain in domains if not self.own(domain)}
        return self._all_own() + [certificate for domain, certificate in issued.items() if domain in certificate.names]

    def without_covered(self, domains: list[str], uses_dns: Callable[[str], bool]) -> list[str]:
        """Leave out the domains for which one of the wildcards is ordered."""
        wildcards = {domain for domain in domains if domain.startswith("*.") and uses_dns(domain)}
        return [
            domain
            for domain in domains
            if domain in wildcards or wildcard_for(domain) not in wildcards or self.own(domain)
        ]

    def needs_order(self, domain: str, now: float) -> bool:
        issued = self._issued(domain)
        has_old_key = self._seed_of(domain) < self.seed_number
        return not self.own(domain) and (issued is None or now >= issued.renews or has_old_key)

    def valid(self, domain: str, now: float) -> list[dict[str, Any]]:
        """Return each unexpired `certificate` that was issued for a domain, with the number of its `seed`."""
        issued = [*self.entries.get(self.name("replaced", domain), {}).get("certificates", ())]
        current = self.entries.get(self.name("certificate", domain))
        if current and all(one["certificate"]["key"] != current["key"] for one in issued):
            issued.append({"certificate": current, "seed": self._seed_of(domain)})
        return [one for one in issued if one["certificate"]["ends"] > now]

    def exposed(self, now: float) -> list[Exposed]:
        """Return the accounts and certificates of earlier seeds that this server still honours."""
        found = []
        for subject in self._subjects("account"):
            number, entry = re.search(r"-(\d+)", subject), self.name("account", subject)
            if (int(number[1]) if number else 1) < self.seed_number:
                files = self.entries[entry]
                found += [Exposed(files[path], entry=entry) for path in files if path.endswith(".key")]
        for issued in (one for domain in self._subjects("certificate") for one in self.valid(domain, now)):
            if issued["seed"] < self.seed_number:
                found.append(Exposed(issued["certificate"]["key"], Certificate(**issued["certificate"])))
        return [one for one in found if self.revocation(one).failures or not self.revocation(one).began]

    def revocation(self, exposed: Exposed) -> Attempt:
        return Attempt(**self.entries.get(self.name("revocation", exposed.digest), {}))

    def account(self, email: str, lego_major: int = 4) -> str:
        """Return the name of the ACME account's entry. Its key can order certificates, so each seed has its own.

        The versions of lego cannot read each other's files.
        """
        seed, lego = f"-{self.seed_number}" if self.seed_number > 1 else "", "-lego5" if lego_major == 5 else ""
        return self.name("account", email.encode().hex() + seed + lego)

    def fault(self, domain: str, now: float, obstacle: str = "") -> str:
        return ": ".join(filter(None, self.trouble(domain, now, obstacle)))

    def words_for(self, domain: str, error: str) -> str:
        """Return our own words for the error of the last order; empty if it is another program's."""
        return str(self.entries.get(self.name("words", domain), {}).get(error, ""))

    def trouble(self, domain: str, now: float, obstacle: str) -> tuple[str, str]:
        """Return the state of a domain and its error; empty if all is well, or if the first order has no result yet.

        :param obstacle: why no order can be made at all. It counts only for a domain that needs one.
        """
        certificates, error = self.certificates(domain), obstacle or self.attempt(domain).error
        if not certificates:
            return error and f"{domain} has no certificate", error
        first = min(certificates, key=lambda certificate: certificate.ends)
        tense = "expires" if now < first.ends else "expired"
        expiry = f"the certificate for {domain} {tense} on {day(first.ends)}"
        if error and self.needs_order(domain, now):
            return f"{expiry}, and was not renewed", error
        return expiry if now >= first.warns else "", ""

    def _seed_of(self, domain: str) -> int:
        return int(self.entries.get(self.name("seed", domain), {"number": 1})["number"])

    def _subjects(self, kind: str) -> list[str]:
        """Return the subjects of this server's entries of one kind."""
        subjects = {name.split("/")[1] for name in self.entries if name.startswith(f"{kind}/")}
        return sorted(subject for subject in subjects if self.name(kind, subject) in self.entries)

    def _all_own(self) -> list[Certificate]:
        return [Certificate(**entry) for entry in self.entries.get(OWN, ())]

    def _issued(self, domain: str) -> Certificate | None:
        entry = self.entries.get(self.name("certificate", domain))
        return Certificate(**entry) if entry else None


@dataclass(frozen=True)
class DomainReport:
    """A domain, as one manager sees it.

    :ivar expires: the last day of its certificate; empty without one.
    :ivar is_stale: the host's proxy serves another certificate.
    :ivar has_ipv6: DNS gave an IPv6 address at its last order.
    :ivar by_dns: its orders are validated by DNS.
    """

    domain: str
    expires: str = ""
    is_own: bool = False
    is_stale: bool = False
    fault: str = ""
    has_ipv6: bool = False
    by_dns: bool = False


def wildcard_for(domain: str) -> str:
    return f"*.{domain.partition('.')[2]}"


def example_of(domain: str) -> str:
    """Return a name that a request can have. For a wildcard, it is one that no other route is likely to claim."""
    return domain.replace("*", "metalswarm-check")


def is_refused_by(server: str, domain: str) -> bool:
    """Return True for a reserved name and Let's Encrypt, which is then not asked."""
    return (urlsplit(server).hostname or "").endswith(".letsencrypt.org") and bool(_RESERVED.search(domain))


def day(seconds: float) -> str:
    return time.strftime("%Y-%m-%d", time.gmtime(seconds))
