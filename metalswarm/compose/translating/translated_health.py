"""Health checks, which only inform in Compose, but decide in Swarm whether a task lives and has a name."""

import re
from collections.abc import Iterator

from metalswarm.compose.translating.translated import Service

# The name alone is not enough: in `pg_isready -U postgres`, it is a user.
_BEFORE_HOST = r"(?://|@|/dev/tcp/|\s-[hH]\s*|\bhost(?:name)?[=\s]|\b(?:curl|nc|nslookup|ping|wget)\s(?:[^|;&]*\s)?)"


def adapt_health_check(service: Service) -> None:
    """Let a service become healthy in Swarm if it does in Compose."""
    check = service.keys.get("healthcheck")
    if not check or check.get("disable") or check.get("test") == ["NONE"]:
        return
    for name in _own_names_in_check(service):
        _resolve_locally(service, name)


def _own_names_in_check(service: Service) -> Iterator[str]:
    """Yield the service's names that its check connects to, and that only Swarm's DNS knows."""
    variables = service.keys.get("environment", {})
    command = " ".join(service.keys["healthcheck"].get("test", ()))
    command = re.sub(r"\$\{?(\w+)\}?", lambda variable: variables.get(variable[1]) or "", command)
    aliases = [
        alias for options in service.keys.get("networks", {}).values() if options for alias in options["aliases"]
    ]
    local = {service.keys.get("hostname"), *(entry.partition(":")[0] for entry in service.keys.get("extra_hosts", ()))}
    for name in sorted({service.name, *aliases} - local):
        host = re.escape(name)
        if re.search(rf"""{_BEFORE_HOST}["']?{host}(?![\w.-]|(?::[^\s/]*)?@)|(?<![\w./-]){host}:\d""", command):
            yield name


def _resolve_locally(service: Service, name: str) -> None:
    """Have Docker write a name into the container's /etc/hosts."""
    # Replicas may tell each other apart by their host names.
    if "hostname" in service.keys or service.replicas > 1 or service.is_per_node:
        service.add("extra_hosts", f"{name}:127.0.0.1")
    else:
        service.keys["hostname"] = name
