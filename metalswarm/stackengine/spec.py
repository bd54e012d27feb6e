"""Spec and result of a container manager's node."""

from dataclasses import dataclass, field

from metalswarm.settings.access import Access
from metalswarm.settings.codec import LOCAL
from metalswarm.settings.sections.artifact import Artifact
from metalswarm.settings.spec import Fleet, ManagerDriver

WEB_PORT = 8000
"""Port of the web page for users. The API answers other hosts on port 8443 only, with TLS."""
WEB_PAGE = "/public/signup.html"
"""Path of that page. The controller refuses others without a login."""


@dataclass(frozen=True)
class ManagerNodeSpec:
    """Inputs of `ManagerNode`.

    :ivar admin: member of the management ring; otherwise a node that registers with a member.
    :ivar key: profile name of the vendor's key, never the key itself.
    :ivar artifact: the container manager's binary.
    :ivar known: the last update left a node on this host, so its data must be there.
    """

    host: str
    access: Access
    cluster: str
    driver: ManagerDriver
    admin: bool
    key: str
    artifact: Artifact
    known: bool = field(default=False, metadata=LOCAL)

    @classmethod
    def of(cls, fleet: Fleet, host: str) -> ManagerNodeSpec:
        """Return the spec of a host in a cluster.

        :raises KeyError: the host belongs to no cluster, or its cluster has no container manager.
        """
        wanted = fleet.hosts[host]
        manager = fleet.clusters[wanted.cluster].manager if wanted.cluster is not None else None
        if wanted.cluster is None or manager is None or manager.artifact is None:
            raise KeyError(host)
        return cls(
            host=host,
            access=wanted.access,
            cluster=wanted.cluster,
            driver=manager.driver,
            admin=wanted.is_container_manager,
            key=manager.key,
            artifact=manager.artifact,
        )

    @property
    def address(self) -> str:
        return self.access.address


@dataclass(frozen=True)
class ManagerNodeResult:
    """Host that is registered with the ring.

    :ivar version: reported by the node's container manager.
    """

    host: str
    cluster: str
    admin: bool
    version: str
