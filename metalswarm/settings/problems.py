"""A list of all problems in the settings. Each line has path, value, problem and allowed values."""

import difflib
import json
import re
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from functools import cache, cached_property
from typing import Any

from pydantic import TypeAdapter, ValidationError
from pydantic_core import ErrorDetails

from metalswarm.errors import SettingsError
from metalswarm.masking import masked
from metalswarm.settings.models.inventory_model import InventoryModel
from metalswarm.settings.models.stack_model import FleetModel
from metalswarm.settings.values.keys import Path, contradictions, destinations, keys_at, nested
from metalswarm.settings.values.rules import Rewritten

_SHOWN = 60
# Of a kind. A wrong column of a list makes as many problems as it has servers.
_LISTED = 10

# Users sometimes write a password or key here instead of a profile name, so these values are never shown.
_SECRETIVE = ("credentials", "key", "stdin")
_MAPS_OF_SECRETS = ("environment", "registries", "secrets")

_ALLOWED = {
    "bool_type": "true or false",
    "dataclass_type": "a map like {key: value}",
    "dict_type": "a map like {key: value}",
    "float_type": "a number",
    "int_from_float": "a whole number",
    "invalid_key": "text as key (in quotes if it looks like a number)",
    "int_type": "a whole number",
    "list_type": "a list",
    "mapping_type": "a map like {key: value}",
    "model_type": "a map like {key: value}",
    "model_attributes_type": "a map like {key: value}",
    "string_type": "text (in quotes if it looks like a number)",
    "tuple_type": "a list",
}

_SWITCHES = {"yes": "true", "on": "true", "true": "true", "no": "false", "off": "false", "false": "false"}

PROGRAM = "the program"
"""Place of settings that no file has."""

REMOVE = "remove"
"""Edit of a setting that can only be removed."""

_ERASING = ("blank", "generation", "wipe")

# A name this similar is a typing error, even if another map knows the key.
_SAME = 0.85
# More unknown names than these come from a missing file, not from typing errors. To compare them all takes minutes.
_MOST_COMPARED = 100


class Problems:
    """Problems that are collected and raised as one error.

    :ivar origin: returns the included file of a path in the merged document, or None for the document itself.
    :ivar document: the merged document; empty for a single inventory.
    :ivar place: of settings that are in no other file.
    """

    def __init__(self) -> None:
        self.lines: list[str] = []
        self._kinds: dict[str, tuple[str, ...]] = {}
        self._unknown = 0
        self._edits: dict[str, str] = {}
        self.origin: Callable[[Path], str | None] = lambda path: None
        self.document: Mapping[str, Any] = {}
        self.place = "the stack file"

    @cached_property
    def harms(self) -> Problems:
        """Valid settings that would do harm. They stop an update, but no refresh, destroy or other command."""
        return Problems()

    def add(
        self,
        path: str | Path,
        what: str,
        allowed: str | None = None,
        *,
        value: Any = ...,
        file: str | None = None,
        edit: str = "",
    ) -> None:
        """Add one line.

        :param file: the file, unless it is the stack's own document.
        :param edit: what corrects the setting: "set `pools.web.cluster: blue`", or :data:`REMOVE`. The file follows, or
            replaces `{file}`.
        """
        shown = path if isinstance(path, str) else spell(path)
        if file is None:
            file = self.origin((path,) if isinstance(path, str) else path)
        line = f"{file}: {shown}" if file and shown else (file or shown)
        # A map is not shown, because an unknown key in it may hold a password.
        if value is not ... and not isinstance(value, Mapping):
            line += f" = {_show(path, value)}"
        line += f": {what}"
        if allowed:
            line += f"; allowed: {allowed}"
        if line not in self._kinds:
            # The same key with the same problem. Names follow after the first words.
            key = re.split("[.:] ?", re.sub(r"\[\d+\]", "", shown))[-1]
            self._kinds[line] = (key, *what.split()[:3])
            self.lines.append(line)
            if edit:
                edit = f"remove `{shown}`" if edit == REMOVE else edit
                edit = edit if "{file}" in edit else f"{edit} in {{file}}"
                self._edits[line] = edit.replace("{file}", file or self._place_of(shown))

    def _place_of(self, path: str) -> str:
        """Return where to correct a setting. A program has only those of its swarms."""
        of_swarm = re.match(r"(clusters|hosts|inventory|pools)\b", path)
        return self.place if of_swarm or self.place != PROGRAM else "`metalswarm:fleet` of the stack file"

    def unknown(self, path: str | Path, name: str, known: Iterable[str], kind: str, *, file: str | None = None) -> None:
        """Add a line for an unknown name, with the most similar known one."""
        names = sorted(known)
        self._unknown += 1
        near = _nearest(name, names) if self._unknown <= _MOST_COMPARED else ""
        self.add(path, f"no such {kind}{_asked(near)}", _list(names), value=name, file=file, edit=_set(path, near))

    def nest(self, model: type, data: Mapping[str, Any], *, file: str | None = None) -> dict[str, Any]:
        """Return a document with each key that is written with its path in its map; see :func:`nested`."""
        result = nested(data, model)
        for key in contradictions(result):
            del result[key]
            edit = f"replace the nested value by the value of the line `{key}`, and remove this line,"
            self.add(key, "has another value where it is nested", "one value", file=file, edit=edit)
        return result

    def read[M](
        self, model: type[M], raw: Any, path: Path, *, file: str | None = None, beside: Collection[str] = ()
    ) -> M | None:
        """Validate `raw`; on errors, add a line for each and return None.

        :param beside: other keys of the same map, which are read elsewhere.
        """
        try:
            checked: M = _reader(model).validate_python(raw)  # type: ignore[arg-type]
            return checked
        except ValidationError as error:
            for detail in error.errors(include_url=False):
                self._explain(model, path, detail, file, {*_keys_of(raw, detail["loc"][:-1]), *beside})
            return None

    def raise_if_any(self) -> None:
        """Raise the collected problems.

        :raises SettingsError: there is at least one.
        """
        if self.lines:
            lines, more = self._first_of_each_kind()
            known = [self._edits[line] for line in lines if line in self._edits]
            # Other problems may be effects of these.
            rest = ". Then correct the other settings" if len(known) < len(self.lines) else ""
            raise SettingsError([*lines, *more], next_step=", ".join(known) + rest if known else None)

    def _first_of_each_kind(self) -> tuple[list[str], list[str]]:
        """Return the first problems of each kind, and a line with the number of the others."""
        kinds: dict[tuple[str, ...], list[str]] = {}
        for line in self.lines:
            kinds.setdefault(self._kinds.get(line, (line,)), []).append(line)
        shown = {line for several in kinds.values() for line in several[:_LISTED]}
        more = [
            f"and {len(each) - _LISTED} more like {each[0].partition('; ')[0]}"
            for each in kinds.values()
            if len(each) > _LISTED
        ]
        return [line for line in self.lines if line in shown], more

    def _explain(
        self, model: type, path: Path, detail: ErrorDetails, file: str | None, given: Collection[str | int]
    ) -> None:
        where = path + tuple(part for part in detail["loc"] if part != "[key]")
        kind = detail["type"]
        if kind in ("extra_forbidden", "unexpected_keyword_argument"):
            # Without the value, because an unknown key may hold a password.
            names = sorted(keys_at(model, detail["loc"][:-1]))
            near = _nearest(str(where[-1]), names, _SAME)
            edit = "" if near else self._move(where, file)
            near = near if near or edit else _nearest(str(where[-1]), names)
            if near:
                edit = f"merge `{spell(where)}` into" if near in given else f"rename `{spell(where)}` to"
                edit += f" `{near}`"
            self.add(where, f"unknown key{_asked(near)}", _list(names), file=file, edit=edit or REMOVE)
        elif kind == "missing" and where[-1] == "bmc":
            edit = f"if {where[-2]} has no BMC, set `{spell(where)}: none`"
            self.add(where, "is missing", "the address of the BMC, or none", file=file, edit=edit)
        elif kind == "missing":
            self.add(where, "is missing", file=file)
        elif kind == "metalswarm_hidden":
            self.add(where, detail["msg"], file=file)
        elif kind in ("enum", "literal_error"):
            expected, value = detail["ctx"]["expected"], detail["input"]
            near = _nearest(str(value), re.findall(r"'([^']+)'", expected))
            self.add(where, "is not an allowed value", expected, value=value, file=file, edit=_set(where, near))
        elif kind in ("greater_than_equal", "less_than_equal"):
            bound = "at least {ge}" if "ge" in detail["ctx"] else "at most {le}"
            self.add(where, "is out of range", bound.format(**detail["ctx"]), value=detail["input"], file=file)
        elif kind == "string_pattern_mismatch":
            self.add(where, "is not of the allowed form", detail["ctx"]["pattern"], value=detail["input"], file=file)
        elif kind == "string_too_short":
            self.add(where, "is empty", value=detail["input"], file=file)
        elif kind in _ALLOWED:
            # In quotes, text differs from a number.
            value = json.dumps(detail["input"]) if isinstance(detail["input"], str) else detail["input"]
            edit = "" if _is_secret(where) else _set(where, _converted(kind, detail["input"]))
            self.add(where, "has the wrong type", _ALLOWED[kind], value=value, file=file, edit=edit)
        else:
            self.add(where, detail["msg"], value=detail["input"], file=file)

    def _move(self, where: Path, file: str | None) -> str:
        """Return the edit that moves a key to where it belongs; empty if no map knows it."""
        models: list[tuple[str, type]] = [("the stack file", FleetModel), ("the inventory", InventoryModel)]
        # Only an inventory's problems come with their file.
        for place, model in reversed(models) if file else models:
            found = destinations(model, where, self.document)
            # Whoever moves `generation` or `blank` would erase a healthy host.
            if found and where[-1] in _ERASING:
                return REMOVE
            source = f"move `{spell(where)}` in {{file}} to"
            if found and "*" in found[0]:
                return f"{source} the right entry of `{found[0][0]}` in {place}"
            free = [
                path for path in found if model is InventoryModel or path[-1] not in _keys_of(self.document, path[:-1])
            ]
            if free:
                names = " and ".join(f"`{spell(path)}`" for path in free)
                names += " (this gives up the data there)" if where[-1] == "lost" else ""
                return f"{source} {names} in {place}" if file or place != "the stack file" else f"{source} {names}"
            if found:
                return REMOVE
        return ""


@cache
def _reader(model: Any) -> TypeAdapter[Any]:
    return TypeAdapter(model)


def spell(path: Path) -> str:
    """Return a path as text, as in `pools.web.hosts[2]`."""
    text = ""
    for part in path:
        text += f"[{part}]" if isinstance(part, int) else f".{part}" if text else part
    return text


def _show(path: str | Path, value: Any) -> str:
    if _is_secret(path):
        return "(not shown)"
    text = value if isinstance(value, str) and value.strip() else json.dumps(value, default=str)
    text = masked(text)  # the mask would not recognise a shortened secret
    return text if len(text) <= _SHOWN else text[: _SHOWN - 3] + "..."


def _is_secret(path: str | Path) -> bool:
    *above, last = path.split(".") if isinstance(path, str) else path or ("",)
    return last in (*_SECRETIVE, "environment") or bool(above and above[-1] in _MAPS_OF_SECRETS)


def _converted(kind: str, value: Any) -> str:
    """Return a value in YAML with the type that a setting needs; empty if only a person knows it."""
    if kind == "string_type" and isinstance(value, int | float):
        return f'"{value.written if isinstance(value, Rewritten) else json.dumps(value)}"'
    if kind == "bool_type" and isinstance(value, str):
        return _SWITCHES.get(value.lower(), "")
    if kind == "int_type" and isinstance(value, str) and re.fullmatch("[1-9][0-9]*|0", value):
        return value
    is_list = kind in ("list_type", "tuple_type")
    return f"[{value}]" if is_list and isinstance(value, str) and re.fullmatch(r"[\w./-]+", value) else ""


def _keys_of(raw: Any, path: Path) -> Collection[str | int]:
    """Return the keys of the map at a path inside a document."""
    for part in path:
        raw = (
            raw.get(part)
            if isinstance(raw, Mapping)
            else raw[part]
            if isinstance(part, int) and isinstance(raw, list)
            else None
        )
    return raw if isinstance(raw, Mapping) else ()


def _nearest(name: str, known: Sequence[str], cutoff: float = 0.6) -> str:
    """Return the known name that is most like `name`; empty if none is."""
    return next(iter(difflib.get_close_matches(name.lower(), known, n=1, cutoff=cutoff)), "")


def _asked(near: str) -> str:
    return f" (did you mean {near}?)" if near else ""


def _set(path: str | Path, value: str) -> str:
    return f"set `{path if isinstance(path, str) else spell(path)}: {value}`" if value else ""


def _list(names: Sequence[str]) -> str:
    shown = ", ".join(names[:20])
    return (shown + (f", ... ({len(names)} in all)" if len(names) > 20 else "")) or "none are defined"
