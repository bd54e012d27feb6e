"""Download of a file by the host. The digest is checked before the file gets its final name."""

import re
from urllib.parse import urlsplit

from metalswarm.advice import on_host
from metalswarm.errors import HostError, HostFault
from metalswarm.host.script import HostScript
from metalswarm.ssh.session import Ssh

SECONDS = 600.0
_UNCHANGED = 45
_DIGEST_DIFFERS = 46
_CURL_FAILED = 47
CANNOT_RUN = 49
_HEX = re.compile(r"[0-9a-f]{64}")

_FETCH = HostScript.load(__package__, "download.sh")


class CannotRun(HostError):
    """A downloaded program that does not run on the host. The destination was not changed."""

    def __init__(self, destination: str, url: str, said: str, *, host: str) -> None:
        super().__init__(
            f"the download for {destination} does not run on this host",
            fault=HostFault.NOT_READY,
            host=host,
            tried=[f"run the program from {without_secrets(url)}"],
            seen=said.strip()[-500:] or "no output",
            next_step="set its `url` and `sha256` in the stack file to a build for this host",
        )


def download(
    ssh: Ssh,
    url: str,
    sha256: str,
    destination: str,
    mode: int,
    *,
    timeout: float = SECONDS,
    what: str = "",
    probe: str = "",
) -> bool:
    """Download the file with that digest to `destination` on the host. Return True if anything changed.

    Nothing is downloaded if the file is up to date. A broken or wrong download never replaces the destination.

    :param sha256: 64 hex digits.
    :param timeout: limit in seconds.
    :param what: name of the file for errors; default: the destination.
    :param probe: argument with which a new program must succeed before it replaces the destination.
    :raises CannotRun: it does not.
    :raises HostError: COMMAND: failed download or wrong digest.
    """
    digest = checked_digest(sha256)
    done = _FETCH.call(
        ssh,
        digest,
        destination,
        format(mode, "o"),
        str(max(1, int(timeout))),
        probe,
        stdin=curl_line(url),
        timeout=timeout + 30,
    )
    if done.rc == 0:
        return True
    if done.rc == _UNCHANGED:
        return False
    if done.rc == CANNOT_RUN:
        raise CannotRun(destination, url, done.stderr, host=ssh.access.host)
    if done.rc == _DIGEST_DIFFERS:
        raise HostError(
            f"the download for {what or destination} has a wrong digest",
            fault=HostFault.COMMAND,
            host=ssh.access.host,
            tried=[f"curl {without_secrets(url)}", f"expected sha256 {digest}"],
            seen=f"sha256 {done.stdout.strip()}",
            next_step=f"if this is the right file, set its `sha256: {done.stdout.strip()}` in the stack file",
        )
    cause = "the download failed" if done.rc == _CURL_FAILED else f"its installation failed with exit status {done.rc}"
    raise HostError(
        f"{what or destination} is missing: {cause}",
        fault=HostFault.COMMAND,
        host=ssh.access.host,
        tried=[f"curl {without_secrets(url)}"],
        seen=done.stderr.strip()[-500:] or "no output",
        next_step="correct what curl reports: the `url` in the stack file, or the way to it. Test it with "
        + on_host(ssh.access.host, f"curl --head {without_secrets(url)}"),
    )


def checked_digest(sha256: str) -> str:
    """Return the digest in lower case.

    :raises ValueError: not 64 hex digits.
    """
    digest = sha256.lower()
    if not _HEX.fullmatch(digest):
        raise ValueError(f"not a sha256: {sha256!r}")
    return digest


def curl_line(url: str) -> str:
    """Make a line of curl's configuration. Refuse characters that could end the line or its quotes."""
    if re.search(r'[\s"\\]', url):
        raise ValueError("a URL must not contain white space, quotes or backslashes; write them as %20, %22, %5C")
    return f'url = "{url}"\n'


def without_secrets(url: str) -> str:
    """Return the URL without login and query, which may hold secrets."""
    parts = urlsplit(url)
    return f"{parts.scheme}://{parts.netloc.rsplit('@', 1)[-1]}{parts.path}"
