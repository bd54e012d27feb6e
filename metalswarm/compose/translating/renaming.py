"""Names with dots, which Compose accepts for services and networks, and Swarm does not."""

from collections.abc import Mapping
from typing import Any


def replace_dots(stack: str, read: dict[str, Any]) -> dict[str, str]:
    """Give these names hyphens in Compose's reading. A name whose replacement is taken stays, and is refused later.

    :returns: the name in the files of each renamed service.
    """
    services, networks = read.get("services") or {}, read.get("networks") or {}
    for old, new in _new_names(networks).items():
        network = networks[old]
        # Other stacks may rely on a `name` that the user has chosen.
        if not network.get("external") and network.get("name") == f"{stack.lower()}_{old}":
            network["name"] = f"{stack}_{new}"
    renamed = _new_names(services)
    for service in services.values():
        _update_references(service, renamed)
    for old, new in renamed.items():
        services[new] = services.pop(old)
        if "build" in services[new]:
            services[new].setdefault("image", f"{stack.lower()}-{old}")
        # The translation makes a network alias of each link.
        services[new].setdefault("links", []).append(f"{new}:{old}")
    return {new: old for old, new in renamed.items()}


def _new_names(section: Mapping[str, Any]) -> dict[str, str]:
    renamed: dict[str, str] = {}
    for old in sorted(section):
        new = old.replace(".", "-")
        if new not in section and new not in renamed.values():
            renamed[old] = new
    return renamed


def _update_references(service: dict[str, Any], renamed: Mapping[str, str]) -> None:
    if needs := service.get("depends_on"):
        service["depends_on"] = {renamed.get(name, name): condition for name, condition in needs.items()}
    for position, link in enumerate(service.get("links") or ()):
        name, colon, alias = link.partition(":")
        service["links"][position] = f"{renamed.get(name, name)}{colon}{alias}"
