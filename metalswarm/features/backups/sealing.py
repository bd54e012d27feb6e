"""The keys with which managers seal the scheduled backups of the cluster's state, and their opening. No I/O."""

import io
import tarfile
from dataclasses import dataclass, field

from cryptography.exceptions import InvalidSignature
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.ciphers import Cipher, algorithms, modes
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.kdf.pbkdf2 import PBKDF2HMAC
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat

from metalswarm.masking import keep_secrets
from metalswarm.pki.secrets import ClusterSecrets, derive, derive_ec_key
from metalswarm.settings.secrets.seeds import Seeds, seed_of
from metalswarm.settings.sections.swarm import Identity
from metalswarm.settings.sections.volume_backups import StateRole


@dataclass(frozen=True)
class ClusterState:
    """The content of a backup.

    :ivar owner: `project/stack/cluster`.
    :ivar host: the manager that has taken it.
    :ivar taken: seconds since 1970.
    """

    owner: str
    host: str
    swarm: str
    taken: int
    consul: bytes = field(repr=False)
    raft: bytes = field(repr=False)


@dataclass(frozen=True, repr=False)
class StateKeys:
    """The secrets that only managers get.

    :ivar token: Consul makes a snapshot only for its management token.
    """

    secret: str
    signer: ec.EllipticCurvePrivateKey
    token: str

    @classmethod
    def derive(cls, seeds: Seeds, cluster: str, role: StateRole) -> StateKeys:
        """Return keys that change with each rotation, so that a former manager cannot read the new secrets."""
        seed, labels = seed_of(seeds, role.acl), (cluster, "state backups", role.acl, role.join, role.swarm)
        secret = derive(seed, *labels, "secret").hex()
        keep_secrets({secret: "backup-state-secret"})
        token = ClusterSecrets.derive(seeds, cluster, Identity(acl=role.acl)).management_token
        return cls(secret, derive_ec_key(seed, *labels, "signer"), token)

    @property
    def pem(self) -> str:
        return self.signer.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption()).decode()

    def open(self, content: bytes, signature: bytes) -> ClusterState | None:
        """Return None unless a manager with these keys has signed the content.

        Source: openssl-enc(1). Its output is `Salted__`, 8 bytes of salt, and the encrypted text.
        """
        try:
            self.signer.public_key().verify(signature, content, ec.ECDSA(SHA256()))
        except InvalidSignature:
            return None
        derived = PBKDF2HMAC(SHA256(), 48, content[8:16], 1).derive(self.secret.encode())
        plain = Cipher(algorithms.AES(derived[:32]), modes.CTR(derived[32:])).decryptor().update(content[16:])
        with tarfile.open(fileobj=io.BytesIO(plain), mode="r:") as archive:
            files = {member.name: file.read() for member in archive if (file := archive.extractfile(member))}
        owner, host, swarm, taken = files["label"].decode().split()
        return ClusterState(owner, host, swarm, int(taken), files["consul"], files["raft"])
