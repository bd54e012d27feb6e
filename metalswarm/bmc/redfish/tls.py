"""TLS with BMCs: trust in a certificate, and ciphers of old firmware."""

import hashlib
import hmac
import ssl
from dataclasses import dataclass
from pathlib import Path

_PREFIX = "sha256:"


class CertificateRefused(Exception):
    """The BMC's certificate is not trusted; nothing was sent.

    :ivar seen: fingerprint of the certificate; empty if the handshake failed before it was received.
    :ivar pinned: the expected fingerprint; empty if an authority is used.
    """

    def __init__(self, reason: str, *, seen: str = "", pinned: str = "") -> None:
        self.reason = reason
        self.seen = seen
        self.pinned = pinned
        super().__init__(reason)


class CipherRefused(CertificateRefused):
    """BMC and client have no common TLS version and cipher; nothing was sent.

    :ivar cipher: the BMC's cipher and TLS version, which only a pinned certificate allows; empty if there is none.
    """

    cipher = ""


def fingerprint_of(certificate: bytes) -> str:
    """Return the fingerprint of a DER certificate: `sha256:` and 64 hexadecimal digits."""
    return _PREFIX + hashlib.sha256(certificate).hexdigest()


@dataclass(frozen=True)
class Trust:
    """Rule for accepting a certificate.

    :ivar fingerprint: pins one certificate; empty to check it with an authority.
    :ivar ca: PEM file of the authority; None for the system's authorities.
    """

    fingerprint: str = ""
    ca: Path | None = None

    def context(self) -> ssl.SSLContext:
        """Make the TLS context.

        :raises CertificateRefused: the authority's file cannot be read.
        """
        if self.fingerprint:
            return unverified()
        try:
            context = ssl.create_default_context(cafile=self.ca)
        except OSError as error:
            raise CertificateRefused(f"cannot read the CA certificate {self.ca}: {error.strerror or error}") from None
        # The strict mode refuses authorities that curl and browsers accept, such as one from `openssl req -x509`.
        context.verify_flags &= ~ssl.VERIFY_X509_STRICT
        return context

    def check(self, certificate: bytes) -> None:
        """Compare the certificate with the pinned one.

        :raises CertificateRefused: the fingerprints differ.
        """
        seen = fingerprint_of(certificate)
        if self.fingerprint and not hmac.compare_digest(seen, self.fingerprint):
            raise CertificateRefused("its certificate is not the pinned one", seen=seen, pinned=self.fingerprint)

    def refused(self, reason: str) -> CertificateRefused:
        """Make the error for a failed handshake."""
        return CertificateRefused(f"its certificate is not trusted: {reason}", pinned=self.fingerprint)


class AnyCertificate(Trust):
    """Rule that accepts and records any certificate. Only for requests without secrets."""

    def __init__(self, context: ssl.SSLContext | None = None) -> None:
        super().__init__()
        self._context = context
        self.certificate = b""

    def context(self) -> ssl.SSLContext:
        return self._context or unverified()

    def check(self, certificate: bytes) -> None:
        self.certificate = certificate


def unverified() -> ssl.SSLContext:
    """Make a TLS context that accepts any certificate. The caller checks it before anything is sent.

    Old BMCs have no modern TLS version or cipher. The pinned certificate identifies them all the same.
    """
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    context.minimum_version = ssl.TLSVersion.MINIMUM_SUPPORTED
    context.set_ciphers("DEFAULT:@SECLEVEL=0")
    context.options |= ssl.OP_LEGACY_SERVER_CONNECT  # for firmware older than RFC 5746
    return context


# The BMC's alerts (RFC 8446, section 6.2), then OpenSSL's own refusals.
_NO_AGREEMENT = frozenset(
    {
        "SSLV3_ALERT_HANDSHAKE_FAILURE",
        "TLSV1_ALERT_INSUFFICIENT_SECURITY",
        "TLSV1_ALERT_PROTOCOL_VERSION",
        "BAD_KEY_SHARE",
        "DH_KEY_TOO_SMALL",
        "UNSAFE_LEGACY_RENEGOTIATION_DISABLED",
        "UNSUPPORTED_PROTOCOL",
        "WRONG_SIGNATURE_TYPE",
    }
)


def refuses_ciphers(error: OSError) -> bool:
    """Return True if a handshake failed because BMC and client have no common TLS version and cipher."""
    return isinstance(error, ssl.SSLError) and error.reason in _NO_AGREEMENT
