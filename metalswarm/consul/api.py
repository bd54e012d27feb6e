"""Client for Consul's HTTP API, through an SSH tunnel to the agent's loopback port.

During a rotation an agent may still know only the old secrets. A call refused for that reason had no effect, so it is
repeated with the old secrets.
"""

import ssl
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from functools import partial
from typing import Any

import httpx

from metalswarm.advice import quorum_lost
from metalswarm.consul import spec as paths
from metalswarm.consul.keys import AgentKeys
from metalswarm.errors import ClusterError
from metalswarm.ssh.session import Ssh
from metalswarm.ssh.tunnel_client import TunnelClient
from metalswarm.wait import Deadline, Pending, Run, wait_until

UNKNOWN_TOKEN = "ACL not found"  # noqa: S105
"""Text of Consul's 403 answer for an unknown token or accessor ID."""

_SECONDS = 15.0
_CONNECT_SECONDS = 8.0

# Answers to a request that no leader has seen. Source: Consul 1.22.7, agent/structs/errors.go and agent/pool/pool.go;
# hashicorp/raft 1.7, api.go.
_UNSEEN = (
    "No cluster leader",
    "Raft leader not found in server lookup mapping",
    "Not ready to serve consistent reads",
    "No known Consul servers",
    "No path to datacenter",
    "Remote DC has no server currently reachable",
    "rpc error getting client",
    "node is not the leader",
    "leadership transfer in progress",
    "timed out enqueuing operation",
)
# Consul's rate limits refused the request.
_OVERLOADED = (429, 503)


class ConsulSilent(ClusterError):
    """Missing or temporary answer: the agent does not run, has no leader, or is overloaded."""


class ConsulRefused(ClusterError):
    """Request refused by Consul.

    :ivar status: HTTP status.
    """

    def __init__(self, what: str, *, status: int, **kw: object) -> None:
        self.status = status
        super().__init__(what, **kw)  # type: ignore[arg-type]


def await_consul[T](
    what: str, probe: Callable[[], T | Pending], deadline: Deadline, *, host: str, next_step: str, interval: float = 1.0
) -> T:
    """Repeat a probe that calls Consul, also after its errors, because the leader may change at any time."""
    passing = (ConsulSilent, ConsulRefused)
    return wait_until(
        what, probe, deadline=deadline, next_step=next_step, interval=interval, host=host, passing=passing
    )


def awaits_leader(method: str, status: int, text: str) -> bool:
    """Return True if a request can be repeated as soon as there is a leader.

    A read can be repeated after every failure of the servers. A write can be repeated only if no leader has seen it.
    """
    if status in _OVERLOADED or (method == "GET" and status >= 500):
        return True
    return status >= 500 and any(sign in text for sign in _UNSEEN)


class ConsulApi:
    """Client for one agent. Reads are consistent with the leader unless the path asks for `stale`.

    :ivar host: host of the agent.
    """

    def __init__(
        self,
        host: str,
        client: httpx.Client,
        tokens: Sequence[str] = ("",),
        trusting: Callable[[], httpx.Client] | None = None,
        *,
        cluster: str = "",
        deadline: Deadline | None = None,
    ) -> None:
        """Store the connection.

        :param tokens: secret IDs to try, in this order; sent in a header.
        :param trusting: makes a client with the host's own CA file, used if the agent's certificate is refused.
        :param cluster: name in the settings.
        :param deadline: end of the time in which requests wait for a leader; without it, they fail at once.
        """
        self.host = host
        self._client = client
        self._tokens = tuple(tokens)
        self._trusting = trusting
        self._cluster = cluster
        self._deadline = deadline or Run().deadline(0)

    def with_token(self, token: str) -> ConsulApi:
        """Return a client for the same agent that uses only this token."""
        return ConsulApi(
            self.host, self._client, (token,), self._trusting, cluster=self._cluster, deadline=self._deadline
        )

    def get(self, path: str, **params: str) -> Any:
        """Return the decoded answer, or None for status 404.

        :param path: below `/v1/`.
        :param params: query; a parameter without a value is given as "".
        :raises ConsulSilent: no answer, or no leader in time.
        :raises ConsulRefused: any other status but 200.
        """
        return self._call("GET", path, params, None)

    def put(self, path: str, body: Any = None, **params: str) -> Any:
        """Send a PUT request; see :meth:`get`. A `body` of bytes is sent unchanged, any other as JSON."""
        return self._call("PUT", path, params, body)

    def download(self, path: str, *, seconds: float) -> bytes:
        """Return the body of the answer as bytes.

        :param seconds: time limit for the whole download.
        """
        return self._send("GET", path, {}, {}, timeout=seconds).content

    def upload(self, path: str, body: bytes, *, seconds: float) -> None:
        """Send `body` unchanged.

        :param seconds: time limit for the whole upload.
        """
        self._send("PUT", path, {}, {"content": body}, timeout=seconds)

    def post(self, path: str, body: Any = None) -> Any:
        return self._call("POST", path, {}, body)

    def delete(self, path: str, body: Any = None, **params: str) -> Any:
        return self._call("DELETE", path, params, body)

    def autopilot(self) -> dict[str, Any]:
        """Return autopilot's health report. Consul sends it with status 429 if a server is unhealthy."""
        answer: dict[str, Any] = self._call("GET", "operator/autopilot/health", {}, None, ok=(200, 429))
        return answer

    def leader(self) -> str:
        """Return the address of the Raft leader, or an empty string. Needs no token."""
        return str(self.get("status/leader") or "")

    def _call(
        self, method: str, path: str, params: Mapping[str, str], body: Any, *, ok: Collection[int] = (200,)
    ) -> Any:
        content = {} if body is None else {"content": body} if isinstance(body, bytes) else {"json": body}
        response = self._send(method, path, params, content, ok=(*ok, 404))
        return None if response.status_code == 404 else _decoded(response)

    def _send(
        self,
        method: str,
        path: str,
        params: Mapping[str, str],
        content: Mapping[str, Any],
        *,
        ok: Collection[int] = (200,),
        timeout: float = _SECONDS,
    ) -> httpx.Response:
        shown = f"{method} /v1/{path}"
        limit = httpx.Timeout(timeout, connect=_CONNECT_SECONDS)

        def once() -> httpx.Response | Pending:
            response = self._answer(method, f"/v1/{path}", params=dict(params), timeout=limit, **content)
            if response.status_code not in ok and awaits_leader(method, response.status_code, response.text):
                return Pending(_seen(response))
            return response

        def fail(late: str, seen: str) -> ConsulSilent:
            return ConsulSilent(
                "Consul has no leader that answers", tried=[shown], seen=seen, next_step=quorum_lost(self._cluster)
            )

        try:
            response = wait_until(
                "Consul has a leader that answers", once, deadline=self._deadline, fail=fail, host=self.host
            )
        except httpx.TransportError as error:
            raise ConsulSilent(
                "Consul's API does not answer",
                host=self.host,
                tried=[shown],
                seen=_why(error),
                next_step=f"run `pulumi up --refresh`, which starts Consul on {self.host}",
            ) from None
        if response.status_code in ok:
            return response
        if response.status_code >= 500:
            raise ConsulSilent(
                "Consul lost its leader during a change",
                host=self.host,
                tried=[shown],
                seen=_seen(response),
                next_step="run the same command again, which looks for the change first",
            )
        raise ConsulRefused(
            "Consul refused a request",
            status=response.status_code,
            host=self.host,
            tried=[shown],
            seen=_seen(response),
        )

    def _answer(self, method: str, url: str, **kw: Any) -> httpx.Response:
        refused: httpx.Response | None = None
        for token in self._tokens:
            response = self._ask(method, url, token, **kw)
            if response.status_code != httpx.codes.FORBIDDEN or UNKNOWN_TOKEN not in response.text:
                return response
            refused = refused or response
        assert refused is not None
        return refused

    def _ask(self, method: str, url: str, token: str, **kw: Any) -> httpx.Response:
        headers = {"X-Consul-Token": token} if token else {}
        try:
            return self._client.request(method, url, headers=headers, **kw)
        except httpx.ConnectError as error:
            if self._trusting is None or "CERTIFICATE_VERIFY_FAILED" not in str(error):
                raise
            self._client, self._trusting = self._trusting(), None
            return self._client.request(method, url, headers=headers, **kw)


def _seen(response: httpx.Response) -> str:
    return f"{response.status_code}: {response.text.strip()[:300]}"


def _why(error: httpx.TransportError) -> str:
    # The SSH tunnel accepts a connection even if no process listens on the remote port.
    if "UNEXPECTED_EOF" in str(error) or "Broken pipe" in str(error):
        return f"port {paths.HTTPS_PORT} is not open yet"
    return str(error) or type(error).__name__


def _decoded(response: httpx.Response) -> Any:
    if not response.content.strip():
        return None
    if response.headers.get("content-type", "").startswith("application/json"):
        return response.json()
    return response.text


@contextmanager
def open_api(
    ssh: Ssh, keys: AgentKeys, *, anonymous: bool = False, deadline: Deadline | None = None
) -> Iterator[ConsulApi]:
    """Connect to the agent on a host.

    :param keys: decides which CAs and tokens are accepted.
    :param anonymous: send no token.
    :param deadline: end of the time in which requests wait for a leader; without it, they fail at once.
    """
    with ExitStack() as stack:

        def client(authorities: str) -> httpx.Client:
            return stack.enter_context(ssh.borrow((paths.HTTPS_PORT, authorities), partial(_connect, ssh, authorities)))

        def trusting() -> httpx.Client:
            return client(
                keys.still_trusted((ssh.read(f"{paths.TLS_FOLDER}/ca.pem") or b"").decode("ascii", "replace"))
            )

        tokens = ("",) if anonymous else keys.tokens
        yield ConsulApi(
            ssh.access.host, client(keys.authority), tokens, trusting, cluster=keys.cluster, deadline=deadline
        )


@contextmanager
def _connect(ssh: Ssh, authorities: str) -> Iterator[TunnelClient]:
    tls = ssl.create_default_context(cadata=authorities)
    with (
        ssh.tunnel_port(paths.HTTPS_PORT) as socket,
        TunnelClient(ssh, socket, base_url=f"https://localhost:{paths.HTTPS_PORT}", tls=tls) as client,
    ):
        yield client
