"""Public values in a stack's state from which its seeds can be recognised, but not computed.

Programs import this module too, so the modules that need `cryptography` load at their first use.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field

from metalswarm.settings.secrets.credentials import Credentials
from metalswarm.settings.secrets.seeds import split_number
from metalswarm.settings.sections.swarm import Identity
from metalswarm.settings.spec import Fleet, Purpose
lazy from metalswarm.pki.authority import Authority, own_generation
lazy from metalswarm.pki.secrets import ClusterSecrets, derive, fingerprint


def seed_mark(seed: bytes) -> str:
    """Return a short text that differs for each seed."""
    return fingerprint(derive(seed, "mark"))


def seed_outputs(fleet: Fleet, credentials: Credentials) -> dict[str, str]:
    """Return the output by which Docker hosts outside a cluster leave a trace. Their CA is not in the state."""
    return {"seed_mark": seed_mark(credentials.seed(fleet.seed_number))} if _needs_mark(fleet) else {}


def lacks_mark(fleet: Fleet, outputs: Mapping[str, object]) -> bool:
    """Return True if the state has no trace of the seed yet, which an update then adds. A cluster always has one."""
    return _needs_mark(fleet) and not fleet.clusters and "seed_mark" not in outputs


def _needs_mark(fleet: Fleet) -> bool:
    return any(host.purpose is Purpose.DOCKER for host in fleet.hosts.values())


@dataclass(frozen=True)
class SeedTraces:
    """The traces of one stack. Without any, it is false: no host has keys from its seeds.

    :ivar certificates: the current CA certificate (PEM) of each cluster, by id.
    :ivar uuids: the UUID of each cluster, by id. It is always derived from the first seed.
    :ivar mark: result of :func:`seed_mark` for the seed in use; may be empty.
    """

    certificates: Mapping[str, str] = field(default_factory=dict)
    uuids: Mapping[str, str] = field(default_factory=dict)
    mark: str = ""

    def __bool__(self) -> bool:
        return bool(self.certificates or self.mark)

    def uses(self, seed: bytes) -> bool:
        """Return True if the stack's current keys are derived from the seed, under any `seed_number`."""
        return self.mark == seed_mark(seed) or any(
            _derives(seed, cluster, certificate) for cluster, certificate in self.certificates.items()
        )

    def has(self, seed: bytes) -> bool:
        """Return True if the stack uses the seed or began with it. A stack keeps its earlier seeds."""
        return self.uses(seed) or any(
            ClusterSecrets.derive(seed, cluster, Identity()).uuid == uuid for cluster, uuid in self.uuids.items()
        )


def _derives(seed: bytes, cluster: str, certificate: str) -> bool:
    generation = own_generation(certificate)
    return Authority.of((seed,) * split_number(generation)[1], cluster, generation).certificate == certificate
