"""Registration of resources, except of those that depend on a failed one."""

import threading
import time
from typing import Any

from pulumi.runtime.proto import resource_pb2
from pulumi.runtime.settings import SETTINGS, get_monitor

from metalswarm.cluster.rollout_state.registrations import Registrations
from metalswarm.stored.resource import OURS

# Far longer than the engine needs from a registration to its operation.
_SILENT_SECONDS = 30.0


class Skipped(Exception):
    """A resource was not registered, because one that it depends on has failed.

    :ivar failed: the URNs of all resources that have failed so far; it grows.
    """

    def __init__(self, name: str, failed: set[str]) -> None:
        super().__init__(f"{name} depends on a failed resource")
        self.failed = failed


class _Watch:
    """The progress of the registrations, which run in threads."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._open: dict[int, Any] = {}
        self._last_event = time.monotonic()
        self._finished: list[str] = []
        self._skipped: dict[str, str] = {}

    def begin(self, request: Any) -> None:
        with self._lock:
            self._open[id(request)] = request
            self._last_event = time.monotonic()

    def end(self, request: Any, *, exists: bool) -> None:
        with self._lock:
            del self._open[id(request)]
            self._last_event = time.monotonic()
            kind = _kind_on_host(request)
            if kind and kind != "Hook" and not exists:
                self._skipped.setdefault(_host_of(request), kind)
            elif kind == "SwarmNode":
                self._finished.append(_host_of(request))

    def read(self) -> Registrations:
        with self._lock:
            # With more registrations than parallel operations, some of them wait in the engine's queue.
            is_queued = bool(SETTINGS.parallel) and len(self._open) > SETTINGS.parallel
            is_silent = time.monotonic() - self._last_event > _SILENT_SECONDS and not is_queued
            waiting = self._open.values() if is_silent else ()
            unanswered = {_host_of(request): kind for request in waiting if (kind := _kind_on_host(request))}
            return Registrations([*self._finished], dict(self._skipped), unanswered)


# By monitor, because the Automation API runs several programs in one process.
_watches: dict[int, _Watch] = {}


def _kind_on_host(request: Any) -> str:
    """Return the type of a host's resource, like `SwarmNode`. Empty for any other resource."""
    return request.type.removeprefix(OURS) if request.type.startswith(OURS) and "host" in request.object else ""


def _host_of(request: Any) -> str:
    return str(request.object["host"])


def read_registrations() -> Registrations:
    """Return how far the engine has got with the hosts, since :func:`skip_dependents` was called."""
    watch = _watches.get(id(get_monitor()))
    return watch.read() if watch else Registrations()


def skip_dependents() -> None:
    """Register no resource from now on that depends on a failed one.

    The engine skips such a resource too. But if it would replace the resource, it first deletes what depends on it.
    """
    monitor: Any = get_monitor()
    register = monitor.RegisterResource
    failed: set[str] = set()
    watch = _watches[id(monitor)] = _Watch()

    def register_watched(request: Any) -> Any:
        watch.begin(request)
        answer = None
        try:
            answer = register_unless_skipped(request)
            return answer
        finally:
            watch.end(request, exists=bool(answer and answer.id))

    def register_unless_skipped(request: Any) -> Any:
        needed = {request.parent, request.provider.rpartition("::")[0], *request.dependencies}
        if needed & failed:
            raise Skipped(request.name, failed)
        answer = register(request)
        if answer.result == resource_pb2.Result.SUCCESS:
            return answer
        failed.add(answer.urn)
        # Versions of the SDK treat a failure differently, but all know a resource without outputs.
        return resource_pb2.RegisterResourceResponse(urn=answer.urn, unknown=True)

    monitor.RegisterResource = register_watched
