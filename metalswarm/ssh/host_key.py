"""Public keys of SSH servers: formats, comparison with the pinned key, and the error for another one."""

from collections.abc import Callable

import asyncssh

from metalswarm.errors import HostError, HostFault

# In order of preference: short and fast keys first, which every current sshd has.
_ALGORITHMS = (
    "ssh-ed25519",
    "ecdsa-sha2-nistp256",
    "ecdsa-sha2-nistp384",
    "ecdsa-sha2-nistp521",
    "rsa-sha2-512",
    "rsa-sha2-256",
)


def text_of(key: asyncssh.SSHKey) -> str:
    """Return a public key as `type base64`, without a comment."""
    return " ".join(key.export_public_key().decode("ascii").split()[:2])


def parse(text: str) -> asyncssh.SSHKey:
    """Parse a public key from `type base64 [comment]`.

    :raises ValueError: not a public key.
    """
    try:
        return asyncssh.import_public_key(text.strip())
    except asyncssh.KeyImportError as error:
        raise ValueError(f"not an SSH public key: {text[:40]!r} ({error})") from None


def fingerprint(text: str) -> str:
    """Return `type SHA256:...`, like ssh-keygen -l."""
    key = parse(text)
    return f"{key.get_algorithm()} {key.get_fingerprint()}"


def same_key(left: str, right: str) -> bool:
    """Compare two public keys. Ignores comments and white space."""
    return left.split()[:2] == right.split()[:2]


def algorithms_for(*expected: str | None) -> list[str]:
    """List the signature algorithms to offer, those of the expected keys first.

    The others follow, so that a host with another key type connects far enough to show its fingerprint.
    """
    kinds = {key.split()[0] for key in expected if key}
    if "ssh-rsa" in kinds:
        kinds = (kinds - {"ssh-rsa"}) | {"rsa-sha2-512", "rsa-sha2-256"}
    return sorted(_ALGORITHMS, key=lambda name: name not in kinds)


def mismatch(name: str, *, expected: str, seen: str, jump: bool = False) -> HostError:
    """Make the error for a host key that differs from the pinned one. Never retried.

    :param name: of the host in the inventory.
    :param jump: it is a jump host, which the inventory knows by a name of its own.
    """
    kind = seen.split()[0].removeprefix("ssh-").partition("-")[0]
    line = f"host_key: {' '.join(seen.split()[:2])}"
    edit = f"set `{line}` for the {name} in the inventory" if jump else f"set `hosts.{name}.{line}` in the inventory"
    return HostError(
        "host key differs from the pinned one; nothing was sent",
        fault=HostFault.HOST_KEY,
        host=name,
        tried=[f"expected {fingerprint(expected)}"],
        seen=fingerprint(seen),
        next_step=(
            f"if the host's console shows this fingerprint too (ssh-keygen -lf /etc/ssh/ssh_host_{kind}_key.pub), "
            f"{edit}. If the console shows another one, another machine answers at this address: correct the address "
            "or the cabling"
        ),
    )


class HostKeyCheck(asyncssh.SSHClient):
    """Compares the server's key with the pinned one, and keeps the server's banner.

    :ivar accepts_first: decides about a key if none is pinned.
    :ivar seen: the server's key as text, once received.
    :ivar banner: text printed by the server during authentication.
    """

    def __init__(self, pinned: str | None, accepts_first: Callable[[str], bool]) -> None:
        self.pinned = pinned
        self.accepts_first = accepts_first
        self.seen: str | None = None
        self.banner = ""

    def validate_host_public_key(self, host: str, addr: str, port: int, key: asyncssh.SSHKey) -> bool:
        self.seen = text_of(key)
        return same_key(self.pinned, self.seen) if self.pinned else self.accepts_first(self.seen)

    def auth_banner_received(self, msg: str, lang: str) -> None:
        self.banner += msg
