"""Services that may be unable to start while a node is drained, because they need a service that waits for it."""

from collections.abc import Iterable, Sequence

from metalswarm.compose.syntax.names import HTTPS
from metalswarm.model.node import Node
from metalswarm.model.service import Service


def dependents_of(node: str, services: Sequence[Service], nodes: Sequence[Node]) -> set[str]:
    """Return the IDs of the services that share a network with a service that only this node can run.

    The proxy's network does not count, because all sites are on it.
    """
    available = [other for other in nodes if other.open or other.id == node]

    def waits_for_node(service: Service) -> bool:
        return bool(service.replicas) and [other.id for other in available if service.fits(other)] == [node]

    waiting = [*filter(waits_for_node, services)]
    networks = _networks(waiting) - _networks(service for service in services if service.stack == HTTPS)
    return {service.id for service in services if service not in waiting and networks & service.networks}


def _networks(services: Iterable[Service]) -> set[str]:
    return {network for service in services for network in service.networks}
