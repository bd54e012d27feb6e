"""Certificate authorities, derived from the stack's seed instead of stored."""

import ipaddress
from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from enum import StrEnum
from functools import lru_cache

from cryptography import x509
from cryptography.exceptions import InvalidSignature
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

from metalswarm.pki.secrets import derive_ec_key, derive_serial
from metalswarm.settings.secrets.seeds import Seeds, seed_of, split_number

_EPOCH = datetime(2024, 1, 1, tzinfo=UTC)
_YEARS = 20
# The clock of a host may be slightly behind ours.
_BACKDATED = timedelta(hours=1)


class Usage(StrEnum):
    SERVER = "server"
    CLIENT = "client"


BOTH: frozenset[Usage] = frozenset(Usage)

_OIDS = {Usage.SERVER: ExtendedKeyUsageOID.SERVER_AUTH, Usage.CLIENT: ExtendedKeyUsageOID.CLIENT_AUTH}

# Each certificate of an engine or a Consul agent names `localhost` and an address. Those of users name neither.
_NO_HOSTS = x509.NameConstraints(
    permitted_subtrees=None,
    excluded_subtrees=[
        x509.DNSName("localhost"),
        x509.IPAddress(ipaddress.ip_network("0.0.0.0/0")),
        x509.IPAddress(ipaddress.ip_network("::/0")),
    ],
)


@dataclass(frozen=True)
class Authority:
    """Certificate authority of one cluster at one rotation number.

    :ivar cluster: the cluster's name, or `fleet` for hosts that run Docker but belong to no cluster.
    :ivar generation: the rotation number, from 1.
    :ivar certificate: PEM; the same bytes on every machine and in every run.
    """

    cluster: str
    generation: int
    certificate: str
    _key: ec.EllipticCurvePrivateKey = field(repr=False, compare=False)

    @classmethod
    def of(cls, seed: Seeds, cluster: str, generation: int = 1) -> Authority:
        """Derive the authority from the stack's seed.

        Reproducible: derived key and serial number, deterministic ECDSA (RFC 6979), and fixed dates. Each generation is
        valid 20 years longer, so that a rotation also renews.
        """
        seed = seed_of(seed, generation)
        key = derive_ec_key(seed, cluster, "ca", generation, "key")
        name = _name(f"metalswarm {cluster} CA {generation}", generation)
        certificate = (
            x509.CertificateBuilder()
            .subject_name(name)
            .issuer_name(name)
            .public_key(key.public_key())
            .serial_number(derive_serial(seed, cluster, "ca", generation, "serial"))
            .not_valid_before(_EPOCH)
            .not_valid_after(_EPOCH.replace(year=min(_EPOCH.year + _YEARS * split_number(generation)[0], 9999)))
            .add_extension(x509.BasicConstraints(ca=True, path_length=0), critical=True)
            .add_extension(_key_usage(signs_certificates=True), critical=True)
            .add_extension(x509.SubjectKeyIdentifier.from_public_key(key.public_key()), critical=False)
            .add_extension(x509.AuthorityKeyIdentifier.from_issuer_public_key(key.public_key()), critical=False)
            .sign(key, hashes.SHA256(), ecdsa_deterministic=True)
        )
        return cls(cluster, generation, certificate.public_bytes(serialization.Encoding.PEM).decode(), key)

    def sign(
        self,
        csr_pem: str,
        *,
        names: Sequence[str],
        addresses: Sequence[str],
        usages: Collection[Usage],
        days: int,
        common_name: str | None = None,
        serial: int | None = None,
        now: datetime | None = None,
    ) -> str:
        """Sign a certificate (PEM) for the key in a request. Ignores everything else in the request.

        :param csr_pem: PKCS#10 request; its signature proves the possession of the private key.
        :param names: DNS names; empty for a client certificate.
        :param addresses: IP addresses.
        :param usages: allowed usages; at least one.
        :param common_name: readable name; default: the first DNS name.
        :param days: validity from now, limited by the authority's own end.
        :param serial: serial number; default: a random one.
        :param now: time of signing; default: the clock.
        :raises ValueError: invalid signature of the request, or no name or usage.
        Source: RFC 5280.
        """
        request = x509.load_pem_x509_csr(csr_pem.encode())
        if not request.is_signature_valid:
            raise ValueError("the certificate request has an invalid signature")
        common_name = common_name or next(iter(names), None)
        if not common_name or not usages:
            raise ValueError("a certificate needs a name and at least one usage")
        public = request.public_key()
        if not isinstance(public, ec.EllipticCurvePublicKey) or not isinstance(public.curve, ec.SECP256R1):
            raise ValueError("only P-256 keys are signed")
        start = now or datetime.now(UTC)
        issuer = self.parsed
        subject_names: list[x509.GeneralName] = [x509.DNSName(name) for name in names]
        subject_names += [x509.IPAddress(ipaddress.ip_address(address)) for address in addresses]
        builder = (
            x509.CertificateBuilder()
            .subject_name(_name(common_name))
            .issuer_name(issuer.subject)
            .public_key(public)
            .serial_number(serial or x509.random_serial_number())
            .not_valid_before(max(start - _BACKDATED, issuer.not_valid_before_utc))
            .not_valid_after(min(start + timedelta(days=days), issuer.not_valid_after_utc))
            .add_extension(x509.BasicConstraints(ca=False, path_length=None), critical=True)
            .add_extension(_key_usage(signs_certificates=False), critical=True)
            .add_extension(x509.ExtendedKeyUsage([_OIDS[usage] for usage in sorted(usages)]), critical=False)
            .add_extension(x509.SubjectKeyIdentifier.from_public_key(public), critical=False)
            .add_extension(x509.AuthorityKeyIdentifier.from_issuer_public_key(self._key.public_key()), critical=False)
        )
        if subject_names:
            builder = builder.add_extension(x509.SubjectAlternativeName(subject_names), critical=False)
        certificate = builder.sign(self._key, hashes.SHA256(), ecdsa_deterministic=True)
        return certificate.public_bytes(serialization.Encoding.PEM).decode()

    def renew(self, certificate: str, *, days: int, now: datetime | None = None) -> str:
        """Sign one of this authority's certificates (PEM) again, with the same key, names and usages.

        :param days, now: see :meth:`sign`.
        :raises ValueError: another authority has signed it.
        """
        old, issuer = x509.load_pem_x509_certificate(certificate.encode()), self.parsed
        if not self.issued(old):
            raise ValueError("another authority has signed the certificate")
        start = now or datetime.now(UTC)
        builder = (
            x509.CertificateBuilder(old.issuer, old.subject, old.public_key(), extensions=list(old.extensions))
            .serial_number(x509.random_serial_number())
            .not_valid_before(max(start - _BACKDATED, issuer.not_valid_before_utc))
            .not_valid_after(min(start + timedelta(days=days), issuer.not_valid_after_utc))
        )
        renewed = builder.sign(self._key, hashes.SHA256(), ecdsa_deterministic=True)
        return renewed.public_bytes(serialization.Encoding.PEM).decode()

    def for_users(self) -> str:
        """Return the authority's certificate (PEM) with constraints that exclude the certificates of hosts.

        Name and key are the same, so it applies to everything that the authority has ever signed.
        Source: RFC 5280, 4.2.1.10; Go's crypto/x509 enforces the constraints of a root since Go 1.10.
        """
        whole = self.parsed
        builder = x509.CertificateBuilder(
            issuer_name=whole.issuer,
            subject_name=whole.subject,
            public_key=self._key.public_key(),
            serial_number=whole.serial_number + 1,
            not_valid_before=whole.not_valid_before_utc,
            not_valid_after=whole.not_valid_after_utc,
            extensions=list(whole.extensions),
        ).add_extension(_NO_HOSTS, critical=True)
        certificate = builder.sign(self._key, hashes.SHA256(), ecdsa_deterministic=True)
        return certificate.public_bytes(serialization.Encoding.PEM).decode()

    @property
    def parsed(self) -> x509.Certificate:
        """Parsed certificate."""
        return x509.load_pem_x509_certificate(self.certificate.encode())

    @property
    def fingerprint(self) -> str:
        """SHA-256 of the certificate, 64 hex digits; not secret."""
        return self.parsed.fingerprint(hashes.SHA256()).hex()

    def issued(self, certificate: x509.Certificate) -> bool:
        """Return True if this generation of the authority signed `certificate`."""
        try:
            certificate.verify_directly_issued_by(self.parsed)
        except ValueError, TypeError, InvalidSignature:
            return False
        return True


def _name(common_name: str, generation: int = 1) -> x509.Name:
    # RFC 5280, ub-common-name: 64 characters. That may cut off the long numbers of later seeds.
    unit = (
        [x509.NameAttribute(NameOID.ORGANIZATIONAL_UNIT_NAME, str(generation))]
        if split_number(generation)[1] > 1
        else []
    )
    return x509.Name(
        [
            x509.NameAttribute(NameOID.ORGANIZATION_NAME, "metalswarm"),
            *unit,
            x509.NameAttribute(NameOID.COMMON_NAME, common_name[:64]),
        ]
    )


def _key_usage(*, signs_certificates: bool) -> x509.KeyUsage:
    return x509.KeyUsage(
        digital_signature=not signs_certificates,
        content_commitment=False,
        key_encipherment=False,
        data_encipherment=False,
        key_agreement=False,
        key_cert_sign=signs_certificates,
        crl_sign=signs_certificates,
        encipher_only=False,
        decipher_only=False,
    )


def trusted(seed: Seeds, cluster: str, generation: int) -> str:
    """Return the authorities (PEM) that a member trusts outside a rotation: the current and the next one.

    A rotation can then begin with new certificates, which Docker loads only at a restart. The next authority has signed
    nothing yet, and its key is not stored anywhere, so trusting it early is safe.
    """
    return _authority(seed, cluster, generation).certificate + _authority(seed, cluster, generation + 1).certificate


def trusted_for_users(seed: Seeds, cluster: str, generation: int) -> str:
    """Return the authorities of :func:`trusted` for a server that accepts users and refuses hosts."""
    return "".join(_authority(seed, cluster, number).for_users() for number in (generation, generation + 1))


def admits_hosts(bundle: str | None) -> bool:
    """Return True if a server with these authorities (PEM) accepts the certificates of hosts."""
    return any(all(each.value != _NO_HOSTS for each in one.extensions) for one in certificates_in(bundle or ""))


def joined(*bundles: str) -> str:
    """Merge certificate bundles (PEM) without duplicates."""
    found = {one.fingerprint(hashes.SHA256()): one for bundle in bundles for one in certificates_in(bundle)}
    return "".join(one.public_bytes(serialization.Encoding.PEM).decode() for one in found.values())


def generations_in(seed: Seeds, cluster: str, bundle: str | None, known: Iterable[int]) -> frozenset[int]:
    """Return the `known` generations of a cluster's authority that a bundle contains."""
    found = {one.fingerprint(hashes.SHA256()).hex() for one in certificates_in(bundle or "")}
    return frozenset(number for number in known if _authority(seed, cluster, number).fingerprint in found)


def generation_of(seed: Seeds, cluster: str, certificate: str | None, known: Iterable[int]) -> int | None:
    """Return the one of the `known` generations that signed a certificate (PEM). None if none did."""
    leaves = certificates_in(certificate or "")
    if not leaves:
        return None
    return next((number for number in known if _authority(seed, cluster, number).issued(leaves[0])), None)


def own_generation(certificate: str) -> int:
    """Return the rotation number of an authority from its certificate (PEM), without the seed."""
    parsed = x509.load_pem_x509_certificate(certificate.encode())
    units = parsed.subject.get_attributes_for_oid(NameOID.ORGANIZATIONAL_UNIT_NAME)
    # A long name of the cluster cuts off the number in the common name.
    return int(units[0].value) if units else (parsed.not_valid_after_utc.year - _EPOCH.year) // _YEARS


@lru_cache(maxsize=64)
def _authority(seed: Seeds, cluster: str, generation: int) -> Authority:
    return Authority.of(seed, cluster, generation)


def certificates_in(bundle: str) -> list[x509.Certificate]:
    """Parse a bundle (PEM). Empty if it is invalid."""
    try:
        return x509.load_pem_x509_certificates(bundle.encode())
    except ValueError:
        return []
