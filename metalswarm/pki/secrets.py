"""Derived secrets of a cluster: identity, Consul's gossip key and tokens."""

import base64
import hashlib
import uuid
from dataclasses import dataclass, field

from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.kdf.hkdf import HKDF

from metalswarm.masking import keep_secrets
from metalswarm.settings.secrets.seeds import Seeds, seed_of
from metalswarm.settings.sections.swarm import Identity

SEED_BYTES = 32
_SALT = b"metalswarm/1"
# FIPS 186-5, curve P-256: the order of the base point.
_P256_ORDER = 0xFFFFFFFF00000000FFFFFFFFFFFFFFFFBCE6FAADA7179E84F3B9CAC2FC632551


def derive(seed: bytes, *labels: str | int, length: int = 32) -> bytes:
    """Derive bytes from the seed and all labels.

    Labels are length-prefixed, so that ("ab", "c") and ("a", "bc") give different results.

    :param seed: the stack's secret, at least 32 bytes.
    :param labels: purpose of the bytes: cluster, kind, rotation number.
    :param length: number of bytes, at most 8160.
    :raises ValueError: the seed is too short, or there is no label.
    Source: RFC 5869 (HKDF) with SHA-256.
    """
    if len(seed) < SEED_BYTES:
        raise ValueError(f"the seed must have at least {SEED_BYTES} bytes")
    if not labels:
        raise ValueError("at least one label is needed")
    info = b"".join(len(part).to_bytes(4, "big") + part for part in (str(label).encode() for label in labels))
    return HKDF(algorithm=hashes.SHA256(), length=length, salt=_SALT, info=info).derive(seed)


def derive_ec_key(seed: bytes, *labels: str | int) -> ec.EllipticCurvePrivateKey:
    """Derive the P-256 private key for these labels.

    Source: FIPS 186-5, A.2.1. 128 extra bits are reduced modulo n - 1, then one is added. The scalar is thus never 0,
    and its bias is negligible.
    """
    wide = int.from_bytes(derive(seed, *labels, length=48), "big")
    return ec.derive_private_key(wide % (_P256_ORDER - 1) + 1, ec.SECP256R1())


def derive_serial(seed: bytes, *labels: str | int) -> int:
    """Derive the serial number of a certificate, which is positive and has at most 16 bytes."""
    return int.from_bytes(derive(seed, *labels, length=16), "big") >> 1 | 1


def fingerprint(secret: str | bytes) -> str:
    """Return 12 hex digits that distinguish two random secrets without revealing them.

    Use it only for secrets with full entropy: a short password could be guessed.
    """
    raw = secret.encode() if isinstance(secret, str) else secret
    return hashlib.sha256(b"metalswarm/fingerprint\0" + raw).hexdigest()[:12]


@dataclass(frozen=True)
class ClusterSecrets:
    """Derived secrets of one cluster. `repr` shows only the name.

    :ivar uuid: the cluster's identity; depends only on the first seed and the name, so rotations keep it.
    :ivar gossip_key: Consul's gossip key, 32 bytes in base64.
    :ivar management_token: Consul's bootstrap token (secret id), a UUID.
    """

    cluster: str
    uuid: str = field(repr=False)
    gossip_key: str = field(repr=False)
    management_token: str = field(repr=False)
    _seed: bytes = field(repr=False)
    _acl: int = field(repr=False)

    def __post_init__(self) -> None:
        keep_secrets({self.gossip_key: "consul-gossip-key", self.management_token: "consul-token"})

    @classmethod
    def derive(cls, seed: Seeds, cluster: str, identity: Identity) -> ClusterSecrets:
        """Return the secrets of `cluster` at the given rotation numbers."""
        return cls(
            cluster=cluster,
            uuid=_uuid(seed_of(seed, 1), cluster, "uuid"),
            gossip_key=gossip_key(seed_of(seed, identity.gossip), cluster, identity.gossip),
            management_token=_uuid(seed_of(seed, identity.acl), cluster, "acl", identity.acl, "management"),
            _seed=seed_of(seed, identity.acl),
            _acl=identity.acl,
        )

    def agent_token(self, host: str) -> str:
        """Return the secret id of the Consul agent on `host`, a UUID."""
        return _kept_secret(self._token("agent", host))

    def agent_accessor(self, host: str) -> str:
        """Return the accessor id (not secret) of :meth:`agent_token`, a UUID."""
        return self._token("agent-accessor", host)

    def swarm_token(self, host: str) -> str:
        """Return the secret id with which `host` registers its Swarm node in Consul, a UUID."""
        return _kept_secret(self._token("swarm", host))

    def swarm_accessor(self, host: str) -> str:
        """Return the accessor id (not secret) of :meth:`swarm_token`, a UUID."""
        return self._token("swarm-accessor", host)

    def stack_token(self, stack: str) -> str:
        """Return the secret id with which the services of a Docker stack use its keys, a UUID."""
        return _kept_secret(self._token("stack", stack))

    def stack_accessor(self, stack: str) -> str:
        """Return the accessor id (not secret) of :meth:`stack_token`, a UUID."""
        return self._token("stack-accessor", stack)

    @property
    def management_accessor(self) -> str:
        """Accessor id (not secret) of a rotated management token. Consul chooses the first one itself."""
        return _uuid(self._seed, self.cluster, "acl", self._acl, "management-accessor")

    def _token(self, kind: str, host: str) -> str:
        return _uuid(self._seed, self.cluster, "acl", self._acl, kind, host)


def gossip_key(seed: bytes, cluster: str, generation: int) -> str:
    """Return Consul's gossip key for one generation, 32 bytes in base64. A rotation also needs the previous one."""
    return base64.b64encode(derive(seed, cluster, "gossip", generation)).decode()


def _kept_secret(token: str) -> str:
    keep_secrets({token: "consul-token"})
    return token


def _uuid(seed: bytes, *labels: str | int) -> str:
    return str(uuid.UUID(bytes=derive(seed, *labels, length=16), version=4))
