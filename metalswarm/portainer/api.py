"""Client of the server's HTTP API, through the SSH connection to its host."""

import ssl
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from typing import Any

import httpx

from metalswarm.advice import on_host
from metalswarm.errors import ClusterError
from metalswarm.logs.logged_http import LoggedClient
from metalswarm.portainer.console import WEB_PORT
from metalswarm.ssh.session import Ssh

# The server takes a first snapshot of an environment before it answers.
_SECONDS = 60.0
# Source: Portainer's http/handler/endpoints/endpoint_create.go: agentEnvironment.
_AGENT = "2"
_CONTAINER = "$(docker ps --all --latest --quiet --filter label=com.docker.swarm.service.name=portainer_portainer)"


class PortainerSilent(ClusterError):
    """A server that does not answer, for example because it still starts."""


class PortainerRefused(ClusterError):
    """A refused request.

    :ivar status: HTTP status.
    """

    def __init__(self, what: str, *, status: int, host: str, tried: str, seen: str) -> None:
        self.status = status
        log = on_host(host, f"docker logs --tail 50 {_CONTAINER}")
        super().__init__(what, host=host, tried=[tried], seen=seen, next_step=f"read Portainer's reason in {log}")


@dataclass(frozen=True)
class Environment:
    """An environment: a swarm or engine that the server manages."""

    name: str
    url: str
    id: int = field(default=0, compare=False)


@dataclass(frozen=True)
class Agent:
    """An agent, with the host name and the role that its node had when the agent started."""

    node: str
    role: str


class PortainerApi:
    """API client of one server.

    Source: the handlers in Portainer's folder api/http/handler. Those of licences are in no public source; their paths
    and fields are those of Portainer's own Terraform provider.

    :param host: name or address of the server's host, for errors.
    """

    def __init__(self, host: str, client: httpx.Client) -> None:
        self._host = host
        self._client = client

    def version(self) -> str:
        """Return the server's version. Needs no login."""
        return str(self._call("GET", "/api/system/status").json()["Version"])

    def login(self, password: str) -> bool:
        """Log in as the first administrator. Return False if the server has another password."""
        try:
            answer = self._call("POST", "/api/auth", json={"Username": "admin", "Password": password})
        except PortainerRefused as error:
            if error.status == httpx.codes.UNPROCESSABLE_ENTITY:
                return False
            raise
        # A request with the login's cookie would also need a CSRF token.
        self._client.cookies.clear()
        self._client.headers["Authorization"] = f"Bearer {answer.json()['jwt']}"
        return True

    def change_password(self, old: str, new: str) -> None:
        """Change the password of the first administrator."""
        self._call("PUT", "/api/users/1/passwd", json={"Password": old, "NewPassword": new})

    def licences(self) -> frozenset[str]:
        """Return the licence keys of the Business Edition."""
        return frozenset(str(one["licenseKey"]) for one in self._list("/api/licenses"))

    def add_licence(self, key: str) -> None:
        """Add a licence key. It replaces keys with which it cannot be combined."""
        self._call("POST", "/api/licenses/add", params={"force": "true"}, json={"key": key})

    def environments(self) -> tuple[Environment, ...]:
        found = self._list("/api/endpoints", params={"excludeSnapshots": "true"})
        return tuple(Environment(str(one["Name"]), str(one["URL"]), int(one["Id"])) for one in found)

    def agents(self, environment: Environment) -> tuple[Agent, ...]:
        """Return the agent that answers, and those that it has contact with."""
        entries = self._list(f"/api/endpoints/{environment.id}/docker/v2/agents")
        return tuple(Agent(str(entry["NodeName"]), str(entry["NodeRole"])) for entry in entries)

    def nodes(self, environment: Environment) -> Sequence[Mapping[str, Any]]:
        """Return the swarm's nodes, which only an agent on a manager can list."""
        return self._list(f"/api/endpoints/{environment.id}/docker/nodes")

    def add_environment(self, name: str, url: str) -> None:
        """Add a swarm with its agents. The server connects to them first."""
        # The agents make their own certificates, and know the server by its signature.
        fields = {
            "Name": name,
            "URL": url,
            "EndpointCreationType": _AGENT,
            "TLS": "true",
            "TLSSkipVerify": "true",
            "TLSSkipClientVerify": "true",
        }
        # With `files`, the form is sent as multipart/form-data.
        self._call("POST", "/api/endpoints", files={key: (None, value) for key, value in fields.items()})

    def _list(self, path: str, **request: Any) -> Sequence[Mapping[str, Any]]:
        # Programs in Go may write an empty list as null.
        return self._call("GET", path, **request).json() or ()

    def _call(self, method: str, path: str, **request: Any) -> httpx.Response:
        shown = f"{method} :{WEB_PORT}{path}"
        try:
            answer = self._client.request(method, path, **request)
        except httpx.TransportError as error:
            seen = str(error) or type(error).__name__
            raise PortainerSilent(
                "Portainer does not answer",
                host=self._host,
                tried=[shown],
                seen=seen,
                next_step=f"run {on_host(self._host, f'docker restart {_CONTAINER}')}",
            ) from None
        if answer.is_success:
            return answer
        raise PortainerRefused(
            "Portainer refused a request",
            status=answer.status_code,
            host=self._host,
            tried=shown,
            seen=f"{answer.status_code}: {_message(answer)}",
        )


@contextmanager
def open_api(ssh: Ssh, *, timeout: float = _SECONDS) -> Iterator[PortainerApi]:
    """Connect to the server on a host."""
    # The server signs its certificate itself. The SSH connection proves the host.
    tls = ssl.create_default_context()
    tls.check_hostname, tls.verify_mode = False, ssl.CERT_NONE
    with (
        ssh.tunnel_port(WEB_PORT) as socket,
        LoggedClient(
            ssh.access.host,
            transport=httpx.HTTPTransport(uds=str(socket), verify=tls),
            base_url=f"https://localhost:{WEB_PORT}",
            timeout=timeout,
            trust_env=False,
        ) as client,
    ):
        yield PortainerApi(ssh.access.host, client)


def _message(answer: httpx.Response) -> str:
    """Return the error as Portainer writes it: a map with `message` and `details`."""
    try:
        said = answer.json()
    except ValueError:
        said = None
    if not isinstance(said, Mapping):
        return answer.text.strip()[:200]
    parts = dict.fromkeys(str(said[key]) for key in ("message", "details") if said.get(key))
    return ": ".join(parts)[:500]
