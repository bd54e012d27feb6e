"""Early start of the provider process, which imports its modules while the program does the same."""

from __future__ import annotations

from typing import Any

from pulumi.runtime import is_dry_run
from pulumi.runtime.proto.resource_pb2 import ResourceInvokeRequest
from pulumi.runtime.proto.resource_pb2_grpc import ResourceMonitorStub
from pulumi.runtime.settings import get_monitor

from metalswarm.runtime.server import LOAD

__all__ = ["start_provider"]

# gRPC cancels a request that nobody refers to.
_requests: list[Any] = []


def start_provider() -> None:
    """Call the provider, so that the engine starts it. Do nothing in a process that is no program of Pulumi."""
    monitor = get_monitor()
    if isinstance(monitor, ResourceMonitorStub):
        request = ResourceInvokeRequest(tok=LOAD)
        request.args.update({"clients": not is_dry_run()})
        _requests.append(monitor.Invoke.future(request))
