"""Compose files as Docker's own YAML parser reads them, with the line of each text."""

import json
import math
import re
from collections.abc import Iterator, Mapping
from typing import Any

import yaml

from metalswarm.errors import SettingsError
from metalswarm.settings.reading.yaml_files import MOST_VALUES, RepeatedKeys, check_depth, explain

# A backslash in the text is two, and begins no escape.
_ESCAPES = re.compile(r"\\\\|\\u(?P<first>d[89ab]..)\\u(?P<second>d[c-f]..)")


Place = tuple[int, int]
"""Positions in a file's text where a value begins and ends, with its quotes and anchor."""


class Text(str):
    """A text of a Compose file.

    :ivar line: its first line in the file, from 1.
    """

    line: int
    place: Place


class Map(dict[Any, Any]):
    """A map of a Compose file."""

    line: int
    place: Place


# libyaml is the origin of Docker's parser. PyYAML's own parser refuses tabs between values.
class _Loader(RepeatedKeys, yaml.CSafeLoader):
    """A loader that reads each scalar as text, because variables and paths are all that is needed."""

    yaml_implicit_resolvers = {}  # noqa: RUF012  (PyYAML's own hook)


def _text(loader: _Loader, node: yaml.ScalarNode) -> Text | None:
    if not node.style and node.value in ("", "~", "null", "Null", "NULL"):
        return None
    text = Text(loader.construct_scalar(node))
    # The content of a block begins in the line after its sign.
    text.line = node.start_mark.line + (2 if node.style in ("|", ">") else 1)
    text.place = (node.start_mark.index, node.end_mark.index)
    return text


def _map(loader: _Loader, node: yaml.MappingNode) -> Iterator[Map]:
    found = Map()
    found.line, found.place = node.start_mark.line + 1, (node.start_mark.index, node.end_mark.index)
    yield found  # before its members, which may have an alias of it
    found.update(loader.construct_mapping(node))


def _unknown(loader: _Loader, tag: str, node: yaml.Node) -> Any:
    """Ignore a tag that is not YAML's own, as Docker does."""
    if isinstance(node, yaml.ScalarNode):
        return _text(loader, node)
    if isinstance(node, yaml.MappingNode):
        return loader.construct_mapping(node, deep=True)
    assert isinstance(node, yaml.SequenceNode)
    return loader.construct_sequence(node, deep=True)


_Loader.add_implicit_resolver("tag:yaml.org,2002:merge", re.compile("^<<$"), ["<"])
for _tag in ("str", "int", "float", "bool", "null", "timestamp", "binary", "merge"):
    _Loader.add_constructor(f"tag:yaml.org,2002:{_tag}", _text)
_Loader.add_constructor("tag:yaml.org,2002:map", _map)
_Loader.add_multi_constructor("!", _unknown)


def read_document(text: str) -> dict[str, Any]:
    """Return the map in a Compose file. Scalars are of class `Text`, or None.

    :raises SettingsError: it is no YAML, with the line.
    """
    loader = _Loader(text)
    try:
        check_depth(text)
        found = loader.get_data()
        if loader.check_node() and (more := loader.get_node()) and getattr(more, "value", None):
            what = "begins a second document, which Docker ignores; allowed: one document in each file"
            raise SettingsError([f"line {more.start_mark.line + 1}: {what}"])
    except yaml.YAMLError as error:
        raise explain(text, error) from None
    finally:
        loader.dispose()
    if loader.repeated:
        raise SettingsError(
            [f"line {line}: the key {key} is already defined in line {first}" for key, line, first in loader.repeated]
        )
    if not isinstance(found, dict):
        raise SettingsError(["does not hold a map; allowed: services: {...}"])
    return found


def check_aliases(text: str) -> None:
    """Refuse a file whose aliases would fill the memory of the program that expands them.

    :raises SettingsError: they would, or it is no YAML.
    """
    sizes: dict[yaml.Node, float] = {}

    def size_of(node: yaml.Node) -> float:
        if isinstance(node, yaml.ScalarNode):
            return 1
        if node not in sizes:
            sizes[node] = math.inf  # for an alias within itself
            members = [value for _, value in node.value] if isinstance(node, yaml.MappingNode) else node.value
            sizes[node] = 1 + sum(map(size_of, members))
        return sizes[node]

    try:
        check_depth(text)
        size = sum(map(size_of, yaml.compose_all(text, yaml.CSafeLoader)))
    except yaml.YAMLError as error:
        raise explain(text, error) from None
    if size > MOST_VALUES:
        what = "has an alias within itself, or aliases that stand for too many values"
        raise SettingsError([f"{what}; allowed: {MOST_VALUES} values"])


def write_document(value: Any) -> str:
    """Return a value as YAML in which Docker's parser finds every character again.

    The parser reads JSON, except for characters that JSON writes as two escapes. It refuses some that have no escape.
    """

    def whole(match: re.Match[str]) -> str:
        if match["first"] is None:
            return match[0]
        return f"\\U{0x10000 + (int(match['first'], 16) - 0xD800) * 0x400 + int(match['second'], 16) - 0xDC00:08X}"

    return _ESCAPES.sub(whole, json.dumps(value))


def replace(text: str, values: Mapping[Place, str]) -> str:
    """Return the text of a file with other values at some places."""
    for begin, end in sorted(values, reverse=True):
        old = text[begin:end]
        # A map ends where the next key begins.
        kept, rest = re.match(r"(?:[&!]\S+\s+)*", old), len(old.rstrip())
        text = f"{text[:begin]}{kept[0] if kept else ''}{values[begin, end]}{old[rest:]}{text[end:]}"
    return text


def texts(document: Any) -> Iterator[Text]:
    """Yield each text of a document once, without keys. An alias is no text of its own."""
    seen: set[int] = set()
    waiting = [document]
    while waiting:
        value = waiting.pop()
        if isinstance(value, Text):
            yield value
        elif isinstance(value, dict | list) and id(value) not in seen:
            seen.add(id(value))
            waiting += reversed(value.values() if isinstance(value, dict) else value)


def entries(document: Mapping[str, Any], section: str) -> Iterator[tuple[str, Mapping[str, Any]]]:
    """Yield name and keys of each entry in a section. Docker reports those that are no maps."""
    found = document.get(section)
    for name, entry in found.items() if isinstance(found, Mapping) else ():
        if isinstance(entry, Mapping):
            yield name, entry


def find_line(document: Any, message: str) -> int | None:
    """Return the line of the setting that a message of Docker names, like "services.web.ports.0 must be ...".

    Names may have dots, so the keys decide where one ends.
    """
    found = re.search(r"(?:services|networks|volumes|secrets|configs)\.\S+", message)
    rest, line = (found[0].rstrip(":,") if found else "(root)"), None
    if added := re.search(r"Additional property (\S+) is not allowed", message):
        rest = f"{rest}.{added[1]}".removeprefix("(root).")
    while rest:
        head, _, tail = rest.partition(".")
        if isinstance(document, list) and head.isdigit() and int(head) < len(document):
            document, rest = document[int(head)], tail
            line = getattr(document, "line", line)
            continue
        keys = document if isinstance(document, Map) else ()
        key = max((key for key in keys if key and f"{rest}.".startswith(f"{key}.")), key=len, default=None)
        if key is None:
            # The file that lacks the setting is another one.
            return None
        document, rest, line = document[key], rest[len(key) + 1 :], key.line
    return line
