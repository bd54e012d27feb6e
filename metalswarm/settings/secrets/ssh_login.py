"""The content of an SSH profile: a private key, or public keys whose private keys are in the user's agent."""

import base64
import re
from dataclasses import dataclass, field

AUTHORITY = "cert-authority "
"""Start of a line with the key of a CA, as in authorized_keys."""

_PRIVATE = re.compile(r"-----BEGIN [A-Z ]*PRIVATE KEY-----.*?(-----END [A-Z ]*PRIVATE KEY-----|\Z)", re.DOTALL)
_PUBLIC = re.compile(rf"({AUTHORITY})?(ssh|ecdsa|sk)-\S+ AAAA[A-Za-z0-9+/]+=*( .*)?")
_MAGIC = b"openssh-key-v1\0"


@dataclass(frozen=True)
class SshLogin:
    """Keys of one profile.

    :ivar private: PEM with a final newline; empty if the agent signs.
    :ivar lines: public keys, keys of CAs and certificates.
    :ivar passphrase: of the private key. Without it, the agent must have that key.
    :ivar agent: socket of the user's agent; empty without one.
    """

    private: str = field(default="", repr=False)
    lines: tuple[str, ...] = ()
    profile: str = ""
    passphrase: str = field(default="", repr=False)
    agent: str = ""

    @classmethod
    def parse(cls, text: str) -> SshLogin | None:
        """Read the text of a profile. None if it has no key."""
        private = _PRIVATE.search(text)
        rest = [line.strip() for line in _PRIVATE.sub("", text).splitlines()]
        rest = [line for line in rest if line and not line.startswith("#")]
        lines = tuple(line for line in rest if _PUBLIC.fullmatch(line))
        if private:
            return cls(private[0] + "\n", lines)
        return cls("", lines) if lines and len(lines) == len(rest) else None

    @property
    def uses_agent(self) -> bool:
        return not self.private or (has_passphrase(self.private) and not self.passphrase)


def has_passphrase(key: str) -> bool:
    """Return True if a private key is encrypted."""
    if "ENCRYPTED" in key:
        return True
    try:
        content = base64.b64decode("".join(key.splitlines()[1:-1]))
    except ValueError:
        return False
    # The format's name is followed by the length and the name of the cipher.
    return content.startswith(_MAGIC) and not content.startswith(_MAGIC + b"\0\0\0\x04none")
