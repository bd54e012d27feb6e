"""The end of the host's own certificates. Runs on hosts."""

from __future__ import annotations

import ssl
import subprocess
import time
from pathlib import Path

from metalswarm.features.notify.alerts import SEE_STATUS, Fault
from metalswarm.pki.renewal import ALERT_DAYS

FILES = {"Docker Engine": "/etc/docker/metalswarm/cert.pem", "Consul": "/etc/consul.d/tls/cert.pem"}

_RENEW = "`pulumi up` renews it, and `metalswarm status` shows the details"
# An update replaces the file.
_PATIENCE = 30


def expiry_faults(host: str, now: int) -> dict[str, Fault]:
    """Return a fault for each certificate that expires soon, and a second one once it has expired."""
    faults = {}
    for service, file in FILES.items():
        if not Path(file).exists():
            continue
        subject = f"the certificate of {service} on {host}"
        try:
            end = _end_of(file)
        except (OSError, subprocess.SubprocessError, ValueError):
            faults[subject] = Fault(f"{subject} cannot be read", _PATIENCE, SEE_STATUS)
            continue
        day = time.strftime("%Y-%m-%d", time.gmtime(end))
        if end - now < ALERT_DAYS * 86400:
            faults[f"{subject}, soon"] = Fault(f"{subject} expires on {day}", _PATIENCE, _RENEW)
        if end < now:
            faults[f"{subject}, expired"] = Fault(f"{subject} has expired", _PATIENCE, _RENEW)
    return faults


def _end_of(file: str) -> int:
    command = ["openssl", "x509", "-noout", "-enddate", "-in", file]
    shown = subprocess.run(command, capture_output=True, text=True, check=True, timeout=30).stdout
    return int(ssl.cert_time_to_seconds(shown.strip().partition("=")[2]))
