"""Answers to Check and Diff, which the engine asks for each resource in each run, one after the other.

The SDK's answers are the same, but take three times as long: each of them begins an event loop, and converts the inputs
back that it has just read.
"""

from __future__ import annotations

import sys
from collections.abc import Callable, Mapping
from typing import Any, TypeVar

from google.protobuf.struct_pb2 import Struct, Value
from pulumi.dynamic import ResourceProvider
from pulumi.output import Unknown
from pulumi.runtime import rpc
from pulumi.runtime.proto import provider_pb2

__all__ = ["answer_compared", "keeps_inputs"]

Handler = Callable[[Any, Any], Any]

Check = TypeVar("Check")

_KEY = "__provider"
_KEEPING: set[object] = set()


def keeps_inputs(check: Check) -> Check:
    """Mark a method `check` that returns the inputs unchanged. Only its providers get the faster answers."""
    _KEEPING.add(check)
    return check


def answer_compared(method: str, handle: Handler, loaded: Mapping[str, Any] | None = None) -> Handler:
    """Return a handler that answers for resources of hosts and clusters, and passes on every other request.

    :param method: path of the gRPC method.
    :param loaded: providers by their text in the inputs. By default those that the SDK has loaded and configured. Its
        module is the main one of the server, and the first request for each provider is passed on to load it.
    """
    answer = _ANSWERS.get(method.rpartition("/")[2])
    if answer is None:
        return handle
    known = vars(sys.modules["__main__"]).get("_PROVIDER_CACHE", {}) if loaded is None else loaded

    def answer_or_pass(request: Any, context: Any) -> Any:
        provider = known.get(request.news.fields[_KEY].string_value) if _KEY in request.news.fields else None
        if provider is not None and getattr(type(provider), "check", None) in _KEEPING:
            return answer(provider, request)
        return handle(request, context)

    return answer_or_pass


def _check(provider: ResourceProvider, request: Any) -> provider_pb2.CheckResponse:
    news = _read(request.news)
    olds = news if request.olds == request.news else _read(request.olds)
    failures = provider.check(olds, news).failures
    return provider_pb2.CheckResponse(
        inputs=request.news,
        failures=[provider_pb2.CheckFailure(property=each.property, reason=each.reason) for each in failures],
    )


def _diff(provider: ResourceProvider, request: Any) -> provider_pb2.DiffResponse:
    found = provider.diff(request.id, _read(request.olds), _read(request.news))
    return provider_pb2.DiffResponse(
        changes=provider_pb2.DiffResponse.DIFF_SOME if found.changes else provider_pb2.DiffResponse.DIFF_NONE,
        replaces=found.replaces,
        deleteBeforeReplace=bool(found.delete_before_replace),
    )


_ANSWERS: Mapping[str, Callable[[ResourceProvider, Any], Any]] = {"Check": _check, "Diff": _diff}


def _read(properties: Struct) -> dict[str, Any]:
    """Return properties as Python values, without those that are null. The engine sends no secrets and files here."""
    return {name: value for name, given in properties.fields.items() if (value := _value(given)) is not None}


def _value(given: Value) -> Any:
    kind = given.WhichOneof("kind")
    if kind == "string_value":
        return given.string_value if given.string_value != rpc.UNKNOWN else Unknown()  # type: ignore[no-untyped-call]
    if kind == "struct_value":
        return _read(given.struct_value)
    if kind == "list_value":
        return [_value(each) for each in given.list_value.values]
    return None if kind == "null_value" else getattr(given, kind or "null_value")
