"""Registration of resources, except of those that depend on a failed one."""

from __future__ import annotations

from typing import Any

from pulumi.runtime.proto import resource_pb2
from pulumi.runtime.settings import get_monitor

__all__ = ["Skipped", "skip_dependents"]


class Skipped(Exception):
    """A resource was not registered, because one that it depends on has failed.

    :ivar failed: the URNs of all resources that have failed so far; it grows.
    """

    def __init__(self, name: str, failed: set[str]) -> None:
        super().__init__(f"{name} depends on a failed resource")
        self.failed = failed


def skip_dependents() -> None:
    """Register no resource from now on that depends on a failed one.

    The engine skips such a resource too. But if it would replace the resource, it first deletes what depends on it.
    """
    monitor: Any = get_monitor()
    register = monitor.RegisterResource
    failed: set[str] = set()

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

    monitor.RegisterResource = register_unless_skipped
