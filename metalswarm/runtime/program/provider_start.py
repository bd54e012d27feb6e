"""Early start of the provider process, which imports its modules while the program does the same."""

import os
import tempfile
from pathlib import Path
from typing import Any

from pulumi.runtime import is_dry_run
from pulumi.runtime.proto.resource_pb2 import ResourceInvokeRequest
from pulumi.runtime.proto.resource_pb2_grpc import ResourceMonitorStub
from pulumi.runtime.settings import get_monitor, get_project, get_stack

from metalswarm.runtime.command.selected import RUN
from metalswarm.runtime.server import LOAD

# By monitor, because the Automation API runs several programs in one process.
_locks: dict[ResourceMonitorStub, Path] = {}
# gRPC cancels a request that nobody refers to.
_requests: list[Any] = []


def start_provider() -> None:
    """Call the provider once, so that the engine starts it. Do nothing in a process that is no program of Pulumi."""
    program_lock()


def program_lock() -> Path:
    """Return the file that this program locks while it waits for its resources. The first call tells the provider."""
    monitor = get_monitor()
    fresh = Path(tempfile.gettempdir(), f"metalswarm-program-{os.urandom(16).hex()}.lock")
    if not isinstance(monitor, ResourceMonitorStub):
        return fresh
    if monitor not in _locks:
        _locks[monitor], RUN.stack = fresh, get_stack()
        request = ResourceInvokeRequest(tok=LOAD)
        request.args.update({"owner": f"{get_project()}/{get_stack()}", "preview": is_dry_run(), "lock": str(fresh)})
        _requests.append(monitor.Invoke.future(request))
    return _locks[monitor]
