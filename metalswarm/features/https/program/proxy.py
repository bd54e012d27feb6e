"""Traefik: its file with the certificates and the route for challenges, and tests of what it serves."""

from __future__ import annotations

import json
import socket
import ssl
from contextlib import closing
from http.client import HTTPConnection, HTTPException
from typing import Any

from .plan import CHALLENGE, Certificate, Records, example_of

_CHALLENGES = "/.well-known/acme-challenge/"
_PRIORITY = 1_000_000
_END = "-----END CERTIFICATE-----"


def configuration(records: Records) -> str:
    """Return the text for Traefik's file provider, which refuses empty sections."""
    sections: dict[str, Any] = {}
    if served := records.served():
        sections["tls"] = {"certificates": [{"certFile": pair.chain, "keyFile": pair.key} for pair in served]}
    if challenge := records.entries.get(CHALLENGE):
        sections["http"] = _challenge_routes(**challenge)
    return json.dumps(sections)


def _challenge_routes(address: str, marker: str) -> dict[str, Any]:
    """Send challenges to lego. The marker's path answers as soon as a proxy does that.

    A challenge arrives on port 443 if a CDN in front of the proxy redirects all requests to HTTPS.
    """
    to_lego = {"rule": f"PathPrefix(`{_CHALLENGES}`)", "service": "lego", "priority": _PRIORITY}
    to_marker = {"rule": f"Path(`{_CHALLENGES}{marker}`)", "service": "ping@internal", "priority": _PRIORITY + 1}
    routers = {
        "lego": {**to_lego, "entryPoints": ["web"]},
        "lego-secure": {**to_lego, "entryPoints": ["websecure"]},
        "lego-marker": {**to_marker, "entryPoints": ["web"]},
    }
    return {"routers": routers, "services": {"lego": {"loadBalancer": {"servers": [{"url": f"http://{address}"}]}}}}


def has_marker(address: str, marker: str) -> bool | None:
    """Return None if no proxy answers at the address."""
    try:
        with closing(HTTPConnection(address, 80, timeout=3)) as proxy:
            proxy.request("GET", _CHALLENGES + marker)
            return proxy.getresponse().status == 200
    except (OSError, HTTPException):
        return None


def serves_another(address: str, domain: str, certificates: list[Certificate]) -> bool:
    """Return True if a proxy presents none of these certificates. A drained host has no proxy."""
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    tls.check_hostname, tls.verify_mode = False, ssl.CERT_NONE  # it is compared byte for byte
    name = example_of(domain)
    try:
        with socket.create_connection((address, 443), 5) as link, tls.wrap_socket(link, server_hostname=name) as safe:
            presented = safe.getpeercert(binary_form=True)
    except ConnectionRefusedError:
        return False
    except OSError:
        return True
    return presented not in [ssl.PEM_cert_to_DER_cert(pair.chain.partition(_END)[0] + _END) for pair in certificates]
