"""Access to the Docker API of a cluster for clients that keep an address and a certificate."""

from dataclasses import dataclass, field
from datetime import datetime

from metalswarm.errors import SettingsError
from metalswarm.pki.authority import Authority, trusted
from metalswarm.pki.certificates import yearly_client_certificate
from metalswarm.settings.access import with_port
from metalswarm.settings.secrets.seeds import Seeds
from metalswarm.settings.spec import ClusterSpec, EngineRule, Fleet


@dataclass(frozen=True)
class ApiAccess:
    """Address of a manager and a client certificate.

    :ivar authorities: PEM, like the next two.
    """

    host: str
    authorities: str
    certificate: str
    key: str = field(repr=False)


def api_access(fleet: Fleet, cluster: ClusterSpec, seed: Seeds, *, now: datetime) -> ApiAccess:
    """Return the access to the first manager that is in service.

    It changes only with the settings, and on 1 January.

    :raises SettingsError: no manager offers the API.
    """
    managers = [fleet.hosts[name] for name in cluster.managers]
    usable = [host for host in managers if not host.hold and host.engine is not EngineRule.KEEP]
    if not usable:
        raise SettingsError(
            [f"clusters.{cluster.name}.managers: all are on hold or have `engine: keep`, so none offers the Docker API"]
        )
    authority = Authority.of(seed, cluster.id, cluster.identity.ca)
    certificate, key = yearly_client_certificate(seed, authority, f"pulumi of {fleet.owner}", now=now)
    return ApiAccess(
        host=f"tcp://{with_port(usable[0].access.own_address, cluster.swarm.port)}",
        authorities=trusted(seed, cluster.id, cluster.identity.ca),
        certificate=certificate,
        key=key,
    )
