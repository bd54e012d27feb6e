"""The part of a manager in the key `https`. No I/O."""

from __future__ import annotations

from dataclasses import dataclass

NAME = "https"


@dataclass(frozen=True)
class HttpsRole:
    """`email`, `server` and `ca` are those of the configuration.

    :ivar cluster: its id.
    :ivar proxies: addresses of all its managers.
    """

    cluster: str
    email: str
    server: str
    ca: str
    address: str
    proxies: tuple[str, ...]
    seed_number: int
