"""Requests for Docker objects that release 4067d1b registered as resources of `pulumi_docker`.

The stacks of the cluster still use the objects, so only their record leaves the state. `docker_objects.py` makes
this server the plugin of those resources.
"""

from collections.abc import Callable, Mapping
from typing import Any

from google.protobuf.empty_pb2 import Empty
from pulumi.runtime.proto import provider_pb2

Handler = Callable[[Any, Any], Any]

_TYPE = "::metalswarm:index:Workloads$docker:"
_ANSWERS: Mapping[str, Callable[[], Any]] = {
    "Delete": Empty,
    "Read": provider_pb2.ReadResponse,  # without an id: the resource is gone
}


def answer_released(method: str, handle: Handler) -> Handler:
    """Return a handler that reports these resources as gone, and passes on every other request.

    :param method: path of the gRPC method.
    """
    answer = _ANSWERS.get(method.rpartition("/")[2])
    if answer is None:
        return handle
    return lambda request, context: answer() if _TYPE in request.urn else handle(request, context)
