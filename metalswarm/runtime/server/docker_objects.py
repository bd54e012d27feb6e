"""Requests for the `pulumi_docker` resources in a state of format 1. Only their records leave the state.

:mod:`metalswarm.stored.migrations.registered_services` gives the reason.
"""

from collections.abc import Callable, Mapping
from typing import Any

from google.protobuf.empty_pb2 import Empty
from pulumi.runtime.proto import provider_pb2

from metalswarm.stored.migrations.registered_services import is_docker_object

Handler = Callable[[Any, Any], Any]

_ANSWERS: Mapping[str, Callable[[], Any]] = {
    "Delete": Empty,
    "Read": provider_pb2.ReadResponse,  # without an id: the resource is gone
}


def answer_docker_objects(method: str, handle: Handler) -> Handler:
    """Return a handler that reports these resources as gone, and passes on every other request.

    :param method: path of the gRPC method.
    """
    answer = _ANSWERS.get(method.rpartition("/")[2])
    if answer is None:
        return handle
    return lambda request, context: answer() if is_docker_object(request.urn) else handle(request, context)
