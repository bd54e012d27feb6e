"""The secrets of the backups that are derived from the seed. No I/O."""

import base64
import hashlib
from datetime import UTC, datetime
from ipaddress import ip_address

from cryptography import x509
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat

from metalswarm.masking import keep_secrets
from metalswarm.pki.secrets import derive


def repository_password(seed: bytes, cluster: str) -> str:
    return _password(seed, cluster, "password")


def keeper_password(seed: bytes, cluster: str) -> str:
    """Return the HTTP password with which members read a keeper's repository and add to it."""
    return _password(seed, cluster, "login")


def _password(seed: bytes, cluster: str, purpose: str) -> str:
    password = derive(seed, cluster, "volume backups", purpose).hex()
    keep_secrets({password: f"backup-{purpose}"})
    return password


def keeper_login(seed: bytes, cluster: str) -> str:
    """Return the htpasswd file of a keeper. The password is random and long, so a slow hash would add nothing."""
    digest = hashlib.sha1(keeper_password(seed, cluster).encode()).digest()
    return f"member:{{SHA}}{base64.b64encode(digest).decode()}\n"


def keeper_certificate(seed: bytes, cluster: str, address: str) -> tuple[str, str]:
    """Return a self-signed certificate and its key. Each call gives the same, so no host waits for a keeper."""
    key = Ed25519PrivateKey.from_private_bytes(derive(seed, cluster, "volume backups", "keeper", address))
    name = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, address)])
    valid = datetime(2020, 1, 1, tzinfo=UTC), datetime(2120, 1, 1, tzinfo=UTC)
    certificate = (
        x509.CertificateBuilder(name, name, key.public_key(), 1, *valid)
        .add_extension(x509.SubjectAlternativeName([x509.IPAddress(ip_address(address))]), critical=False)
        .sign(key, None)
    )
    private = key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption())
    return certificate.public_bytes(Encoding.PEM).decode(), private.decode()
