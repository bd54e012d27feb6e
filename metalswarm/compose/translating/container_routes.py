"""Translation of the Traefik labels of containers, as a Compose project has them for a Traefik of its own."""

import re
from collections.abc import Mapping
from typing import Any

from metalswarm.compose.meaning import Implied
from metalswarm.compose.services.routes import is_routed, service_labels
from metalswarm.compose.services.traefik_labels import definitions_in
from metalswarm.compose.translating.translated import Translated
from metalswarm.model.labels import DOMAIN

_PORT = "loadbalancer.server.port"


def route_containers(result: Translated) -> None:
    """Move the labels to where the proxy of `https` reads them."""
    services = {name: keys for name, keys in result.document["services"].items() if _routes_only_containers(keys)}
    for name, keys in services.items():
        labels = keys.pop("labels")
        moved = {label: re.sub(r"@docker\b", "@swarm", labels.pop(label)) for label in [*labels] if _is_traefik(label)}
        moved |= _port_label(f"{result.stack}_{name}", moved, result.read["services"][name])
        keys.setdefault("deploy", {}).setdefault("labels", {}).update(moved)
        if labels:
            keys["labels"] = labels
        result.implied.append(Implied(name, "route"))
        result.notes.append(f"the proxy of `https` gets the Traefik labels of {name}")


def _is_traefik(label: str) -> bool:
    return label.lower().startswith("traefik.")


def _routes_only_containers(keys: Mapping[str, Any]) -> bool:
    is_for_swarm = any(label == DOMAIN or _is_traefik(label) for label in service_labels(keys))
    labels = {label: value for label, value in (keys.get("labels") or {}).items() if _is_traefik(label)}
    return not is_for_swarm and is_routed({"deploy": {"labels": labels}})


def _port_label(service: str, labels: Mapping[str, str], read: Mapping[str, Any]) -> dict[str, str]:
    """Return the label for a container's only port. Traefik finds that port by itself, but not in a swarm."""
    targets = [target for target in definitions_in(labels, "service") if target.protocol == "http"]
    is_http = any(router.protocol == "http" for router in definitions_in(labels, "router"))
    exposed = {str(port).removesuffix("/tcp") for port in read.get("expose") or ()}
    ports = exposed | {str(port["target"]) for port in read.get("ports") or ()}
    if not is_http or len(ports) != 1 or not (port := ports.pop()).isdigit():
        return {}
    if not targets:
        return {f"traefik.http.services.{service}.{_PORT}": port}
    return {
        target.label(_PORT): port for target in targets if not {_PORT, "loadbalancer.server.url"} & {*target.options}
    }
