"""Certificates of hosts. The private key is made on the host and never leaves it."""

import ipaddress
from collections.abc import Collection, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

from metalswarm.advice import on_host
from metalswarm.errors import HostError, HostFault, PlanRefused
from metalswarm.host.package_managers import packages_of
from metalswarm.host.script import HostScript
from metalswarm.pki.authority import Authority, Usage, certificates_in
from metalswarm.pki.secrets import derive_ec_key, derive_serial
from metalswarm.settings.secrets.seeds import Seeds, seed_of
from metalswarm.ssh.session import File, Ssh
from metalswarm.wait import Deadline

_TWO_YEARS = 731


@dataclass(frozen=True)
class CertificateState:
    """Key and certificate on a host; None if missing.

    :ivar public_key: PEM of the public key that belongs to the private key.
    :ivar certificate: PEM.
    """

    public_key: str | None
    certificate: str | None


@dataclass(frozen=True)
class CertificateSpec:
    """Requirements for a certificate.

    :ivar renew_before_days: renew a certificate with fewer days left.
    """

    names: tuple[str, ...]
    addresses: tuple[str, ...]
    usages: frozenset[Usage]
    renew_before_days: int


def foreign_namesake(authority_seen: str | None, authority: Authority) -> bool:
    """Return True if a host trusts another authority with the same name as `authority`.

    With the same name and rotation number, only the seed can differ. A new certificate would then separate the host
    from its cluster.

    :param authority_seen: authorities on the host, PEM; None if there are none.
    """
    found = certificates_in(authority_seen or "")
    wanted = authority.parsed
    return any(seen.subject == wanted.subject and seen.public_key() != wanted.public_key() for seen in found)


def signing_reason(seen: CertificateState, spec: CertificateSpec, authority: Authority, now: datetime) -> str | None:
    """Explain why a new certificate is needed. None if the current one is valid."""
    if seen.public_key is None:
        return "no private key"
    if seen.certificate is None:
        return "no certificate"
    try:
        certificate = x509.load_pem_x509_certificate(seen.certificate.encode())
        key = serialization.load_pem_public_key(seen.public_key.encode())
    except ValueError:
        return "key or certificate cannot be read"
    if certificate.public_key() != key:
        return "certificate and key do not match"
    if not authority.issued(certificate):
        return "the authority changed"
    left = certificate.not_valid_after_utc - now
    # A certificate cannot outlive its authority, so renewing would not help.
    ends_with_authority = certificate.not_valid_after_utc >= authority.parsed.not_valid_after_utc
    if left <= timedelta(0) or (left < timedelta(days=spec.renew_before_days) and not ends_with_authority):
        return f"expires on {certificate.not_valid_after_utc:%Y-%m-%d}"
    if certificate.not_valid_before_utc > now:
        return f"valid only from {certificate.not_valid_before_utc:%Y-%m-%d %H:%M}"
    if _subjects(certificate) != (set(spec.names), {ipaddress.ip_address(one) for one in spec.addresses}):
        return "names or addresses changed"
    if _usages(certificate) != spec.usages:
        return "usages changed"
    return None


def _subjects(certificate: x509.Certificate) -> tuple[set[str], set[ipaddress.IPv4Address | ipaddress.IPv6Address]]:
    try:
        found = certificate.extensions.get_extension_for_class(x509.SubjectAlternativeName).value
    except x509.ExtensionNotFound:
        return set(), set()
    addresses = {
        one
        for one in found.get_values_for_type(x509.IPAddress)
        if isinstance(one, ipaddress.IPv4Address | ipaddress.IPv6Address)
    }
    return set(found.get_values_for_type(x509.DNSName)), addresses


def _usages(certificate: x509.Certificate) -> frozenset[Usage]:
    try:
        found = certificate.extensions.get_extension_for_class(x509.ExtendedKeyUsage).value
    except x509.ExtensionNotFound:
        return frozenset()
    known = {ExtendedKeyUsageOID.SERVER_AUTH: Usage.SERVER, ExtendedKeyUsageOID.CLIENT_AUTH: Usage.CLIENT}
    return frozenset(known[oid] for oid in found if oid in known)


# Status if openssl is missing.
_NO_OPENSSL = 46

# Argument: folder. Prints, separated by NUL: mode and owner of the folder and of the key; the public key that belongs
# to a readable private key; the certificate; the trusted authorities.
_OBSERVE = f"""
command -v openssl >/dev/null || exit {_NO_OPENSSL}
stat -c '%a %U:%G' -- "$1" "$1/key.pem" 2>/dev/null || true
printf '\\0'
openssl pkey -in "$1/key.pem" -pubout 2>/dev/null || true
printf '\\0'
cat -- "$1/cert.pem" 2>/dev/null || true
printf '\\0'
cat -- "$1/ca.pem" 2>/dev/null || true
"""

_PREPARE = HostScript.load(__package__, "prepare_key.sh")


@dataclass(frozen=True)
class CertificateResult:
    """Certificate on the host after a run.

    :ivar changed: True if key, certificate or authority changed; their service must then restart.
    :ivar not_after: ISO 8601, UTC.
    :ivar fingerprint: SHA-256 of the certificate, 64 hex digits.
    :ivar reason: cause of a new certificate; None if it was not renewed.
    """

    changed: bool
    not_after: str
    fingerprint: str
    reason: str | None = None


def ensure_host_certificate(
    ssh: Ssh,
    *,
    authority: Authority,
    name: str,
    names: Sequence[str],
    addresses: Sequence[str],
    usages: Collection[Usage],
    days: int,
    renew_before_days: int,
    directory: str,
    owner: str = "root:root",
    trusted: str | None = None,
    in_service: bool = False,
    later: list[File] | None = None,
    deadline: Deadline,
) -> CertificateResult:
    """Create or renew `key.pem`, `cert.pem` and `ca.pem` in a directory of the host.

    The key is made on the host, and the certificate is signed here. A certificate is renewed before it expires, or if
    its authority, names or usages changed. A readable key is kept. Key (mode 0600) and directory (0750) belong to
    `owner`.

    :param name: common name; also added to the DNS names.
    :param names: DNS names.
    :param addresses: IP addresses.
    :param days: validity from now.
    :param renew_before_days: renew the certificate if fewer days are left.
    :param directory: absolute path; created if missing.
    :param owner: `user:group` of the service that uses the key.
    :param trusted: content of `ca.pem` (PEM); default: `authority` only.
    :param in_service: the current certificate is in use, so refuse an authority with the same name but another key.
    :param later: receives `cert.pem` and `ca.pem`, which the caller then writes.
    :param deadline: limit for installing a missing openssl.
    :raises HostError: the host cannot make the key.
    :raises PlanRefused: the host's certificates were made with another seed.
    """
    certificate, ca = f"{directory}/cert.pem", f"{directory}/ca.pem"
    owners, public, held, trusts = _observe(ssh, directory, deadline)
    if in_service and foreign_namesake(trusts, authority):
        raise PlanRefused(
            f"its certificates were made with another seed: its CA of {authority.cluster} does not belong to this "
            "stack",
            host=ssh.access.host,
            tried=[f"compared {ca} with the authority derived from metalswarm:seed"],
            next_step="set the seed that the cluster was created with: `pulumi config set --secret metalswarm:seed`. "
            "If it is "
            f"lost, only a higher `generation` of {ssh.access.host} helps, which erases its disks",
        )
    spec = CertificateSpec(tuple(dict.fromkeys([name, *names])), tuple(addresses), frozenset(usages), renew_before_days)
    now = datetime.now(UTC)
    reason = signing_reason(CertificateState(public, held), spec, authority, now)
    changed = reason is not None or owners != [f"750 {owner}", f"600 {owner}"]
    pem, wanted = held or "", trusted or authority.certificate
    if changed:
        options = ("yes" if public is None else "", "yes" if reason is not None else "")
        request = _PREPARE.run(ssh, directory, owner, *options)
        if reason is not None:
            pem = authority.sign(
                request, names=spec.names, addresses=spec.addresses, usages=spec.usages, days=days, now=now
            )
    files = [File(certificate, pem, 0o644, owner), File(ca, wanted, 0o644, owner)]
    if later is None:
        changed |= bool(ssh.write_all(files))
    else:
        later += files
    made = x509.load_pem_x509_certificate(pem.encode())
    return CertificateResult(
        changed=changed,
        not_after=made.not_valid_after_utc.isoformat(),
        fingerprint=made.fingerprint(hashes.SHA256()).hex(),
        reason=reason,
    )


def _observe(ssh: Ssh, directory: str, deadline: Deadline) -> tuple[list[str], str | None, str | None, str | None]:
    """Return modes and owners, public key, certificate and authorities. Install openssl if it is missing."""
    done = ssh.script(_OBSERVE, directory, check=False)
    if done.rc == _NO_OPENSSL:
        packages_of(ssh).ensure("openssl", "*", deadline, pin=False)
        done = ssh.script(_OBSERVE, directory, check=False)
    if done.rc:
        raise HostError(
            "openssl is installed but cannot be run",
            fault=HostFault.NOT_READY,
            host=ssh.access.host,
            tried=["install the package openssl", "command -v openssl"],
            next_step=f"repair the package: {on_host(ssh.access.host, 'apt-get install --reinstall openssl')}. The "
            "program must "
            "be in the PATH of root's non-interactive shell",
        )
    owners, *files = done.stdout.split("\0")
    public, certificate, authorities = (text if text.strip() else None for text in files)
    return owners.splitlines(), public and public.strip(), certificate, authorities


def end_of_certificate(content: bytes | None) -> str | None:
    """Return the end of a certificate's validity (ISO 8601, UTC). None if missing or invalid."""
    try:
        return x509.load_pem_x509_certificate(content or b"").not_valid_after_utc.isoformat()
    except ValueError:
        return None


def remove_host_certificate(ssh: Ssh, directory: str) -> bool:
    """Remove key, certificate, authority and the empty directory. Return True if any file existed."""
    gone = ssh.remove(*(f"{directory}/{file}" for file in ("key.pem.new", "key.pem", "cert.pem", "ca.pem")))
    ssh.script('[ ! -d "$1" ] || rmdir --ignore-fail-on-non-empty "$1"', directory)
    return gone


def client_certificate(authority: Authority, name: str, days: int, *, now: datetime | None = None) -> tuple[str, str]:
    """Make a P-256 key and a client certificate for it.

    :param name: name of the user; becomes the common name.
    :param days: validity.
    :return: (certificate, private key), both PEM. The key is PKCS#8 without encryption: store it with mode 0600.
    """
    return _client_certificate(authority, name, days, ec.generate_private_key(ec.SECP256R1()), now=now)


def specimen_of_host(authority: Authority) -> tuple[str, str]:
    """Make a key and a certificate like those of a host, to test that a server refuses them.

    :return: as :func:`client_certificate`.
    """
    key = ec.generate_private_key(ec.SECP256R1())
    return _client_certificate(authority, "metalswarm check", 1, key, now=None, of_host=True)


def yearly_client_certificate(seed: Seeds, authority: Authority, name: str, *, now: datetime) -> tuple[str, str]:
    """Derive a key and a client certificate, the same on every machine and in every run of a calendar year.

    They are valid for another year after that.

    :return: as :func:`client_certificate`.
    """
    seed = seed_of(seed, authority.generation)
    labels = (authority.cluster, "client", authority.generation, name, now.year)
    key, serial = derive_ec_key(seed, *labels, "key"), derive_serial(seed, *labels, "serial")
    return _client_certificate(authority, name, _TWO_YEARS, key, serial, now=datetime(now.year, 1, 1, tzinfo=UTC))


def _client_certificate(
    authority: Authority,
    name: str,
    days: int,
    key: ec.EllipticCurvePrivateKey,
    serial: int | None = None,
    *,
    now: datetime | None,
    of_host: bool = False,
) -> tuple[str, str]:
    request = (
        x509.CertificateSigningRequestBuilder()
        .subject_name(x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, name[:64])]))
        .sign(key, hashes.SHA256())
        .public_bytes(serialization.Encoding.PEM)
        .decode()
    )
    names, addresses = (["localhost"], ["127.0.0.1"]) if of_host else ([], [])
    certificate = authority.sign(
        request,
        names=names,
        addresses=addresses,
        usages={Usage.CLIENT},
        days=days,
        common_name=name,
        serial=serial,
        now=now,
    )
    pem = key.private_bytes(
        serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
    ).decode()
    return certificate, pem
