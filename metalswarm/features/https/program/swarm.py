"""The domains that the swarm's services ask for."""

from __future__ import annotations

import re

from metalswarm.features.timers.engine import Engine, EngineError
from metalswarm.model.labels import CERTIFICATES

from .settings import HttpsError, Settings

# Services that were deployed by other means have unchecked labels, and a domain becomes part of file names.
_DOMAIN = re.compile(r"(\*\.)?[a-z0-9][a-z0-9-]*(\.[a-z0-9-]+)+")


def wanted_domains(settings: Settings) -> list[str]:
    try:
        services = Engine(settings.docker_socket).services()
    except EngineError as error:
        raise HttpsError(f"Docker Engine does not list the services: {error}") from error
    labels = " ".join(service.labels.get(CERTIFICATES, "") for service in services)
    return sorted({*filter(_DOMAIN.fullmatch, labels.lower().replace(",", " ").split())})
