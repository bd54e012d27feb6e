"""The certificate that a running service presents. After an interrupted renewal it is older than its file."""

from metalswarm.pki.certificates import end_of_certificate
from metalswarm.ssh.session import Ssh

# s_client prints the server's certificate even if the handshake then fails. It needs none of the system's CAs, which
# take longer to load than all the rest.
_SERVED = 'SSL_CERT_FILE=/dev/null timeout 5 openssl s_client -connect "127.0.0.1:$1" </dev/null'


def served_end(ssh: Ssh, port: int) -> str | None:
    """Return the end of the certificate on a port of the host (ISO 8601, UTC). None if the port does not answer."""
    return end_of_certificate(ssh.script(_SERVED, str(port), check=False).stdout.encode())


def first_end(ssh: Ssh, stored: bytes | None, port: int) -> str | None:
    """Return the earlier end of a service's stored certificate (PEM) and the one in use. None without a stored one."""
    end = end_of_certificate(stored)
    return end and min(end, served_end(ssh, port) or end)
