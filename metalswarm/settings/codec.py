"""Codec between frozen dataclasses and the plain values that are the inputs of a resource.

The engine drops `None` and turns whole numbers into floats. So `None` is encoded as an empty text, and every number is
read back as the type of its field. A field with its default value is left out: the engine handles each value of each
resource many times, and a new setting changes no host that does not use it.
"""

from __future__ import annotations

import base64
import json
import types
import zlib
from collections.abc import Callable, Mapping
from dataclasses import MISSING, fields, is_dataclass
from enum import Enum
from functools import cache
from typing import Any, Literal, TypeVar, Union, cast, get_args, get_origin, get_type_hints

__all__ = ["LOCAL", "decode", "defaults", "encode", "pack", "plain_values", "unpack"]

T = TypeVar("T")

LOCAL = {"local": True}
"""Metadata of a field that is no input: it is set where the spec is used."""


def encode(value: Any) -> Any:
    """Convert a dataclass to maps, lists and scalars."""
    if is_dataclass(value) and not isinstance(value, type):
        usual = _defaults(type(value))
        return {
            item.name: encode(member)
            for item in _inputs(type(value))
            if (member := getattr(value, item.name)) != usual.get(item.name, MISSING)
        }
    if value is None:
        return ""
    if isinstance(value, Enum):
        return value.value
    if isinstance(value, Mapping):
        # A user's own map may hold `null`, which is a value there.
        return {str(key): encode(member) if is_dataclass(member) else member for key, member in value.items()}
    if isinstance(value, list | tuple):
        return [encode(member) for member in value]
    return value


@cache
def defaults(kind: type) -> Mapping[str, Any]:
    """Return what :func:`encode` leaves out of the top level."""
    return {name: encode(value) for name, value in _defaults(kind).items()}


def decode(kind: type[T], data: Mapping[str, Any]) -> T:
    """Read the result of :func:`encode`; missing keys get the default of their field."""
    return cast(T, _read(kind, data, _inputs))


def _read(kind: Any, data: Any, items: Callable[[Any], Any]) -> Any:
    return _reader(kind, items)(data)


@cache
def _reader(kind: Any, items: Callable[[Any], Any]) -> Callable[[Any], Any]:
    """Return the function that reads values of a type.

    :param items: returns the fields of a dataclass that the data may have.
    """
    origin, args = get_origin(kind), get_args(kind)
    if origin in (Union, types.UnionType):
        return _union_reader(args, items)
    if isinstance(kind, type) and is_dataclass(kind):
        hints = _hints(kind)
        members = {item.name: _reader(hints[item.name], items) for item in items(kind)}
        return lambda data: kind(**{name: read(data[name]) for name, read in members.items() if name in data})
    if origin is tuple:
        member = _reader(args[0], items)
        return lambda data: tuple(map(member, data))
    if origin is Mapping:
        member = _reader(args[1], items)
        return lambda data: {str(key): member(value) for key, value in data.items()}
    return (lambda data: data) if kind is Any or origin is Literal else cast(Callable[[Any], Any], kind)


def _union_reader(kinds: tuple[Any, ...], items: Callable[[Any], Any]) -> Callable[[Any], Any]:
    """Return the reader of an optional value, or of a switch that may have a value in place of `true`."""
    if type(None) in kinds:
        (real,) = (_reader(kind, items) for kind in kinds if kind is not type(None))
        return lambda data: None if data is None or data in ("", {}) else real(data)
    (other,) = (_reader(kind, items) for kind in kinds if kind is not bool)
    return lambda data: data if isinstance(data, bool) else other(data)


def plain_values(value: Any) -> dict[str, Any]:
    """Convert a dataclass to the values that JSON has, with all fields that a comparison uses."""
    return dict(json.loads(_text(value, _compared)))


def pack(value: Any) -> str:
    """Convert a dataclass with all its fields to one compressed line."""
    return base64.b64encode(zlib.compress(_text(value, fields).encode())).decode()


def unpack(kind: type[T], line: str) -> T:
    """Read the result of :func:`pack`. Fields that are newer than the line get their defaults."""
    return cast(T, _read(kind, json.loads(zlib.decompress(base64.b64decode(line))), fields))


def _text(value: Any, items: Callable[[Any], Any]) -> str:
    return json.dumps(value, default=lambda one: {item.name: getattr(one, item.name) for item in items(type(one))})


@cache
def _compared(kind: Any) -> list[Any]:
    return [item for item in fields(kind) if item.compare]


@cache
def _hints(kind: Any) -> dict[str, Any]:
    return get_type_hints(kind)


@cache
def _inputs(kind: Any) -> list[Any]:
    return [item for item in fields(kind) if not item.metadata.get("local")]


@cache
def _defaults(kind: Any) -> dict[str, Any]:
    made = {item.name: item.default_factory() for item in _inputs(kind) if item.default_factory is not MISSING}
    return {**{item.name: item.default for item in _inputs(kind) if item.default is not MISSING}, **made}
