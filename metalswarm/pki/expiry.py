"""Expiry of host certificates, as commands report it. No I/O."""

from collections.abc import Iterable
from dataclasses import dataclass
from datetime import datetime, timedelta

from metalswarm.model.finding import REFRESH, Cure, Edit, Finding, Severity
from metalswarm.pki.renewal import ALERT_DAYS
from metalswarm.settings.spec import EngineRule, HostSpec

EXPIRED = "certificate has expired"
"""Part of OpenSSL's error for a server with such a certificate."""

_NAMES = {"engine": "Docker Engine", "consul": "Consul"}


@dataclass(frozen=True)
class Expiry:
    """End of one certificate.

    :ivar layer: `engine` or `consul`.
    :ivar finding: a warning if an update has to renew it, a fault if it has expired, and None before.
    """

    layer: str
    end: datetime
    finding: Finding | None


def expiry_findings(expiries: Iterable[Expiry], severity: Severity) -> dict[str, Finding]:
    """Return the findings of one severity, by layer."""
    return {each.layer: each.finding for each in expiries if each.finding and each.finding.severity is severity}


def expiries_of(host: HostSpec, now: datetime, *, engine: str | None, consul: str | None = None) -> tuple[Expiry, ...]:
    """Describe the certificates of the services that a host should run.

    :param engine, consul: end of the certificate, ISO 8601; None without one.
    """
    seen = {"engine": engine if host.purpose.has_docker else None, "consul": consul if host.cluster else None}
    ends = {layer: datetime.fromisoformat(end) for layer, end in seen.items() if end}
    return tuple(Expiry(layer, end, _judge(host, layer, end, now)) for layer, end in ends.items())


def _judge(host: HostSpec, layer: str, end: datetime, now: datetime) -> Finding | None:
    subject, certificate, cure = f"host {host.name}", f"the certificate of {_NAMES[layer]}", renewal(host, layer)
    if end < now:
        return Finding.fault("certificate-expired", subject, f"{certificate} expired on {end:%Y-%m-%d}", cure)
    if end - now < timedelta(days=ALERT_DAYS):
        return Finding.warning("certificate-expiring", subject, f"{certificate} expires on {end:%Y-%m-%d}", cure)
    return None


def renewal(host: HostSpec, layer: str) -> Cure:
    """Return the cure that renews a certificate. It has a refresh, because the state may have another date."""
    renew = t"run {REFRESH}, which renews the certificates"
    if layer != "engine":
        return Cure(renew)
    edit = (Edit(f"pools.{host.pool}.engine", None), ", then ") if host.engine is EngineRule.KEEP else ()
    return Cure(edit, renew, " and restarts Docker Engine on each affected host in turn")
