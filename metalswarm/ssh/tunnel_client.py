"""HTTP client for a service at the end of an SSH tunnel."""

import ssl
import time
from pathlib import Path
from typing import Any

import httpx

from metalswarm.logs.logged_http import LoggedClient
from metalswarm.ssh.session import Ssh

_CLOSED = (httpx.RemoteProtocolError, httpx.ReadError, httpx.WriteError)


class TunnelClient(LoggedClient):
    """Client for :meth:`Ssh.borrow`. It repeats a read once if a connection that has worked turns out to be closed.

    :param path: local socket of a tunnel of `ssh`.
    """

    def __init__(self, ssh: Ssh, path: Path, *, base_url: str, tls: ssl.SSLContext) -> None:
        # Each HTTP connection uses a channel of the SSH connection, so one is enough.
        limits = httpx.Limits(max_connections=1, max_keepalive_connections=1)
        transport = httpx.HTTPTransport(uds=str(path), limits=limits, verify=tls)
        super().__init__(ssh.access.host, transport=transport, base_url=base_url, trust_env=False)
        self._ssh, self._path = ssh, path
        self._answered: float | None = None
        self._has_failed = False

    @property
    def answered(self) -> float | None:
        """Time of the last answer. None for good after a failure, which may still hold a session of the tunnel."""
        return None if self._has_failed else self._answered

    @property
    def failure(self) -> str | None:
        """Cause of the tunnel's last failed connection."""
        return self._ssh.tunnel_failure(self._path)

    def send(self, request: httpx.Request, **options: Any) -> httpx.Response:
        has_worked, self._answered = self._answered is not None, None
        try:
            response = super().send(request, **options)
        except httpx.HTTPError as error:
            self._has_failed = True
            if not (has_worked and request.method == "GET" and isinstance(error, _CLOSED)):
                raise
            response = super().send(request, **options)
        self._answered = time.monotonic()
        return response
