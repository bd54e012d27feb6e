"""Keys of the settings: the known ones, the right map for an unknown one, and keys that are written as a path."""

import dataclasses
import re
import types
import typing
from collections.abc import Iterable, Iterator, Mapping
from functools import cache
from typing import Any

from pydantic import BaseModel

from metalswarm.settings.values.rules import Setting

Path = tuple[str | int, ...]

_ENTRIES = ("hosts", "pools", "clusters")
# A key there would apply to hosts that nobody meant.
_FOR_MANY = ("defaults", "racks")


def keys_at(model: type, loc: Iterable[str | int]) -> list[str]:
    """Return the known keys at a location inside a model."""
    here = _bare(model)
    for part in loc:
        here = _bare(_keys(here).get(str(part)) or typing.get_args(here)[-1])
    return list(_keys(here))


def _keys(kind: Any) -> Mapping[str, Any]:
    """Return the type of each key of a map; empty for one that allows any key, and for what is no map."""
    return _keys_of_class(kind) if isinstance(kind, type) else {}


@cache
def _keys_of_class(kind: type) -> Mapping[str, Any]:
    if issubclass(kind, Setting):
        hints = typing.get_type_hints(kind)
        return {field.name: hints[field.name] for field in dataclasses.fields(kind)}  # type: ignore[arg-type]
    fields = kind.model_fields if issubclass(kind, BaseModel) else {}
    return {name: info.annotation for name, info in fields.items() if not info.exclude}


def is_given(data: Any, path: Path) -> bool:
    """Return True if a document has a value at a path."""
    for part in path:
        if isinstance(data, Mapping) and part in data:
            data = data[str(part)]
        elif isinstance(data, list) and isinstance(part, int) and part < len(data):
            data = data[part]
        else:
            return False
    return True


def texts_in(value: Any, path: Path = ()) -> Iterator[tuple[Path, str]]:
    """Yield each text of a document with its path."""
    if isinstance(value, str):
        yield path, value
    elif isinstance(value, Mapping):
        for key, member in value.items():
            yield from texts_in(member, (*path, str(key)))
    elif isinstance(value, list):
        for number, member in enumerate(value):
            yield from texts_in(member, (*path, number))


def destinations(model: type, where: Path, document: Mapping[str, Any]) -> list[Path]:
    """Return the paths where a key belongs that its own map does not know. `*` is an entry that nobody can infer.

    :param where: path of the key. A key of a pool can belong to each of its hosts.
    :param document: the stack's settings, which tell the hosts of a pool.
    """
    found = [path for path in _places(model, str(where[-1])) if path[0] not in _FOR_MANY and "*" not in path[2:]]
    if not found:
        return []
    of_entry = where[0] in _ENTRIES and len(where) > 1
    best = min(found, key=lambda path: (of_entry and path[0] not in _ENTRIES, len(path)))
    if "*" not in best:
        return [best]
    return [(best[0], name, *best[2:]) for name in _related(str(best[0]), where, document) or ["*"]]


def _places(model: type, key: str, above: Path = ()) -> Iterator[Path]:
    for name, hint in _keys(model).items():
        path, kind = (*above, name), _bare(hint)
        if name == key:
            yield path
        if typing.get_origin(kind) is dict:
            path, kind = (*path, "*"), _bare(typing.get_args(kind)[1])
        yield from _places(kind, key, path)


def _related(section: str, where: Path, document: Mapping[str, Any]) -> list[str]:
    """Return the hosts, pools or clusters that belong to the entry with this path."""
    if section not in _ENTRIES:
        return []
    if where[0] == section:
        return [str(where[1])] if len(where) > 1 else []
    pools = document.get("pools")
    rows = [
        {"hosts": str(host), "pools": str(name), "clusters": str(pool.get("cluster") or "*")}
        for name, pool in (pools.items() if isinstance(pools, Mapping) else ())
        if isinstance(pool, Mapping) and isinstance(pool.get("hosts"), list)
        for host in pool["hosts"]
    ]
    return list(dict.fromkeys(row[section] for row in rows if len(where) > 1 and row.get(str(where[0])) == where[1]))


def nested(data: Mapping[str, Any], model: type) -> dict[str, Any]:
    """Put each key that is written with its path, as errors write it, into its map.

    `hosts.n4.hold: BMC` becomes `hosts: {n4: {hold: BMC}}`. :func:`contradictions` remain as they are.
    """
    result = {key: value for key, value in data.items() if not _has_path(key)}
    for key, value in data.items():
        if _has_path(key):
            try:
                result = _joined(result, _wrapped(key, value, model))
            except ValueError:
                result[key] = value
    return result


def contradictions(data: Mapping[str, Any]) -> list[str]:
    """Return the keys with a path that :func:`nested` has left, because their map has another value."""
    return [key for key in data if _has_path(key)]


def _has_path(key: Any) -> bool:
    return isinstance(key, str) and re.fullmatch(r"[^.]+(\.[^.]+)+", key) is not None


def _wrapped(key: str, value: Any, model: type) -> dict[str, Any]:
    parts = key.split(".")
    for part in reversed(_split(model, parts) or parts):
        value = {part: value}
    return dict(value)


def _split(kind: Any, parts: list[str]) -> list[str] | None:
    """Return the keys of a path. Names of systems, registries and labels can contain dots. None if a key is unknown."""
    kind = _bare(kind)
    if not parts:
        return []
    if known := _keys(kind):
        rest = _split(known[parts[0]], parts[1:]) if parts[0] in known else None
        return None if rest is None else [parts[0], *rest]
    if typing.get_origin(kind) is dict:
        for end in range(1, len(parts) + 1):
            rest = _split(typing.get_args(kind)[1], parts[end:])
            # A last part may be a misspelt key of an entry, and no part of its name.
            if rest is not None and (end == 1 or end < len(parts) or not _keys(_bare(typing.get_args(kind)[1]))):
                return [".".join(parts[:end]), *rest]
    return None


def _joined(one: Mapping[str, Any], other: Mapping[str, Any]) -> dict[str, Any]:
    """Merge two maps.

    :raises ValueError: they have different values for the same key.
    """
    merged = dict(one)
    for key, value in other.items():
        before = merged.get(key)
        if key == "bmc" and isinstance(before, str) and before != "none" and isinstance(value, Mapping):
            before = {"address": before}
        if isinstance(before, Mapping) and isinstance(value, Mapping):
            value = _joined(before, value)
        elif before not in (None, value) or key.endswith("]"):
            raise ValueError(key)
        merged[key] = value
    return merged


def _bare(annotation: Any) -> Any:
    """Remove `Annotated` and `| None` from an annotation."""
    origin = typing.get_origin(annotation)
    if origin is typing.Annotated:
        return _bare(typing.get_args(annotation)[0])
    if origin in (typing.Union, types.UnionType):
        return _bare(next(arm for arm in typing.get_args(annotation) if arm is not type(None)))
    return annotation
