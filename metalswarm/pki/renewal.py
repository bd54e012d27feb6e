"""Renewal dates of host certificates. Also runs on hosts, with Python 3.9."""

from __future__ import annotations

from datetime import datetime, timedelta

__all__ = ["ALERT_DAYS", "CONSUL_DAYS", "CONSUL_RENEW_DAYS", "ENGINE_RENEW_DAYS", "is_due"]

CONSUL_DAYS = 730
"""Validity of the certificate of a Consul agent."""

CONSUL_RENEW_DAYS = 180
"""Renew the certificate of a Consul agent with fewer days left. A reload of Consul suffices."""

ENGINE_RENEW_DAYS = 90
"""Renew the certificate of a Docker engine with fewer days left. Docker must restart for it."""

ALERT_DAYS = min(CONSUL_RENEW_DAYS, ENGINE_RENEW_DAYS)
"""With fewer days left, `status` fails and hosts post a message. Earlier, the advised update would renew nothing."""


def is_due(not_after: str | None, now: datetime, *, days: int) -> bool:
    """Return True if a certificate expires within `days`. False without a certificate.

    :param not_after: end of its validity, ISO 8601.
    """
    return bool(not_after) and datetime.fromisoformat(str(not_after)) - now < timedelta(days=days)
