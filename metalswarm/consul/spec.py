"""Spec and result of a host's Consul agent, and its paths and ports."""

import uuid
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from metalswarm.compose.consul import API_PORT
from metalswarm.settings.access import Access
from metalswarm.settings.codec import LOCAL
from metalswarm.settings.sections.artifact import Artifact
from metalswarm.settings.sections.swarm import Identity
from metalswarm.settings.spec import Fleet

if TYPE_CHECKING:
    from metalswarm.consul.keys import AgentKeys
    from metalswarm.context import Context
    from metalswarm.pki.secrets import ClusterSecrets


NO_ARTIFACT = Artifact("", "")
"""Placeholder for specs that only call agents and install nothing."""


@dataclass(frozen=True)
class MemberSpec:
    """Inputs of `ConsulMember`.

    :ivar server: True for a server, False for a client.
    :ivar servers: addresses of all wanted servers by host name.
    :ivar artifact: the Consul binary, or the release archive with it.
    :ivar identity: rotation numbers of the cluster's CA, gossip key and tokens.
    :ivar known: the last update left an agent on this host, so its data must be there.
    :ivar https: the host shares HTTPS certificates through Consul.
    """

    host: str
    access: Access
    cluster: str
    server: bool
    servers: Mapping[str, str]
    datacenter: str
    artifact: Artifact
    identity: Identity
    known: bool = field(default=False, metadata=LOCAL)
    https: bool = field(default=False, kw_only=True)

    @classmethod
    def of(cls, fleet: Fleet, host: str) -> MemberSpec:
        """Return the spec of a host in a cluster.

        :raises KeyError: the host belongs to no cluster.
        """
        wanted = fleet.hosts[host]
        if wanted.cluster is None or fleet.consul is None:
            raise KeyError(host)
        cluster = fleet.clusters[wanted.cluster]
        return cls(
            host=host,
            access=wanted.access,
            cluster=cluster.id,
            server=wanted.is_consul_server,
            servers={name: fleet.hosts[name].access.address for name in cluster.consul_servers},
            datacenter=cluster.consul.datacenter,
            artifact=fleet.consul,
            identity=cluster.identity,
            https="https" in wanted.features,
        )

    @classmethod
    def asking(cls, fleet: Fleet, cluster: str) -> MemberSpec:
        """Return a spec for calling a cluster's API, with one of its servers as the host."""
        wanted = fleet.clusters[cluster]
        return cls.of(fleet, (wanted.consul_servers or wanted.managers)[0])

    @property
    def address(self) -> str:
        return self.access.address

    # Imported only when needed, because a preview must not load the cryptography package.

    def secrets(self, ctx: Context) -> ClusterSecrets:
        from metalswarm.pki.secrets import ClusterSecrets

        return ClusterSecrets.derive(ctx.credentials.seeds(), self.cluster, self.identity)

    def wanted(self, ctx: Context) -> Identity:
        """Return the current rotation numbers. For a removed cluster, return those of this spec."""
        cluster = ctx.fleet.clusters.get(self.cluster)
        return cluster.identity if cluster is not None else self.identity

    def keys(self, ctx: Context) -> AgentKeys:
        """Return the CAs and tokens for this cluster's agents, including old ones during a rotation."""
        from metalswarm.consul.keys import AgentKeys

        return AgentKeys(ctx.credentials.seeds(), self.cluster, self.wanted(ctx), self.identity)

    def node_id(self, secrets: ClusterSecrets) -> str:
        """Return the Consul node ID. It stays the same after a reinstallation."""
        return str(uuid.uuid5(uuid.UUID(secrets.uuid), f"consul/{self.host}"))


@dataclass(frozen=True)
class MemberResult:
    """Host that is registered in Consul.

    :ivar node_id: stays the same after a reinstallation.
    :ivar version: of the running agent.
    :ivar not_after: end of its certificate, ISO 8601, UTC.
    :ivar unfinished: reason for an incomplete rotation; empty if there is none.
    """

    host: str
    cluster: str
    datacenter: str
    node_id: str
    server: bool
    version: str
    not_after: str = ""
    unfinished: str = ""


BINARY = "/usr/local/bin/consul"
USER = "consul"
OWNER = "root:consul"

CONFIG_FOLDER = "/etc/consul.d"
CONFIG = f"{CONFIG_FOLDER}/metalswarm.json"
SERVICE = f"{CONFIG_FOLDER}/docker-swarm.json"
TLS_FOLDER = f"{CONFIG_FOLDER}/tls"
CERTIFICATE = f"{TLS_FOLDER}/cert.pem"
DATA = "/var/lib/consul"
KEYRING = f"{DATA}/serf/local.keyring"

OWN_FOLDER = "/etc/metalswarm/consul"
EDITION = f"{OWN_FOLDER}/edition"
DATA_RECORD = f"{OWN_FOLDER}/data"
TOKEN_HEADER = f"{OWN_FOLDER}/swarm-token.header"
SERVICE_BODY = f"{OWN_FOLDER}/service.json"
ENTRY_SCRIPT = f"{OWN_FOLDER}/node-entry"
LOADED_EDITION = "/run/consul/edition"
LOADED_SECRETS = "/run/consul/secrets"

UNIT = "consul.service"
ENTRY_UNIT = "metalswarm-node-entry.service"
ENTRY_TIMER = "metalswarm-node-entry.timer"

HTTPS_PORT = API_PORT
SERF_PORT = 8301
ENGINE_PORT = 2376
SWARM_GOSSIP_PORT = 7946

SWARM_SERVICE = "docker-swarm"
HTTPS_PREFIX = "metalswarm/https/"
NODE_PREFIX = "docker-swarm/docker/swarm/nodes"
