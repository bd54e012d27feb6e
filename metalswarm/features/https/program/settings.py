"""The file `settings.json` of a manager."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field

CHALLENGE_PORT = 8402
JOINED = "joined"
"""File of a manager that has had access to the certificates in Consul."""
DNS_VARIABLES = "dns.json"
"""File with the credentials of the DNS provider."""


def is_in_zones(domain: str, zones: Sequence[str]) -> bool:
    """Without zones, each domain counts."""
    return not zones or any(f".{domain}".endswith(f".{zone}") for zone in zones)


class HttpsError(Exception):
    """A failure with a message for the operator.

    :ivar words: our own words for it, which `notify` may post. The message may quote a secret.
    """

    def __init__(self, message: str, words: str = "") -> None:
        super().__init__(message)
        self.words = words

    @classmethod
    def own(cls, words: str, cause: object = "") -> HttpsError:
        return cls(f"{words}: {cause}" if cause else words, words)


@dataclass(frozen=True)
class Settings:
    """The values of `https`, and the places of everything that the program uses.

    :ivar address: of this host.
    :ivar proxies: addresses of all managers.
    :ivar seed_number: of the key that encrypts the entries in Consul.
    :ivar prefix: of those entries and of the lock.
    :ivar token_header: file with the host's Consul token, which a rotation rewrites.
    :ivar lego: its path, or its name for the installed one.
    :ivar dns_zones: empty for all domains.
    :ivar method: differs for another lego, DNS provider or secret.
    """

    email: str
    server: str
    ca: str
    address: str
    proxies: list[str]
    seed_number: int
    home: str
    proxy_directory: str
    prefix: str
    consul_binary: str
    consul_port: int
    consul_ca: str
    token_header: str
    docker_socket: str = "/run/docker.sock"
    lego: str = "lego"
    dns_provider: str = ""
    dns_zones: list[str] = field(default_factory=list)
    dns_resolvers: list[str] = field(default_factory=list)
    method: str = ""

    def uses_dns(self, domain: str) -> bool:
        return bool(self.dns_provider) and is_in_zones(domain, self.dns_zones)

    @property
    def challenge_address(self) -> str:
        """Address at which lego listens while it obtains a certificate."""
        host = f"[{self.address}]" if ":" in self.address else self.address
        return f"{host}:{CHALLENGE_PORT}"
