"""Objects in the normal form of a Docker stack, with their names in Docker."""

from collections.abc import Mapping
from typing import Any


def object_name(stack: str, kind: str, name: str, normal: Mapping[str, Any]) -> str:
    """Return the name that a network, volume, secret or config of a stack has in Docker.

    :param normal: result of `docker stack config`.
    """
    return str(((normal.get(kind) or {}).get(name) or {}).get("name") or f"{stack}_{name}")


def used_networks(service: Mapping[str, Any]) -> list[str]:
    """Return the names that a service's networks have in the file."""
    return sorted(service.get("networks") or ["default"])


def networks_in(normal: Mapping[str, Any]) -> dict[str, Mapping[str, Any]]:
    """Return the networks that services use, by their name in the file. Docker makes no other ones."""
    services = (normal.get("services") or {}).values()
    names = sorted({name for service in services for name in used_networks(service)})
    return {name: (normal.get("networks") or {}).get(name) or {} for name in names}
