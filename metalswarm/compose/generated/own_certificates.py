"""The files and secrets that `https.certificates` names."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from datetime import datetime
from pathlib import Path

from cryptography import x509
from cryptography.exceptions import UnsupportedAlgorithm
from cryptography.hazmat.primitives.serialization import Encoding, load_pem_private_key

from metalswarm.compose.source import read_file
from metalswarm.compose.syntax.names import UNREAD_SECRET
from metalswarm.settings.problems import Problems
from metalswarm.settings.spec import ClusterSpec


@dataclass(frozen=True)
class KeyPair:
    """A certificate chain and its private key, both in PEM format."""

    chain: str
    key: str = field(repr=False)
    names: tuple[str, ...]
    begins: datetime
    ends: datetime


def read_own_certificates(
    cluster: ClusterSpec, root: Path, values: Mapping[str, str], problems: Problems
) -> Iterator[KeyPair]:
    """Read the certificates, and add a problem for each that Traefik could not serve.

    :param values: secrets by profile.
    """
    for number, own in enumerate(cluster.https.certificates if cluster.https else ()):
        place = ("clusters", cluster.name, "https", "certificates", number)
        try:
            chain = x509.load_pem_x509_certificates(read_file(root / own.file))
        except OSError as error:
            allowed = "a path relative to the project's directory"
            problems.add((*place, "file"), f"cannot be read ({error.strerror})", allowed, value=own.file)
            continue
        except ValueError:
            problems.add((*place, "file"), "has no certificate", "a certificate chain in PEM format", value=own.file)
            continue
        leaf, key = chain[0], values.get(own.key, "")
        if not (names := _names(leaf)):
            allowed = "a chain that begins with the server's certificate, which has subject alternative names"
            problems.add((*place, "file"), "names no domain", allowed, value=own.file)
        elif key != UNREAD_SECRET and not _is_key_of(leaf, key):
            allowed = f"that key in the secret metalswarm:secret-{own.key}, in PEM format without a passphrase"
            problems.add((*place, "key"), f"is not the private key of {own.file}", allowed, value=own.key)
        else:
            text = b"".join(link.public_bytes(Encoding.PEM) for link in chain).decode()
            yield KeyPair(text, key, names, leaf.not_valid_before_utc, leaf.not_valid_after_utc)


def _names(certificate: x509.Certificate) -> tuple[str, ...]:
    try:
        alternatives = certificate.extensions.get_extension_for_class(x509.SubjectAlternativeName).value
    except x509.ExtensionNotFound:
        return ()
    return tuple(name.lower() for name in alternatives.get_values_for_type(x509.DNSName))


def _is_key_of(certificate: x509.Certificate, key: str) -> bool:
    try:
        return load_pem_private_key(key.encode(), None).public_key() == certificate.public_key()
    except TypeError, ValueError, UnsupportedAlgorithm:
        return False
