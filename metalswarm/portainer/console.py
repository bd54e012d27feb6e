"""Address of Portainer's console."""

from metalswarm.settings.access import with_port
from metalswarm.settings.spec import ClusterSpec, Fleet

WEB_PORT = 9443
"""Port of the console and of the API, with TLS."""


def console_url(fleet: Fleet, cluster: ClusterSpec) -> str:
    """Return the URL of the console of a cluster with Portainer."""
    assert cluster.manager.portainer is not None
    return f"https://{with_port(fleet.hosts[cluster.manager.portainer.host].access.own_address, WEB_PORT)}"
