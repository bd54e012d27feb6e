"""The host's Consul agent: its key-value store, and its lock."""

from __future__ import annotations

import base64
import json
import os
import ssl
import subprocess
from contextlib import closing
from dataclasses import dataclass
from http.client import HTTPException, HTTPSConnection
from pathlib import Path

from .settings import HttpsError, Settings

_LOCK_TIMEOUT = "5m"
# The holder waits for the DNS records of one domain after the other.
_LOCK_TIMEOUT_WITH_DNS = "50m"


@dataclass(frozen=True)
class Listing:
    """The entries by name, and the index of each one's last change."""

    values: dict[str, bytes]
    indexes: dict[str, int]


class Consul:
    """The directory of one seed in Consul. A manager cannot decrypt the entries of another seed."""

    def __init__(self, settings: Settings) -> None:
        self._settings = settings
        self._directory = f"{settings.prefix}seed-{settings.seed_number}/"

    def read(self) -> Listing:
        body = self._request("GET", f"{self._directory}?recurse&consistent")
        rows = {row["Key"].removeprefix(self._directory): row for row in json.loads(body or "[]")}
        values = {name: base64.b64decode(row["Value"] or "") for name, row in rows.items()}
        return Listing(values, {name: row["ModifyIndex"] for name, row in rows.items()})

    def write(self, name: str, value: bytes, index: int) -> bool:
        """Return False if the entry has changed since `index`."""
        return bool(json.loads(self._request("PUT", f"{self._directory}{name}?cas={index}", value)))

    def delete_all(self) -> None:
        self._request("DELETE", f"{self._settings.prefix}?recurse")

    def run_locked(self, command: list[str]) -> None:
        """Run a command while no other manager does. Consul ends it if the lock is lost."""
        settings = self._settings
        environment = {
            **os.environ,
            "CONSUL_HTTP_ADDR": f"https://localhost:{settings.consul_port}",
            "CONSUL_CACERT": settings.consul_ca,
            "CONSUL_HTTP_TOKEN": self._token(),
        }
        timeout = _LOCK_TIMEOUT_WITH_DNS if settings.dns_provider else _LOCK_TIMEOUT
        options = ["-shell=false", "-child-exit-code", f"-timeout={timeout}"]
        locked = [settings.consul_binary, "lock", *options, f"{settings.prefix}lock", *command]
        if subprocess.run(locked, env=environment, check=False).returncode:
            raise HttpsError.own("the orders under Consul's lock did not finish")

    def _token(self) -> str:
        return Path(self._settings.token_header).read_text().partition(":")[2].strip()

    def _request(self, method: str, path: str, body: bytes | None = None) -> bytes:
        try:
            tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
            tls.load_verify_locations(self._settings.consul_ca)
            agent = HTTPSConnection("localhost", self._settings.consul_port, timeout=15, context=tls)
            with closing(agent):
                agent.request(method, f"/v1/kv/{path}", body, {"X-Consul-Token": self._token()})
                response = agent.getresponse()
                answer = response.read()
        except (OSError, HTTPException) as error:
            raise HttpsError.own("Consul does not answer", error) from error
        if response.status not in (200, 404):
            raise HttpsError.own(f"Consul answers {response.status}", answer.decode(errors="replace").strip())
        if response.getheader("X-Consul-Results-Filtered-By-ACLs"):
            raise HttpsError.own("Consul does not let this host read the certificates")
        return answer
