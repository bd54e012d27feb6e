"""Artifacts from the settings on a host: plain files, or programs from release archives."""

import re
from urllib.parse import urlsplit

from metalswarm.errors import HostError, HostFault
from metalswarm.host.archive import archive_kind, install_member
from metalswarm.host.download import SECONDS, curl_line, download, without_secrets
from metalswarm.settings.sections.artifact import Artifact
from metalswarm.ssh.session import Ssh

_HEX = re.compile(r"[0-9a-f]{64}")


def fetch(
    ssh: Ssh, url: str, sha256: str, destination: str, mode: int, *, timeout: float = SECONDS, probe: str = ""
) -> bool:
    """Download a file to `destination` on the host. Return True if anything changed.

    A URL that ends in .zip, .tar.gz or .tgz is an archive, and the digest is the archive's. Its member that is named
    like `destination` is installed (:func:`metalswarm.host.archive.install_member`). Nothing is downloaded if the file
    is up to date. A broken or wrong download never replaces the destination.

    :param sha256: digest of the download, 64 hex digits.
    :param timeout: seconds for the download.
    :param probe: see :func:`metalswarm.host.download.download`.
    :raises HostError: COMMAND: failed download, wrong digest, or an archive without that program.
    """
    kind = archive_kind(url)
    if kind is None:
        return download(ssh, url, sha256, destination, mode, timeout=timeout, probe=probe)
    return install_member(ssh, kind, url, sha256, destination, mode, timeout=timeout, probe=probe)


def fetch_artifact(
    ssh: Ssh, artifact: Artifact, destination: str, mode: int, *, timeout: float = SECONDS, probe: str = ""
) -> bool:
    """Call :func:`fetch` for an artifact from the settings. Read a missing digest from `sha256_url`."""
    return fetch(ssh, artifact.url, digest_of(ssh, artifact), destination, mode, timeout=timeout, probe=probe)


def digest_of(ssh: Ssh, artifact: Artifact) -> str:
    """Return the artifact's digest. The host reads it from `sha256_url` if the settings have none.

    :raises HostError: COMMAND: the list cannot be read, or lacks the file.
    """
    if artifact.sha256:
        return artifact.sha256.lower()
    if not artifact.sha256_url:
        raise ValueError("an artifact needs sha256 or sha256_url")
    listing = ssh.run(
        ["curl", "--fail", "--silent", "--show-error", "--location", "--max-time", "30", "--config", "-"],
        stdin=curl_line(artifact.sha256_url),
    ).stdout
    name = urlsplit(artifact.url).path.rsplit("/", 1)[-1]
    digest = parse_digests(listing, name)
    if digest is None:
        raise HostError(
            f"no digest for {name}",
            fault=HostFault.COMMAND,
            host=ssh.access.host,
            tried=[f"curl {without_secrets(artifact.sha256_url)}"],
            seen=listing.strip()[:200] or "an empty list",
            next_step="set its `sha256` in the stack file",
        )
    return digest


def parse_digests(listing: str, name: str) -> str | None:
    """Find the digest of `name` in a list made by sha256sum. A list with only one digest matches any name."""
    rows = [line.split(maxsplit=1) for line in listing.splitlines() if line.strip()]
    for row in rows:
        if len(row) == 2 and row[1].lstrip("*").rsplit("/", 1)[-1] == name and _HEX.fullmatch(row[0].lower()):
            return row[0].lower()
    if len(rows) == 1 and len(rows[0]) == 1 and _HEX.fullmatch(rows[0][0].lower()):
        return rows[0][0].lower()
    return None
