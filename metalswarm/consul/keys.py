"""CAs and management tokens of a cluster's Consul agents, including the old ones during a rotation."""

from dataclasses import dataclass, field

from metalswarm.consul.plan import candidates
from metalswarm.pki.authority import Authority, generations_in, joined
from metalswarm.pki.secrets import ClusterSecrets
from metalswarm.settings.secrets.seeds import Seeds
from metalswarm.settings.sections.swarm import Identity


@dataclass(frozen=True)
class AgentKeys:
    """Wanted CA and management token of a cluster, and the old ones that may still be in use.

    :ivar wanted: rotation numbers from the settings.
    :ivar known: rotation numbers that the host was set up with.
    """

    seed: Seeds = field(repr=False)
    cluster: str
    wanted: Identity
    known: Identity

    @property
    def authority(self) -> str:
        """Certificate of the wanted CA, PEM."""
        return Authority.of(self.seed, self.cluster, self.wanted.ca).certificate

    @property
    def tokens(self) -> tuple[str, ...]:
        """Management tokens, the wanted one first."""
        return tuple(self.token(number) for number in candidates(self.wanted.acl, self.known.acl))

    def token(self, number: int) -> str:
        """Return the management token with a rotation number."""
        return ClusterSecrets.derive(self.seed, self.cluster, Identity(acl=number)).management_token

    def still_trusted(self, bundle: str) -> str:
        """Return the wanted CA and those of our old CAs that the host still trusts, PEM.

        :param bundle: the host's `ca.pem`; only root and the agent can write it.
        """
        numbers = generations_in(self.seed, self.cluster, bundle, candidates(self.wanted.ca, self.known.ca))
        return joined(
            self.authority, *(Authority.of(self.seed, self.cluster, number).certificate for number in sorted(numbers))
        )
