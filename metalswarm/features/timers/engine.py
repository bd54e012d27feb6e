"""The Docker API of the host on which a timer runs, with Python 3.9 and its standard library."""

from __future__ import annotations

import json
import socket
import subprocess
from collections.abc import Mapping
from http.client import HTTPConnection, HTTPException
from typing import Any

from metalswarm.cluster.timer_records import write_request
from metalswarm.model.entries import Entry
from metalswarm.model.node import Node
from metalswarm.model.service import Service
from metalswarm.model.snapshot import Snapshot
from metalswarm.model.task import Task


class EngineError(Exception):
    """The engine has refused a request, or has not answered."""


class Engine:
    def __init__(self, path: str) -> None:
        self._path = path

    def is_running(self) -> bool:
        """Ask systemd, because a request to the socket would start a stopped engine."""
        return subprocess.run(["systemctl", "--quiet", "is-active", "docker.service"], check=False).returncode == 0

    def is_leader(self) -> bool:
        swarm = self.get("/info")["Swarm"]
        if not swarm.get("ControlAvailable"):
            return False
        return Node.of(self.get(f"/nodes/{swarm['NodeID']}")).leader

    def services(self) -> list[Service]:
        return [*map(Service.of, self.get("/services"))]

    def tasks(self, query: str = "") -> list[Task]:
        return [*map(Task.of, self.get(f"/tasks{query}"))]

    def snapshot(self) -> Snapshot:
        """Return all services, tasks and nodes, but no bindings."""
        return Snapshot(self.services(), self.tasks(), [*map(Node.of, self.get("/nodes"))])

    def get(self, path: str) -> Any:
        return json.loads(self.request("GET", path))

    def write_record(self, name: str, config: Entry | None, content: Mapping[str, Any]) -> None:
        self.request("POST", *write_request(name, config, content))

    def request(self, method: str, path: str, body: Entry | None = None, *, timeout: float = 25) -> bytes:
        connection = HTTPConnection("docker")
        try:
            connection.sock = socket.socket(socket.AF_UNIX)
            connection.sock.settimeout(timeout)
            connection.sock.connect(self._path)
            connection.request(method, path, json.dumps(body) if body else None, {"Content-Type": "application/json"})
            answer = connection.getresponse()
            content = answer.read()
        except (OSError, HTTPException) as error:
            raise EngineError(f"{method} {path}: {error}") from error
        finally:
            connection.close()
        if answer.status >= 300:
            raise EngineError(f"{method} {path}: {content.decode(errors='replace').strip()}")
        return content
