"""The domains that the swarm's services ask for."""

from __future__ import annotations

import json
import re
import socket
from contextlib import closing
from http.client import HTTPConnection, HTTPException

from .settings import HttpsError, Settings

_LABEL = "metalswarm.certificates"
# Services that were deployed by other means have unchecked labels, and a domain becomes part of file names.
_DOMAIN = re.compile(r"[a-z0-9][a-z0-9-]*(\.[a-z0-9-]+)+")


def wanted_domains(settings: Settings) -> list[str]:
    try:
        with closing(HTTPConnection("localhost")) as engine:
            engine.sock = socket.socket(socket.AF_UNIX)
            engine.sock.settimeout(10)
            engine.sock.connect(settings.docker_socket)
            engine.request("GET", "/services")
            response = engine.getresponse()
            answer = json.load(response)
    except (OSError, HTTPException, ValueError) as error:
        raise HttpsError(f"Docker Engine does not answer: {error}") from error
    if response.status != 200:
        raise HttpsError(f"Docker Engine does not list the services: {answer.get('message')}")
    labels = " ".join((service["Spec"].get("Labels") or {}).get(_LABEL, "") for service in answer)
    return sorted({*filter(_DOMAIN.fullmatch, labels.lower().replace(",", " ").split())})
