"""Installation of one program from a release archive that the host downloads and unpacks."""

import hashlib
from dataclasses import dataclass
from enum import Enum, StrEnum
from urllib.parse import urlsplit

from metalswarm.advice import disk_full
from metalswarm.errors import HostError, HostFault
from metalswarm.host.download import CANNOT_RUN, SECONDS, CannotRun, checked_digest, download, without_secrets
from metalswarm.host.script import HostScript
from metalswarm.ssh.session import Ssh

FOLDER = "/var/lib/metalswarm/artifacts"
"""Folder for stamps, which record the archive of each installed program, and for archives during an installation."""

_UNPACK_SECONDS = 300.0
_BROKEN = 48

_LACKING = """
for tool; do command -v "$tool" >/dev/null 2>&1 || printf '%s\\n' "$tool"; done
"""

# Arguments: stamp, archive, destination. Prints lines of a key and a value.
_OBSERVE = """
stamp=$1 archive=$2 destination=$3
if [ -f "$stamp" ]; then grep -E '^(archive|member) [0-9a-f]{64}$' -- "$stamp" || true; fi
if [ -e "$archive" ]; then echo 'leftover yes'; fi
[ -f "$destination" ] && [ ! -L "$destination" ] || exit 0
printf 'digest %s\\n' "$(sha256sum <"$destination" | cut -d' ' -f1)"
printf 'attributes %s\\n' "$(stat -c '%a %u:%g' -- "$destination")"
"""

# Arguments: destination, mode (octal).
_ATTRIBUTES = """
chown 0:0 -- "$1"
chmod -- "$2" "$1"
"""

_INSTALL = HostScript.load(__package__, "unpack.sh")


class ArchiveKind(StrEnum):
    """Type of an archive, from the suffix of its URL."""

    ZIP = "zip"
    TAR_GZ = "tar.gz"


_TOOLS = {ArchiveKind.ZIP: ("unzip",), ArchiveKind.TAR_GZ: ("gzip", "tar")}


@dataclass(frozen=True)
class ArchiveState:
    """State of an installation on the host.

    :ivar archive: digest of the archive in the stamp; None without a stamp.
    :ivar member: digest of the program as unpacked from that archive.
    :ivar digest: current digest of the destination; None if it is no regular file.
    :ivar attributes: its mode and owner, as "755 0:0".
    :ivar leftover: an interrupted run left its archive.
    """

    archive: str | None = None
    member: str | None = None
    digest: str | None = None
    attributes: str | None = None
    leftover: bool = False


class Step(Enum):
    NOTHING = "in place"
    ATTRIBUTES = "mode or owner differ"
    UNPACK = "not in place"


def archive_kind(url: str) -> ArchiveKind | None:
    """Return the type of archive in a URL. None for a plain file."""
    path = urlsplit(url).path.lower()
    if path.endswith(".zip"):
        return ArchiveKind.ZIP
    return ArchiveKind.TAR_GZ if path.endswith((".tar.gz", ".tgz")) else None


def lacking_tools(ssh: Ssh, url: str) -> tuple[str, ...]:
    """List the missing programs for unpacking an archive. Each is named like its package."""
    kind = archive_kind(url)
    return tuple(ssh.script(_LACKING, *_TOOLS[kind]).stdout.split()) if kind else ()


def decide_step(seen: ArchiveState, archive: str, mode: int) -> Step:
    """Decide on the next step for a program from the archive with that digest."""
    if seen.archive != archive or seen.digest is None or seen.digest != seen.member:
        return Step.UNPACK
    return Step.NOTHING if seen.attributes == f"{mode:o} 0:0" else Step.ATTRIBUTES


def parse_seen(text: str) -> ArchiveState:
    """Parse the output of the observing script: a key and a value in each line."""
    found = dict(line.split(" ", 1) for line in text.splitlines() if " " in line)
    return ArchiveState(
        found.get("archive"), found.get("member"), found.get("digest"), found.get("attributes"), "leftover" in found
    )


def install_member(
    ssh: Ssh,
    kind: ArchiveKind,
    url: str,
    sha256: str,
    destination: str,
    mode: int,
    *,
    timeout: float = SECONDS,
    probe: str = "",
) -> bool:
    """Install the archive's member that is named like `destination`, owned by root. Return True if anything changed.

    Downloads nothing if the program is installed from that archive and unchanged.

    :param sha256: digest of the archive, 64 hex digits.
    :param timeout: seconds for the download.
    :param probe: see :func:`metalswarm.host.download.download`.
    :raises HostError: COMMAND: failed download, wrong digest, broken archive, or not exactly one such member.
        NOT_READY: the host lacks a program for unpacking.
    """
    digest, stem = checked_digest(sha256), _stem(destination)
    stamp, archive = f"{stem}.stamp", f"{stem}.archive"
    seen = parse_seen(ssh.script(_OBSERVE, stamp, archive, destination).stdout)
    step = decide_step(seen, digest, mode)
    if step is not Step.UNPACK:
        if seen.leftover:
            ssh.remove(archive)
        if step is Step.ATTRIBUTES:
            ssh.script(_ATTRIBUTES, destination, f"{mode:o}")
        return step is Step.ATTRIBUTES
    if lacking := lacking_tools(ssh, url):
        raise HostError(
            f"{destination} is missing: the host lacks {' and '.join(lacking)} for unpacking it",
            fault=HostFault.NOT_READY,
            host=ssh.access.host,
            tried=[f"unpack {without_secrets(url)}"],
            next_step=f"install {' and '.join(lacking)} there. `metalswarm ssh {ssh.access.host}` opens a shell",
        )
    download(ssh, url, digest, archive, 0o600, timeout=timeout, what=f"the archive of {destination}")
    done = _INSTALL.call(ssh, archive, kind, destination, f"{mode:o}", stamp, digest, probe, timeout=_UNPACK_SECONDS)
    if done.rc == CANNOT_RUN:
        raise CannotRun(destination, url, done.stderr, host=ssh.access.host)
    if done.rc:
        broken = done.rc == _BROKEN and "No space left" not in done.stderr
        name = destination.rsplit("/", 1)[-1]
        raise HostError(
            f"{destination} is missing: "
            + (f"the archive does not contain exactly one {name}" if broken else "unpacking failed"),
            fault=HostFault.COMMAND,
            host=ssh.access.host,
            tried=[f"unpack {without_secrets(url)}"],
            seen=done.stderr.strip()[-500:] or "no content",
            next_step="set `url` and `sha256` in the stack file to a release archive that contains the program"
            if broken
            else disk_full(ssh.access.host, destination.rpartition("/")[0]),
        )
    return True


def stamp_of(ssh: Ssh, destination: str) -> str | None:
    """Return the digest of the archive that a program was installed from. None if unknown."""
    stem = _stem(destination)
    seen = parse_seen(ssh.script(_OBSERVE, f"{stem}.stamp", f"{stem}.archive", destination).stdout)
    return seen.archive if seen.digest is not None and seen.digest == seen.member else None


def _stem(destination: str) -> str:
    """Return a readable and unique file name for a destination."""
    return f"{FOLDER}/{destination.rsplit('/', 1)[-1]}-{hashlib.sha256(destination.encode()).hexdigest()[:12]}"
