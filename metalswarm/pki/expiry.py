"""Expiry of host certificates, as commands report it. No I/O."""

from dataclasses import dataclass
from datetime import datetime, timedelta

from metalswarm.pki.renewal import ALERT_DAYS
from metalswarm.settings.spec import EngineRule, HostSpec

EXPIRED = "certificate has expired"
"""Part of OpenSSL's error for a server with such a certificate."""

_NAMES = {"engine": "Docker Engine", "consul": "Consul"}


@dataclass(frozen=True)
class Expiry:
    """The end of one certificate.

    :ivar layer: `engine` or `consul`.
    :ivar left: time from the observation to the end.
    :ivar next_step: how to renew it.
    """

    layer: str
    end: datetime
    left: timedelta
    next_step: str

    @property
    def expired(self) -> bool:
        return self.left < timedelta(0)

    @property
    def soon(self) -> bool:
        """True if it is still valid, but an update has to renew it."""
        return timedelta(0) <= self.left < timedelta(days=ALERT_DAYS)

    def __str__(self) -> str:
        verb = "expired" if self.expired else "expires"
        return f"the certificate of {_NAMES[self.layer]} {verb} on {self.end:%Y-%m-%d}"


def expiries_of(host: HostSpec, now: datetime, *, engine: str | None, consul: str | None = None) -> tuple[Expiry, ...]:
    """Describe the certificates of the services that a host should run.

    :param engine, consul: end of the certificate, ISO 8601; None without one.
    """
    seen = {"engine": engine if host.purpose.has_docker else None, "consul": consul if host.cluster else None}
    ends = {layer: datetime.fromisoformat(end) for layer, end in seen.items() if end}
    return tuple(Expiry(layer, end, end - now, renewal_step(host, layer)) for layer, end in ends.items())


def renewal_step(host: HostSpec, layer: str) -> str:
    """Return the advice that renews a certificate. It has a refresh, because the state may have another date."""
    step = "run `pulumi up --refresh`, which renews the certificates"
    if layer != "engine":
        return step
    edit = f"remove `pools.{host.pool}.engine` from the stack file, then " if host.engine is EngineRule.KEEP else ""
    return f"{edit}{step} and restarts Docker Engine on each affected host in turn"
