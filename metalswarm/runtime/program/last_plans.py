"""The last deployment of Docker stacks, as the provider finds it in the state.

The program cannot read the state by itself: with the Automation API, it is no child of the Pulumi CLI.
"""

from __future__ import annotations

import json
from typing import Any

from pulumi.runtime.proto.resource_pb2 import ResourceInvokeRequest
from pulumi.runtime.proto.resource_pb2_grpc import ResourceMonitorStub
from pulumi.runtime.settings import get_monitor

from metalswarm.compose.last_plans import LastPlans
from metalswarm.errors import SettingsError
from metalswarm.runtime.server import LAST_PLANS


def last_plans_of(owner: str, cluster: str) -> LastPlans:
    """Return a function that asks the provider. Unlike the SDK's `invoke`, it works in any thread."""
    monitor = get_monitor()
    if not isinstance(monitor, ResourceMonitorStub):
        return dict  # a program under mocks has no state

    def ask() -> dict[str, Any]:
        request = ResourceInvokeRequest(tok=LAST_PLANS)
        request.args.update({"owner": owner, "cluster": cluster})
        answer = getattr(monitor.Invoke(request), "return")
        if "error" in answer:
            raise SettingsError([answer["error"]])
        return dict(json.loads(answer["plans"]))

    return ask
