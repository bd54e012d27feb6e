"""The domains that the swarm's services ask for."""

from __future__ import annotations

import re

from metalswarm.features.timers.engine import Engine, EngineError

from .settings import HttpsError, Settings

_LABEL = "metalswarm.certificates"
# Services that were deployed by other means have unchecked labels, and a domain becomes part of file names.
_DOMAIN = re.compile(r"(\*\.)?[a-z0-9][a-z0-9-]*(\.[a-z0-9-]+)+")


def wanted_domains(settings: Settings) -> list[str]:
    try:
        services = Engine(settings.docker_socket).get("/services")
    except EngineError as error:
        raise HttpsError(f"Docker Engine does not list the services: {error}") from error
    labels = " ".join((service["Spec"].get("Labels") or {}).get(_LABEL, "") for service in services)
    return sorted({*filter(_DOMAIN.fullmatch, labels.lower().replace(",", " ").split())})
