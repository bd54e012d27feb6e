"""Forms of Compose files that `docker compose` takes and `docker stack` refuses, without a difference in Swarm."""

import json
from collections.abc import Iterator, Mapping
from typing import Any

from metalswarm.compose.syntax.document import Map, Place, Text, entries
from metalswarm.compose.syntax.variables import WITH_COMPOSE

# Source: docker/cli, cli/compose/types: ForbiddenProperties. `docker stack config` does not name them.
_REFUSED = {
    "extends": "a YAML anchor, or several files in `files` of the stack",
    "volume_driver": "`driver` of the volume, in `volumes` of the file",
    "volumes_from": "the same volume in both services",
    **dict.fromkeys(("cpu_quota", "cpu_shares", "cpuset", "mem_limit", "memswap_limit"), "deploy.resources"),
}


def find_refused(document: Mapping[str, Any]) -> Iterator[tuple[int, str, str]]:
    """Yield line, problem and allowed value of each key that Docker refuses without its name."""
    for name, service in entries(document, "services"):
        for key in service:
            if isinstance(key, Text) and key in _REFUSED:
                helps = "" if key in ("volume_driver", "volumes_from") else f", or {WITH_COMPOSE}"
                yield key.line, f"service {name} has {key}, which only `docker compose` takes", _REFUSED[key] + helps


def awaited_services(document: Mapping[str, Any]) -> set[str]:
    """Return the services whose end another one waits for."""
    needs = (one for _, service in entries(document, "services") for one in entries(service, "depends_on"))
    return {name for name, need in needs if need.get("condition") == "service_completed_successfully"}


def older_forms(document: Mapping[str, Any]) -> dict[Place, str]:
    """Return the values that `docker stack` takes, by their place."""
    found = {key.place: "x-name" for key in document if isinstance(key, Text) and key == "name"}
    for _, service in entries(document, "services"):
        if isinstance(needed := service.get("depends_on"), Map):
            found[needed.place] = json.dumps([*needed])
        ports = service.get("ports")
        for port in ports if isinstance(ports, list) else ():
            published = port.get("published") if isinstance(port, Map) else None
            if isinstance(published, Text) and published.isascii() and published.isdigit():
                found[published.place] = str(int(published))
    return found
