"""YAML files of the user: their text, repeated keys, and the cause where one cannot be read."""

import re
from pathlib import Path
from typing import Any

import yaml

from metalswarm.errors import SettingsError
from metalswarm.settings.problems import Problems
from metalswarm.settings.values.rules import Converted, Shortened

TIME = re.compile(r"\d{4}-\d\d?-\d\d? \d\d:\d\d:\d\d(\.\d+)? [-+]\d{4} \S+")
"""Text that Pulumi makes of a time without quotes in a stack file."""

# 10,000 hosts with all their data take half of it. To read it takes 1 GB of memory.
_LARGEST = 8 * 2**20
# Older versions of libyaml have no limit, and would end the whole program.
_DEEPEST = 100
_TOO_DEEP = "is nested too deeply"
# 10,000 hosts have 50 each. Aliases can make more of a few lines.
MOST_VALUES = 500_000


def decode(content: bytes) -> str:
    """Return the text of a file.

    :raises SettingsError: it is no text, with the line.
    """
    try:
        return content.decode("utf-8-sig")
    except UnicodeDecodeError as error:
        line = error.object[: error.start].count(b"\n") + 1
        raise SettingsError([f"line {line}: is not text in UTF-8; allowed: save the file as UTF-8"]) from None


def check_depth(text: str) -> None:
    """Refuse a text whose lists and maps are nested too deeply, or have too many values.

    :raises SettingsError: they are, or have.
    :raises YAMLError: it is no YAML.
    """
    depth = 0
    for number, event in enumerate(yaml.parse(text, yaml.CSafeLoader)):
        if number > MOST_VALUES:
            raise SettingsError([f"has too many values; allowed: {MOST_VALUES}"])
        depth += isinstance(event, yaml.CollectionStartEvent) - isinstance(event, yaml.CollectionEndEvent)
        if depth > _DEEPEST:
            raise SettingsError([_TOO_DEEP])


def explain(text: str, error: yaml.YAMLError) -> SettingsError:
    """Return the problem of a text that is no YAML, with its line."""
    # libyaml reads ahead, so it can reach its own limit before `check_depth` does.
    if getattr(error, "problem", None) == "exceeded maximum nesting depth":
        return SettingsError([_TOO_DEEP])
    mark = getattr(error, "problem_mark", None)
    read = text.splitlines()[: mark.line + 1] if mark else []
    for number, line in enumerate(read, 1):
        if found := re.search("^ *\t|\u00a0", line):
            what = "a no-break space" if "\u00a0" in found[0] else "a tab as indentation"
            return SettingsError([f"line {number}: has {what}; allowed: spaces"])
    what = getattr(error, "problem", None) or getattr(error, "reason", None) or "cannot be read"
    return SettingsError([f"{f'line {len(read)}: ' if read else ''}is not YAML: {what}"])


class RepeatedKeys:
    """The part of a PyYAML loader that notes repeated keys.

    :ivar repeated: key, line and first line.
    """

    def __init__(self, stream: str) -> None:
        super().__init__(stream)  # type: ignore[call-arg]
        self.repeated: list[tuple[str, int, int]] = []
        self._seen: set[int] = set()

    def flatten_mapping(self, node: yaml.MappingNode) -> None:
        """Add merged maps to a map. Afterwards, their keys could not be told from its own."""
        if id(node) not in self._seen:
            self._seen.add(id(node))
            self._compare(node)
        super().flatten_mapping(node)  # type: ignore[misc]

    def _compare(self, node: yaml.MappingNode) -> None:
        first: dict[str, int] = {}
        for key, _ in node.value:
            if not isinstance(key, yaml.ScalarNode) or key.tag == "tag:yaml.org,2002:merge":
                continue
            if key.tag == "tag:yaml.org,2002:null":
                raise yaml.constructor.ConstructorError(None, None, "a key is null or missing", key.start_mark)
            line = key.start_mark.line + 1
            if key.value in first:
                self.repeated.append((key.value, line, first[key.value]))
            first.setdefault(key.value, line)


class CloudConfigLoader(RepeatedKeys, yaml.SafeLoader):
    """A PyYAML loader that notes repeated keys. Like cloud-init, it reads YAML 1.1."""


class SettingsLoader(RepeatedKeys, yaml.CSafeLoader):
    """A loader with the scalars of YAML 1.2, which the Pulumi engine uses too.

    In YAML 1.1, `off` is false, 007 is octal, and some MAC addresses are numbers in base 60.
    """

    yaml_implicit_resolvers = {}  # noqa: RUF012  (PyYAML's own hook)
    # No setting is binary, and an error could not show it.
    yaml_constructors = {  # noqa: RUF012
        tag: make for tag, make in yaml.SafeLoader.yaml_constructors.items() if tag != "tag:yaml.org,2002:binary"
    }


for _tag, _pattern, _starts in (
    ("bool", r"true|True|TRUE|false|False|FALSE", "tTfF"),
    ("int", r"[-+]?(0|[1-9][0-9]*)", "-+0123456789"),
    ("float", r"[-+]?(0|[1-9][0-9]*)\.[0-9]+", "-+0123456789"),
    ("null", r"~|null|Null|NULL|", "~nN\0"),
    ("merge", r"<<", "<"),
):
    SettingsLoader.add_implicit_resolver(
        f"tag:yaml.org,2002:{_tag}",
        re.compile(f"^(?:{_pattern})$"),
        [*_starts.replace("\0", ""), *([""] if "\0" in _starts else [])],
    )


class StackLoader(SettingsLoader):
    """A loader that reads numbers and times in a stack file as Pulumi 3.259 hands them to the program."""

    def construct_number(self, node: yaml.ScalarNode) -> int | float:
        """Return 8 for 010 and 1 for 1.0, marked as :class:`Converted`."""
        text = node.value.replace("_", "")
        if octal := re.fullmatch(r"([-+]?)0o?([0-7]+)", text):
            number: int | float = int(octal[1] + octal[2], 8)
        elif re.fullmatch(r"[-+]?0[xb].*", text):
            number = int(text, 0)
        else:
            number = int(text) if re.fullmatch(r"[-+]?[0-9]+", text) else float(text)
        if isinstance(number, float) and not number.is_integer():
            return number if str(number) == node.value else Shortened.of(number, node.value)
        return int(number) if str(int(number)) == node.value else Converted.of(int(number), node.value)

    def construct_time(self, node: yaml.ScalarNode) -> str:
        """Return a text as Go writes a time. :data:`TIME` matches it."""
        return f"{node.value[:10]} 00:00:00 +0000 UTC"


_NUMBER = r"0x[0-9a-fA-F_]+|0b[01_]+|0o[0-7_]+|[0-9][0-9_]*|(\.[0-9]+|[0-9]+(\.[0-9]*)?)([eE][-+]?[0-9]+)?"
_TIME = r"[0-9]{4}-[0-9]{1,2}-[0-9]{1,2}([Tt ][0-9].*)?"
for _tag, _pattern, _starts in (("int", f"[-+]?({_NUMBER})", "-+.0123456789"), ("timestamp", _TIME, "0123456789")):
    StackLoader.add_implicit_resolver(f"tag:yaml.org,2002:{_tag}", re.compile(f"^(?:{_pattern})$"), [*_starts])
for _tag in ("int", "float"):
    StackLoader.add_constructor(f"tag:yaml.org,2002:{_tag}", StackLoader.construct_number)
StackLoader.add_constructor("tag:yaml.org,2002:timestamp", StackLoader.construct_time)


class ForeignLoader(SettingsLoader):
    """A loader for files of other programs. Values with a tag of theirs, such as Ansible's `!vault`, are null."""


ForeignLoader.add_multi_constructor("!", lambda loader, suffix, node: None)


def read_yaml(
    path: Path, shown: str, problems: Problems, loads: type[CloudConfigLoader | SettingsLoader] = SettingsLoader
) -> dict[str, Any] | None:
    """Return the map in a file, or None after adding a problem. An empty file is an empty map.

    :param shown: name of the file in messages.
    """
    allowed = "a path relative to the project's directory"
    try:
        with path.open("rb") as opened:
            content = opened.read(_LARGEST + 1)
        if len(content) > _LARGEST:
            raise SettingsError([f"is too large; allowed: at most {_LARGEST >> 20} MiB"])
        loader = load_yaml(decode(content), loads)
    except OSError as error:
        problems.add("", f"cannot be read ({error.strerror})", allowed, file=shown)
    except SettingsError as error:
        problems.lines += [f"{shown}: {problem}" for problem in error.problems]
    except ValueError:
        problems.add("", "is not a path: a null character is in it", allowed, value=shown)
    else:
        data, repeated = loader
        for key, line, first in repeated:
            what = f"the key {key} is already defined in line {first}"
            problems.add(f"line {line}", what, "each key once", file=shown)
        if data is None or isinstance(data, dict):
            return data or {}
        problems.add("", "does not hold a map", "a map at the top", file=shown)
    return None


def load_yaml(text: str, loads: type[CloudConfigLoader | SettingsLoader]) -> tuple[Any, list[tuple[str, int, int]]]:
    """Return the document and its repeated keys.

    :raises SettingsError: it cannot be read.
    """
    try:
        check_depth(text)
        loader = loads(text)
        try:
            data = loader.get_single_data()
        finally:
            loader.dispose()
    except yaml.YAMLError as error:
        raise explain(text, error) from None
    except ValueError, KeyError, AttributeError:
        # PyYAML's constructors raise these for `!!int abc`, or for a number with thousands of digits.
        raise SettingsError(["is not YAML: a value does not fit its tag, or a number is too long"]) from None
    if _count(data, {}) > MOST_VALUES:
        raise SettingsError(["has an alias within itself, or aliases that stand for too many values"])
    return data, loader.repeated


def _count(value: Any, known: dict[int, float]) -> float:
    """Return the number of values with those of aliases; infinity for an alias within itself.

    :param known: results by id. A map or list that is being counted has infinity.
    """
    if not isinstance(value, dict | list):
        return 1
    if id(value) not in known:
        known[id(value)] = float("inf")
        known[id(value)] = 1 + sum(_count(one, known) for one in (value.values() if isinstance(value, dict) else value))
    return known[id(value)]
