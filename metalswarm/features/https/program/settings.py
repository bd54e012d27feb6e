"""The file `settings.json` of a manager."""

from __future__ import annotations

from dataclasses import dataclass

CHALLENGE_PORT = 8402
JOINED = "joined"
"""File of a manager that has had access to the certificates in Consul."""


class HttpsError(Exception):
    """A failure with a message for the operator."""


@dataclass(frozen=True)
class Settings:
    """The values of `https`, and the places of everything that the program uses.

    :ivar address: of this host.
    :ivar proxies: addresses of all managers.
    :ivar seed_number: of the key that encrypts the entries in Consul.
    :ivar prefix: of those entries and of the lock.
    :ivar token_header: file with the host's Consul token, which a rotation rewrites.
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

    @property
    def challenge_address(self) -> str:
        """Address at which lego listens while it obtains a certificate."""
        host = f"[{self.address}]" if ":" in self.address else self.address
        return f"{host}:{CHALLENGE_PORT}"
