"""Edits in the text of a YAML file. Comments, order and everything else stay as they are."""

import re
from collections.abc import Mapping, Sequence
from typing import Any

import yaml

from metalswarm.errors import SettingsError
from metalswarm.settings.writing.render import inline, scalar


def change_values(text: str, changes: Mapping[tuple[str, ...], Any], *, file: str) -> str:
    """Set values in a YAML text. Missing maps are added.

    :param changes: text, number, map or list of texts by its path. A path can be written in one key, as in
        `hosts.n4.hold`.
    :param file: for the error.
    :raises SettingsError: a value cannot be changed without changing others, for example because of an alias.
    """
    # YAML's positions do not count the mark.
    mark, text = ("\ufeff", text[1:]) if text.startswith("\ufeff") else ("", text)
    has_crlf = 0 < text.count("\n") == text.count("\r\n")
    text = text.replace("\r\n", "\n") if has_crlf else text
    for path, value in changes.items():
        changed = _changed(text, path, value)
        if changed is None or not _differs_only_in(text, changed, path, value):
            key = ".".join(path[2:] if path[0] == "config" else path)
            raise SettingsError(
                [f"{file}: {key}: cannot be changed alone; allowed: a value of its own, without anchors and aliases"],
                next_step=f"write `{key}: {inline(value)}` into the file by hand",
            )
        text = changed
    return mark + (text.replace("\n", "\r\n") if has_crlf else text)


def _differs_only_in(before: str, after: str, path: tuple[str, ...], value: Any) -> bool:
    """Return True if a text is valid, and has no other new value."""
    try:
        old, new = (_leaves(_data(yaml.compose(text, yaml.CSafeLoader))) for text in (before, after))
    except yaml.YAMLError:
        return False
    key = ".".join(path)
    kept = {place: leaf for place, leaf in old.items() if not f"{place}.".startswith(f"{key}.")}
    # An empty map is a leaf until it gets a value.
    kept = {place: leaf for place, leaf in kept.items() if not key.startswith(f"{place}.")}
    return new == kept | _leaves(_plain(value), key)


def _leaves(data: Any, place: str = "") -> dict[str, Any]:
    """Return all values that are no maps, by their paths as in `hosts.n4.hold`."""
    if not isinstance(data, dict) or not data:
        return {place: data}
    return {
        path: leaf
        for key, value in data.items()
        for path, leaf in _leaves(value, f"{place}.{key}" if place else key).items()
    }


def has_value(text: str, path: Sequence[str]) -> bool:
    """Return True if a YAML text has a value at a path."""
    return not _walk(yaml.compose(text, yaml.CSafeLoader), path)[1]


def child(node: yaml.Node | None, key: str) -> yaml.Node | None:
    """Return the value of a key; None without one."""
    if not isinstance(node, yaml.MappingNode):
        return None
    return next((value for name, value in node.value if isinstance(name, yaml.ScalarNode) and name.value == key), None)


def _end_of(node: yaml.Node) -> int:
    """Return the end of a block's text. PyYAML's own mark includes the comments after the block."""
    if isinstance(node, yaml.CollectionNode) and not node.flow_style and node.value:
        last = node.value[-1]
        return _end_of(last[1] if isinstance(last, tuple) else last)
    return int(node.end_mark.index)


def _line_end(text: str, at: int) -> int:
    """Return the start of the next line, so that a comment after a value stays with it."""
    if at and text[at - 1 : at] == "\n":
        return at
    found = text.find("\n", at)
    return len(text) if found < 0 else found + 1


def with_entries(text: str, node: yaml.CollectionNode, entries: Sequence[str]) -> str:
    """Return the text with more entries at the end of a map or list, which is not empty if it is a block.

    :param entries: in a block, the lines of the entries without indentation.
    """
    last = node.value[-1] if node.value else None
    if node.flow_style:
        at = _end_of(last[1] if isinstance(last, tuple) else last) if last else node.start_mark.index + 1
        return f"{text[:at]}{', ' if last else ''}{', '.join(entries)}{text[at:]}"
    first = node.value[0][0] if isinstance(node, yaml.MappingNode) else node
    at = _line_end(text, _end_of(node))
    gap = "" if text[:at].endswith("\n") else "\n"
    return text[:at] + gap + "".join(f"{' ' * first.start_mark.column}{line}\n" for line in entries) + text[at:]


def _walk(node: yaml.Node | None, path: Sequence[str]) -> tuple[yaml.Node | None, Sequence[str]]:
    """Return the deepest node on a path, and the keys that it lacks. The node is None if it is an alias."""
    best = node, path
    # A path may be written in one key, beside the map that has the others.
    keys = {".".join(path[:count]): count for count in range(1, len(path) + 1)}
    for key, value in node.value if isinstance(node, yaml.MappingNode) else ():
        if key.value in keys:
            is_own = value.start_mark.index > key.start_mark.index
            deeper = _walk(value, path[keys[key.value] :]) if is_own else (None, ())
            best = deeper if len(deeper[1]) < len(best[1]) else best
    return best


def _data(node: yaml.Node | None) -> Any:
    if isinstance(node, yaml.MappingNode):
        return {key.value: _data(value) for key, value in node.value}
    return [_data(item) for item in node.value] if isinstance(node, yaml.SequenceNode) else node and node.value


def _plain(value: Any) -> Any:
    """Return a value as :func:`_data` reads it."""
    if isinstance(value, Mapping):
        return {key: _plain(inner) for key, inner in value.items()}
    if isinstance(value, list | tuple):
        return [_plain(item) for item in value]
    return value if isinstance(value, str) else inline(value)


def _changed(text: str, path: Sequence[str], value: Any) -> str | None:
    """Return the text with another value; None if the place is not the value's own."""
    node, left = _walk(yaml.compose(text, yaml.CSafeLoader), path)
    if node is None:
        return None
    if isinstance(node, yaml.SequenceNode) and not left:
        return _with_items(text, node, value)
    for key in reversed(left[1:]):
        value = {key: value}
    if isinstance(node, yaml.ScalarNode):
        if left and node.value not in ("", "~", "null"):
            return None
        is_empty = node.start_mark.index == node.end_mark.index
        new = inline({left[0]: value} if left else value)
        return text[: node.start_mark.index] + " " * is_empty + new + text[node.end_mark.index :]
    return _with_key(text, node, left[0], value) if left and isinstance(node, yaml.MappingNode) else None


def _with_key(text: str, node: yaml.MappingNode, key: str, value: Any) -> str:
    lines = [f"{scalar(key)}: {inline(value)}"]
    is_section = isinstance(value, Mapping) and all(isinstance(inner, Mapping) for inner in value.values())
    if is_section and not node.flow_style:
        lines = [f"{scalar(key)}:", *(f"  {scalar(name)}: {inline(inner)}" for name, inner in value.items())]
    return with_entries(text, node, lines)


def _with_items(text: str, node: yaml.SequenceNode, wanted: Sequence[str]) -> str | None:
    """Return the text with other items in a list. An item that replaces one at its place also takes its comment."""
    items = list(node.value)
    before = [item.value for item in items]
    if any(not node.start_mark.index <= item.start_mark.index < node.end_mark.index for item in items):
        return None
    if node.flow_style and not wanted:
        return f"{text[: node.start_mark.index]}[]{text[node.end_mark.index :]}"
    gone = [at for at, name in enumerate(before) if name not in wanted]
    new = [name for name in wanted if name not in before]
    # Only if all others stay where they are.
    exchanged = len(wanted) >= len(before) and all(at in gone or wanted[at] == name for at, name in enumerate(before))
    instead = {at: wanted[at] for at in gone} if exchanged else {}
    # From the end to the start, because each edit moves what follows.
    added = [scalar(name) for name in new if name not in instead.values()]
    text = with_entries(text, node, added if node.flow_style else [f"- {name}" for name in added]) if added else text
    for at in reversed(gone):
        start, end = items[at].start_mark.index, items[at].end_mark.index
        if at in instead:
            text = text[:start] + scalar(instead[at]) + text[end:]
        elif not node.flow_style:
            text = text[: text.rindex("\n", 0, start) + 1] + text[_line_end(text, end) :]
        elif comma := re.compile(r"\s*,[ \t]*").match(text, end):
            text = text[:start] + text[comma.end() :]
        else:
            # The comma before it may be on the line above, with a comment. YAML allows one after the last item.
            gap = re.search(r"[ \t]*,[ \t]*$", text[:start])
            text = text[: gap.start() if gap else start] + text[end:]
    if not wanted:
        colon = text.rindex(":", 0, node.start_mark.index) + 1
        return f"{text[:colon]} []{text[colon:]}"
    return text
