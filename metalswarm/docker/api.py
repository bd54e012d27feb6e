"""Client for the Docker Engine API, through an SSH tunnel to the engine's socket."""

import base64
import contextlib
import json
import ssl
from collections.abc import Iterable, Iterator, Mapping, Sequence
from types import TracebackType
from typing import Any

import httpx

from metalswarm.advice import restart_docker
from metalswarm.docker.data import data_folder, data_folder_at
from metalswarm.docker.image import image_ids
from metalswarm.docker.spec import UNIT
from metalswarm.errors import ClusterError, HostError
from metalswarm.host.data import DataFolder
from metalswarm.host.failure import Failure, find_failure
from metalswarm.host.service import observe_unit
from metalswarm.model.entries import part
from metalswarm.model.node import Node
from metalswarm.model.service import Service
from metalswarm.model.snapshot import Snapshot
from metalswarm.model.task import Task
from metalswarm.settings.sections.docker import DATA_ROOT
from metalswarm.ssh.session import Ssh
from metalswarm.ssh.tunnel_client import TunnelClient
from metalswarm.wait import Deadline

NOT_INSTALLED = "Docker is not installed yet"
_SOCKET = "/var/run/docker.sock"
# An explicit -H, because root's Docker context or DOCKER_HOST may name another engine.
_DIAL = ("docker", "-H", f"unix://{_SOCKET}", "system", "dial-stdio")


class EngineSilent(ClusterError):
    """The engine's socket gave no answer in time."""


class EngineRefused(ClusterError):
    """Error response of the engine.

    :ivar status: HTTP status.
    """

    def __init__(self, what: str, *, status: int, host: str, tried: str, seen: str) -> None:
        self.status = status
        super().__init__(what, host=host, tried=[tried], seen=seen)

    @property
    def is_outdated(self) -> bool:
        """True if another client has changed the object since this one read it."""
        return "out of sequence" in (self.seen or "")


class EngineUnready(EngineRefused):
    """Temporary error of the engine (5xx), for example without a swarm leader."""

    @property
    def is_no_manager(self) -> bool:
        """True if the engine is a worker or in no swarm, and not only a manager that is starting."""
        return "not a swarm manager" in (self.seen or "") and "being prepared" not in (self.seen or "")


PASSING_ERRORS = (EngineSilent, EngineUnready)
"""Errors that a wait outlasts: an engine restarts, or the swarm elects a leader."""


class DockerApi:
    """Calls to one engine. Use it as a context manager, and in one thread at a time.

    Request bodies go through the tunnel, so no token or key appears in a process list. Paths have no API version, so
    each engine uses its own.

    :param timeout: seconds for one call.
    Source: Docker Engine API reference.
    """

    def __init__(self, ssh: Ssh, *, timeout: float = 30) -> None:
        self.host = ssh.access.host
        self._ssh = ssh
        self._timeout = timeout
        self._stack = contextlib.ExitStack()
        self._client: TunnelClient | None = None

    def __enter__(self) -> DockerApi:
        self._client = self._stack.enter_context(self._ssh.borrow(_SOCKET, self._connect))
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self._client = None
        self._stack.__exit__(kind, error, trace)

    def version(self) -> str:
        """Return the engine's version."""
        return str(self._object("/version")["Version"])

    def info(self) -> Mapping[str, Any]:
        """Return the engine's system information. `Swarm` has its swarm membership."""
        return self._object("/info")

    def swarm(self) -> Mapping[str, Any]:
        """Return the swarm's ID, spec and join tokens (secret).

        :raises EngineUnready: the engine is not a manager.
        """
        return self._object("/swarm")

    def swarm_labels(self) -> Mapping[str, str]:
        return part(self.swarm(), "Spec", "Labels")

    def swarm_update(self, version: int, spec: Mapping[str, Any], *, rotate_tokens: bool = False) -> None:
        """Replace the swarm's spec if its version still matches.

        :param rotate_tokens: also replace the join tokens of workers and managers.
        """
        rotate = str(rotate_tokens).lower()
        params = {"version": str(version), "rotateWorkerToken": rotate, "rotateManagerToken": rotate}
        self._call("POST", "/swarm/update", params=params, body=spec)

    def swarm_init(self, body: Mapping[str, Any]) -> str:
        """Initialize a swarm. Return the ID of its first node."""
        return str(self._call("POST", "/swarm/init", body=body))

    def swarm_force_new(self, body: Mapping[str, Any]) -> str:
        """Make this engine the only manager of its old swarm. Use it only after the quorum is lost for good."""
        whole = {**body, "ForceNewCluster": True}
        return str(self._call("POST", "/swarm/init", body=whole, timeout=max(self._timeout, 120)))

    def swarm_join(self, body: Mapping[str, Any]) -> None:
        """Request to join a swarm. The engine keeps trying after this call; check :meth:`info`."""
        self._call("POST", "/swarm/join", body=body, timeout=max(self._timeout, 60))

    def unlock_key(self) -> str:
        """Return the key that the swarm's managers need after a restart; empty without autolock."""
        return str(self._object("/swarm/unlockkey").get("UnlockKey") or "")

    def swarm_unlock(self, key: str) -> None:
        """Give a locked manager its key."""
        self._call("POST", "/swarm/unlock", body={"UnlockKey": key})

    def swarm_leave(self, *, force: bool) -> None:
        """Leave the swarm. Only a worker may leave without `force`."""
        self._call("POST", "/swarm/leave", params={"force": str(force).lower()}, timeout=max(self._timeout, 60))

    def snapshot(self, services: Sequence[Service] | None = None) -> Snapshot:
        """Return these services, by default all, with their tasks and all nodes, but without bindings."""
        if services is None:
            return Snapshot(self.services(), self.all_tasks(), self.nodes())
        return Snapshot(services, self.service_tasks(service.id for service in services), self.nodes())

    def nodes(self) -> list[Node]:
        """Return all nodes that the managers list, including dead ones."""
        return [*map(Node.of, self._list("/nodes"))]

    def node(self, node: str) -> Node | None:
        """Return one node by ID, or None if the managers do not list it."""
        entry = self._find(f"/nodes/{node}") if node else None
        return Node.of(entry) if entry else None

    def node_update(self, node: Node, spec: Mapping[str, Any]) -> None:
        """Replace a node's spec if its version still matches."""
        self._call("POST", f"/nodes/{node.id}/update", params={"version": str(node.version)}, body=spec)

    def node_remove(self, node: str, *, force: bool) -> bool:
        """Remove a node from the managers' list. Return False if it was not listed."""
        return self._remove(f"/nodes/{node}", params={"force": str(force).lower()})

    def tasks(self, node: str) -> list[Task]:
        """Return the tasks assigned to a node, including finished ones."""
        return self._tasks({"node": [node]})

    def all_tasks(self) -> list[Task]:
        """Return the tasks of all services, also of removed ones whose tasks are still stopping."""
        return [*map(Task.of, self._list("/tasks"))]

    def service_tasks(self, services: Iterable[str]) -> list[Task]:
        """Return all tasks of the services with these IDs, including finished ones."""
        return self._tasks({"service": ids}) if (ids := sorted(services)) else []

    def running_tasks(self, service: str) -> list[Task]:
        """Return the service's tasks whose desired state is `running`."""
        return self._tasks({"service": [service], "desired-state": ["running"]})

    def services(self) -> list[Service]:
        """Return all services of the swarm. Only managers answer."""
        return [*map(Service.of, self._list("/services"))]

    def service(self, service: str) -> Service | None:
        """Return one service by ID or name, or None if it does not exist."""
        entry = self._find(f"/services/{service}")
        return Service.of(entry) if entry else None

    def service_create(self, spec: Mapping[str, Any], login: tuple[str, str] | None) -> None:
        """Create a service, with the user and password for the registry of its image."""
        self._send("POST", "/services/create", json=spec, headers=_login_header(login))

    def service_update(self, service: Service, *, rollback: bool = False) -> None:
        """Write a service's spec if its version still matches.

        :param rollback: Swarm ignores the spec, and returns to the previous one.
        """
        params = {"version": str(service.version)} | ({"rollback": "previous"} if rollback else {})
        self._call("POST", f"/services/{service.id}/update", params=params, body=service.spec)

    def service_remove(self, service: str) -> None:
        """Remove a service. Succeeds if it does not exist. Its tasks stop afterwards."""
        self._remove(f"/services/{service}")

    def secrets(self) -> list[Mapping[str, Any]]:
        """Return the swarm's secrets without their values."""
        return self._list("/secrets")

    def configs(self) -> list[Mapping[str, Any]]:
        return self._list("/configs")

    def networks(self) -> list[Mapping[str, Any]]:
        """Return the networks of the swarm and those of this engine."""
        return self._list("/networks")

    def network_create(self, body: Mapping[str, Any]) -> None:
        self._call("POST", "/networks/create", body=body)

    def remove(self, kind: str, id_: str) -> None:
        """Remove a network, secret or config. Succeeds if the object does not exist.

        :param kind: `networks`, `secrets` or `configs`.
        :raises EngineRefused: a service or task still uses the object.
        """
        self._remove(f"/{kind}/{id_}")

    def containers(self) -> list[Mapping[str, Any]]:
        """Return the running containers of this engine, including those of services."""
        return self._list("/containers/json")

    def image_ids(self, name: str) -> frozenset[str]:
        """Return the IDs of an image, see :func:`image_ids`. Empty if the engine does not have it."""
        image = self._find(f"/images/{name}/json")
        return image_ids(image) if image is not None else frozenset()

    def image_volumes(self, name: str) -> list[str] | None:
        """Return the paths for which an image declares volumes; None if the engine does not have it."""
        image = self._find(f"/images/{name}/json")
        return None if image is None else sorted((image.get("Config") or {}).get("Volumes") or ())

    def image_architecture(self, name: str) -> str:
        """Return Docker's name of an image's architecture; empty if the engine does not report one."""
        return str(self._object(f"/images/{name}/json").get("Architecture") or "")

    def unnamed_images(self) -> list[str]:
        """Return the IDs of the images without a name."""
        return [image["Id"] for image in self._list("/images/json", params={"filters": '{"dangling":["true"]}'})]

    def load_images(self, archive: Iterator[bytes], *, pause: float) -> None:
        """Load the images of an archive of `docker save`.

        :param archive: its parts.
        :param pause: longest time in seconds in which the engine accepts no part or does not answer.
        """
        # The engine reports errors in the body, one JSON object a line, after it has sent status 200.
        answer = self._send("POST", "/images/load", params={"quiet": "1"}, content=archive, timeout=pause)
        errors = [line["error"] for line in map(json.loads, answer.text.splitlines()) if "error" in line]
        if errors:
            raise EngineRefused(
                "the Docker Engine refused an image",
                status=answer.status_code,
                host=self.host,
                tried="POST /images/load",
                seen=str(errors[0])[:500],
            )

    @contextlib.contextmanager
    def saved_image(self, name: str, *, pause: float) -> Iterator[Iterator[bytes]]:
        """Open the parts of an archive of `docker save`.

        :param pause: longest time in seconds in which the engine sends nothing.
        """
        if self._client is None:
            raise RuntimeError("DockerApi is used outside its with block")
        try:
            with self._client.stream("GET", "/images/get", params={"names": name}, timeout=pause) as answer:
                yield answer.raise_for_status().iter_bytes()
        except httpx.HTTPError as error:
            seen = f"{type(error).__name__}: {error}"
            raise EngineSilent(f"the Docker Engine did not send the image {name}", host=self.host, seen=seen) from error

    def pull_image(self, name: str, login: tuple[str, str] | None, *, deadline: Deadline) -> None:
        """Pull an image.

        :param name: with a tag or a digest. Without one, the engine pulls all tags.
        :param login: user and password for the registry.
        :raises EngineRefused: the pull failed or took too long; has the registry's answer.
        """
        if self._client is None:
            raise RuntimeError("DockerApi is used outside its with block")
        headers = _login_header(login)
        status, late = 504, f"timeout after {deadline}"
        try:
            with self._client.stream(
                "POST", "/images/create", params={"fromImage": name}, headers=headers, timeout=deadline.remaining
            ) as answer:
                status, seen = answer.status_code, ""
                # An error during the download comes after status 200.
                for line in map(json.loads, filter(None, answer.iter_lines())):
                    deadline.run.pause(0, host=self.host)
                    if seen := line.get("errorDetail", line).get("message") or (late if deadline.passed else ""):
                        break
        except httpx.ReadTimeout:
            seen = late
        except (httpx.HTTPError, ValueError) as error:
            seen = f"{type(error).__name__}: {error}"
            raise EngineSilent(f"the Docker Engine did not pull the image {name}", host=self.host, seen=seen) from error
        if seen:
            what = f"the Docker Engine could not pull the image {name}"
            raise EngineRefused(what, status=status, host=self.host, tried="POST /images/create", seen=seen[:500])

    def image_tag(self, image: str, repository: str, tag: str) -> None:
        self._call("POST", f"/images/{image}/tag", params={"repo": repository, "tag": tag})

    def image_remove(self, name: str) -> bool:
        """Remove an image by its name. Return False if the engine does not have it."""
        return self._remove(f"/images/{name}")

    @contextlib.contextmanager
    def _connect(self) -> Iterator[TunnelClient]:
        # The socket has no TLS. By default, httpx would read all public CA certificates for each client.
        unused = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        with (
            self._ssh.tunnel_socket(_SOCKET, _DIAL) as path,
            TunnelClient(self._ssh, path, base_url="http://docker", tls=unused) as client,
        ):
            yield client

    def _object(self, path: str) -> Mapping[str, Any]:
        body = self._call("GET", path)
        if not isinstance(body, dict):
            raise EngineSilent(
                f"unexpected answer to GET {path}: not a JSON object", host=self.host, seen=str(body)[:200]
            )
        return body

    def _find(self, path: str) -> Mapping[str, Any] | None:
        """Return an object, or None if the engine does not have it."""
        try:
            return self._object(path)
        except EngineRefused as error:
            if error.status == 404:
                return None
            raise

    def _remove(self, path: str, params: Mapping[str, str] | None = None) -> bool:
        """Remove an object. Return False if the engine does not have it."""
        try:
            self._call("DELETE", path, params=params)
        except EngineRefused as error:
            if error.status == 404:
                return False
            raise
        return True

    def _tasks(self, filters: Mapping[str, Sequence[str]]) -> list[Task]:
        return [*map(Task.of, self._list("/tasks", params={"filters": json.dumps(filters)}))]

    def _list(self, path: str, params: Mapping[str, str] | None = None) -> list[Mapping[str, Any]]:
        found = self._call("GET", path, params=params)
        return list(found or [])

    def _call(
        self,
        method: str,
        path: str,
        *,
        params: Mapping[str, str] | None = None,
        body: Mapping[str, Any] | None = None,
        timeout: float | None = None,
    ) -> Any:
        answer = self._send(method, path, params=params, json=body, timeout=timeout or self._timeout)
        return answer.json() if answer.content else None

    def _send(self, method: str, path: str, **request: Any) -> httpx.Response:
        answer = self.request(method, path, **request)
        if answer.is_error:
            refusal = EngineUnready if answer.is_server_error else EngineRefused
            raise refusal(
                "the Docker Engine refused a request",
                status=answer.status_code,
                host=self.host,
                tried=f"{method} {path}",
                seen=f"{answer.status_code}: {_message(answer)}",
            )
        return answer

    def request(self, method: str, path: str, **request: Any) -> httpx.Response:
        """Send a request and return the response, also that of a refusal.

        :raises EngineSilent: no response.
        """
        if self._client is None:
            raise RuntimeError("DockerApi is used outside its with block")
        try:
            return self._client.request(method, path, **{"timeout": self._timeout, **request})
        except httpx.HTTPError as error:
            failure, state = self._failure(), self._state()
            raise EngineSilent(
                "the Docker Engine does not answer over its socket",
                host=self.host,
                tried=[f"{method} {path}"],
                seen=str(failure or state or _cause(self._client)) or f"{type(error).__name__}: {error}",
                next_step=(failure and failure.cure)
                or ("run `pulumi up --refresh`, which starts it" if failure or state else restart_docker(self.host)),
            ) from error

    def _failure(self) -> Failure | None:
        """Return the failure of the engine's service. None also if the host does not answer."""
        with contextlib.suppress(HostError):
            return find_failure(self._ssh, UNIT, data_folder(self._ssh, DATA_ROOT).path)
        return None

    def _state(self) -> str:
        """Return the state of a service that does not run; empty if it runs or the host does not answer."""
        with contextlib.suppress(HostError):
            unit = observe_unit(self._ssh, UNIT)
            return "" if unit.up or unit.load == "not-found" else f"{UNIT}: {unit}"
        return ""


def _login_header(login: tuple[str, str] | None) -> dict[str, str]:
    auth = json.dumps({"username": login[0], "password": login[1]} if login else {})
    return {"X-Registry-Auth": base64.urlsafe_b64encode(auth.encode()).decode()}


def _message(answer: httpx.Response) -> str:
    try:
        found = answer.json()
    except ValueError:
        return answer.text.strip()[:500]
    return str(found.get("message", found) if isinstance(found, dict) else found)[:500]


def _cause(client: TunnelClient) -> str:
    """Return the reason why the connection failed, if known."""
    failure = client.failure or ""
    return NOT_INSTALLED if "status 127" in failure else failure


def read_data_folder(api: DockerApi) -> DataFolder:
    """Return the folder with all data of a running engine.

    :raises EngineSilent: the engine does not answer.
    """
    return data_folder_at(str(api.info()["DockerRootDir"]))
