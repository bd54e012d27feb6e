"""Removal of work in the Pulumi SDK that takes most of the program's time with hundreds of resources."""

from __future__ import annotations

import gc
import sys
from collections.abc import Awaitable, Callable, Mapping
from functools import cache
from inspect import get_annotations, isfunction, signature
from typing import Any

import pulumi
from google.protobuf.struct_pb2 import Struct
from pulumi.dynamic import dynamic
from pulumi.runtime import resource as registration
from pulumi.runtime import rpc
from pulumi.runtime.proto import source_pb2

__all__ = ["VARIABLE", "trim"]

VARIABLE = "METALSWARM_SDK_TRACE"

_PLAIN = (str, int, float, bool)
# Objects. A program for 500 hosts makes 270,000.
_COLLECT_AFTER = 1_000_000
_PARAMETERS = {
    "debug": "msg resource stream_id ephemeral",
    "_get_stack_trace": "",
    "create_urn": "name type_ parent project stack",
    "resource_types": "resource_cls",
    "transfer_properties": "res props custom",
    "resolve_outputs": "res serialized_props outputs deps resolvers custom transform_using_type_metadata keep_unknowns "
    "resolve_missing_as_unknown",
    "serialize_property": "value deps property_key resource_obj input_transformer typ keep_output_values "
    "exclude_resource_refs_from_deps return_protobuf_value",
    "serialize_provider": "provider",
}


def trim(environment: Mapping[str, str]) -> None:
    """Switch off what the program does not need of each resource.

    - Debug lines: the SDK logs five a resource, each with a call to the engine, which shows them only with `--debug`.
    - Source positions: the SDK reads the call stack and source files, and the engine writes the positions to the state.
    - Outputs that no class declares: the SDK makes five futures for each input, to be read as an output.
    - The URN that the SDK computes for a test without an engine, and the types of a class, for each of its resources.
    - The reference to a provider's class, which the SDK pickles for each resource.
    - Checks whether a text or a number is a resource, an output, a file and so on.
    - Garbage collections: everything that the program makes is needed until its end.

    Most of these functions are private. If a version of the SDK lacks one, or has changed its parameters, that
    function stays as it is, and the program only takes longer.

    :param environment: set `METALSWARM_SDK_TRACE=true` to keep everything.
    """
    if environment.get(VARIABLE, "").lower() not in ("1", "true"):
        _replace(pulumi.log, "debug", _without_sdk_lines)
        _replace(registration, "_get_stack_trace", lambda _: source_pb2.StackTrace)
        _replace(registration, "create_urn", lambda _: _NoUrn)
        _replace(getattr(pulumi, "_types", None), "resource_types", cache)
        _replace(rpc, "transfer_properties", _transfer_declared)
        _replace(rpc, "resolve_outputs", _resolve_declared)
        _replace(rpc, "serialize_property", _serialize_plain)
        _replace(dynamic, "serialize_provider", _serialize_once)
        gc.set_threshold(_COLLECT_AFTER)


def _replace(module: object, name: str, change: Callable[[Any], Any]) -> None:
    """Replace a function of the SDK with what `change` makes of it, if it has the expected parameters."""
    function = getattr(module, name, None)
    if isfunction(function) and list(signature(function).parameters) == _PARAMETERS[name].split():
        setattr(module, name, change(function))


def _without_sdk_lines(debug: Callable[..., None]) -> Callable[..., None]:
    """Drop the debug lines of the SDK, and keep those of the user's program."""

    def without_sdk_lines(*given: Any, **named: Any) -> None:
        if not sys._getframe(1).f_globals.get("__name__", "").startswith("pulumi."):
            debug(*given, **named)

    return without_sdk_lines


class _NoUrn:
    """Output without a value."""

    def __init__(self, *_: Any) -> None:
        pass

    async def future(self) -> None:
        return None


def _transfer_declared(transfer: Callable[..., Any]) -> Callable[..., Any]:
    """Make outputs only of the names that the resource's class declares. Other packages have other ways to do so."""

    def transfer_declared(resource: Any, props: Mapping[str, Any], *rest: Any, **named: Any) -> Any:
        if type(resource).__module__.startswith("metalswarm."):
            declared = get_annotations(type(resource))
            props = {name: value for name, value in props.items() if name in declared}
        return transfer(resource, props, *rest, **named)

    return transfer_declared


def _resolve_declared(resolve: Callable[..., None]) -> Callable[..., None]:
    """Read only the outputs that somebody can ask for."""

    def resolve_declared(
        resource: Any, inputs: Struct, outputs: Struct, deps: Any, resolvers: dict[str, Any], *rest: Any, **named: Any
    ) -> None:
        resolve(resource, _part(inputs, resolvers), _part(outputs, resolvers), deps, resolvers, *rest, **named)

    return resolve_declared


def _serialize_plain(serialize: Callable[..., Awaitable[Any]]) -> Callable[..., Awaitable[Any]]:
    """Return texts, numbers and booleans as they are."""

    async def serialize_plain(value: Any, *rest: Any, **named: Any) -> Any:
        return value if type(value) in _PLAIN and not named else await serialize(value, *rest, **named)

    return serialize_plain


def _serialize_once(serialize: Callable[[Any], str]) -> Callable[[Any], str]:
    """Serialise our own providers once for each class. They have no attributes."""
    known: dict[type, str] = {}

    def serialize_once(provider: Any) -> str:
        kind = type(provider)
        if not kind.__module__.startswith("metalswarm."):
            return serialize(provider)
        if kind not in known:
            known[kind] = serialize(provider)
        return known[kind]

    return serialize_once


def _part(properties: Struct, names: Mapping[str, Any]) -> Struct:
    part = Struct()
    for name in names:
        if name in properties.fields:
            part.fields[name].CopyFrom(properties.fields[name])
    return part
