"""Adaptations for what means something else in Swarm than on one host. They do not depend on who has read the files."""

import copy
import re
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Any

from metalswarm.compose.source import Source
from metalswarm.compose.syntax.document import entries, texts
from metalswarm.compose.syntax.service import health_check_of
from metalswarm.compose.translating.translated import Service, Translated
from metalswarm.compose.translating.translated_mounts import name_anonymous_volumes
from metalswarm.compose.translating.translated_placement import place_services

_NAMED_VOLUME = re.compile(r"\w[\w.-]*:/.*")
# The name alone is not enough: in `pg_isready -U postgres`, it is a user.
_BEFORE_HOST = r"(?://|@|/dev/tcp/|\s-[hH]\s*|\bhost(?:name)?[=\s]|\b(?:curl|nc|nslookup|ping|wget)\s(?:[^|;&]*\s)?)"


def adapt_services(result: Translated, services: Sequence[Service], *, one_host: bool = False) -> None:
    """Adapt all services of a stack. A new rule must show in :func:`adaptable_parts`."""
    for service in services:
        name_anonymous_volumes(service)
        _adapt_health_check(service)
    place_services(result, services, one_host=one_host)


def adapt_normal_form(source: Source, normal: Mapping[str, Any]) -> tuple[Source, dict[str, Any]]:
    """Adapt a stack that was read without Docker Compose. The returned source has the notes and faults.

    :param normal: result of `docker stack config`.
    """
    result = Translated(source.name, normal, {}, document=copy.deepcopy(dict(normal)))
    written = result.document.get("services") or {}
    adapt_services(result, [Service(result, name, normal["services"][name], written[name]) for name in sorted(written)])
    notes = (*source.notes, *result.notes)
    adapted = replace(source, notes=notes, faults=(*source.faults, *result.faults), implied=tuple(result.implied))
    return adapted, result.document


def adaptable_parts(documents: Collection[Mapping[str, Any]]) -> tuple[str, ...]:
    """Return the keys of these Compose files that may be adapted.

    The text decides, because a stack's digest must be the same on machines without a `docker` command.
    """
    services = [entry for document in documents for entry in entries(document, "services")]
    volumes = [entry for document in documents for _, entry in entries(document, "volumes")]
    mounts = [mount for _, keys in services if isinstance(keys.get("volumes"), list) for mount in keys["volumes"]]
    has_replicas = any(count != "1" for _, keys in services for count in _replicas(keys))
    are_simple = all(isinstance(mount, str) and _NAMED_VOLUME.fullmatch(mount) for mount in mounts)
    found = {
        "volumes": bool(mounts) and (has_replicas or any(volumes) or not are_simple),
        "healthcheck": any(_has_adaptable_check(name, keys) for name, keys in services),
    }
    return tuple(key for key, is_adaptable in found.items() if is_adaptable)


def _replicas(service: Mapping[str, Any]) -> Iterator[str]:
    if isinstance(deploy := service.get("deploy"), Mapping):
        yield from texts(deploy.get("replicas"))


def _has_adaptable_check(name: str, service: Mapping[str, Any]) -> bool:
    if not isinstance(check := service.get("healthcheck"), Mapping):
        return False
    names = (name, "$", *texts(service.get("networks")))
    return "start_period" not in check or any(word in text for text in texts(check.get("test")) for word in names)


def _adapt_health_check(service: Service) -> None:
    """Let a service become healthy in Swarm if it does in Compose. In Swarm, the check decides whether a task lives."""
    if health_check_of(service.settings):
        for name in _own_names_in_check(service):
            _resolve_locally(service, name)


def _own_names_in_check(service: Service) -> Iterator[str]:
    """Yield the service's names that its check connects to, and that only Swarm's DNS knows."""
    variables = service.settings.get("environment", {})
    command = " ".join(service.settings["healthcheck"].get("test", ()))
    command = re.sub(r"\$\{?(\w+)\}?", lambda variable: variables.get(variable[1]) or "", command)
    aliases = [
        alias for options in service.settings.get("networks", {}).values() if options for alias in options["aliases"]
    ]
    local = {
        service.settings.get("hostname"),
        *(entry.partition(":")[0] for entry in service.settings.get("extra_hosts", ())),
    }
    for name in sorted({service.name, *aliases} - local):
        host = re.escape(name)
        if re.search(rf"""{_BEFORE_HOST}["']?{host}(?![\w.-]|(?::[^\s/]*)?@)|(?<![\w./-]){host}:\d""", command):
            yield name


def _resolve_locally(service: Service, name: str) -> None:
    """Have Docker write a name into the container's /etc/hosts."""
    # Replicas may tell each other apart by their host names.
    if "hostname" in service.settings or service.replicas > 1 or service.is_per_node:
        service.add("extra_hosts", f"{name}:127.0.0.1")
    else:
        service.settings["hostname"] = name
