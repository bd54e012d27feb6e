"""The programs that a download needs. Debian's installer leaves out curl, the CA certificates and unzip."""

from metalswarm.host.archive import lacking_tools
from metalswarm.host.package_managers import packages_of
from metalswarm.ssh.session import Ssh
from metalswarm.wait import Deadline

# Prints the missing packages. A host that has curl and downloads by plain HTTP needs no certificates.
_LACKING = """
command -v curl >/dev/null 2>&1 || { echo ca-certificates curl; exit 0; }
[ -z "$1" ] || [ -s /etc/ssl/certs/ca-certificates.crt ] || [ -s /etc/ssl/certs/ca-bundle.crt ] || echo ca-certificates
"""


def ensure_download_tools(ssh: Ssh, url: str, deadline: Deadline) -> None:
    """Install the packages that the host lacks for downloading a URL and unpacking the file."""
    needs_tls = "yes" if url.lower().startswith("https:") else ""
    for name in (*ssh.script(_LACKING, needs_tls).stdout.split(), *lacking_tools(ssh, url)):
        packages_of(ssh).ensure(name, "*", deadline, pin=False)
