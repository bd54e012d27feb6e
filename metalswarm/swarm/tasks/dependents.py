"""Services that may be unable to start while a node is drained, because they need a service that waits for it."""

from collections.abc import Iterable, Mapping, Sequence
from typing import Any

from metalswarm.compose.syntax.names import HTTPS
from metalswarm.swarm.spec import NAMESPACE
from metalswarm.swarm.tasks.listing import service_of
from metalswarm.swarm.tasks.placement import NodeCandidate, fits


def dependents_of(node: str, entries: Sequence[Mapping[str, Any]], nodes: Sequence[NodeCandidate]) -> set[str]:
    """Return the IDs of the services that share a network with a service that only this node can run.

    The proxy's network does not count, because all sites are on it.

    :param entries: the services, as the API lists them.
    """
    available = [other for other in nodes if other.open or other.id == node]

    def waits_for_node(entry: Mapping[str, Any]) -> bool:
        service = service_of(entry)
        return bool(service.replicas) and [other.id for other in available if fits(service, other)] == [node]

    waiting = [*filter(waits_for_node, entries)]
    proxies = (entry for entry in entries if service_of(entry).labels.get(NAMESPACE) == HTTPS)
    networks = _networks(waiting) - _networks(proxies)
    return {str(entry["ID"]) for entry in entries if entry not in waiting and networks & _networks([entry])}


def _networks(entries: Iterable[Mapping[str, Any]]) -> set[str]:
    templates = (entry["Spec"].get("TaskTemplate") or {} for entry in entries)
    return {network["Target"] for template in templates for network in template.get("Networks") or ()}
