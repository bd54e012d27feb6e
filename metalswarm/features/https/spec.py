"""The part of a manager in the key `https`. No I/O."""

from dataclasses import dataclass

from metalswarm.settings.sections.artifact import Artifact
from metalswarm.settings.sections.https import DnsChallenge

NAME = "https"


@dataclass(frozen=True)
class HttpsRole:
    """`email`, `server`, `ca`, `dns` and `lego` are those of the configuration.

    :ivar cluster: its id.
    :ivar proxies: addresses of all its managers.
    :ivar method: digest of `dns`, its secret and `lego`; empty without them. The configuration lacks it, and
        `with_method` adds it, so that a new secret starts an update.
    """

    cluster: str
    email: str
    server: str
    ca: str
    address: str
    proxies: tuple[str, ...]
    seed_number: int
    dns: DnsChallenge | None = None
    lego: Artifact | None = None
    method: str = ""
