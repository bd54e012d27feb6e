"""The port of the tunnels, compared with those that the services publish. No I/O."""

from collections.abc import Iterable

from metalswarm.compose.checked import CheckedCluster
from metalswarm.model.finding import Finding


def check_services(checked: CheckedCluster) -> Iterable[Finding]:
    """Refuse the tunnels' port, because Docker would lead their packets to the service."""
    if network := checked.cluster.private_network:
        for service in checked.services:
            udp = (int(port.get("published") or 0) for port in service.ports if port.get("protocol") == "udp")
            if network.port in udp:
                service.refuse(("ports",), "is in use by the private network", "a free port", value=network.port)
    return ()
