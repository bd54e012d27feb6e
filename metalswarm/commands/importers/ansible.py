"""Ansible inventories: INI, YAML, and the JSON of `ansible-inventory --list`."""

import ast
import re
import shlex
import warnings
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from graphlib import CycleError, TopologicalSorter
from itertools import chain
from typing import Any

from metalswarm.commands.importers.rows import Row, ServerList, flatten, ip_in
from metalswarm.errors import InputError
from metalswarm.settings.reading.inventory import MOST_HOSTS

_KIND = "an Ansible inventory"
_PARTS = {"children", "hosts", "vars"}
_RANGE = re.compile(r"\[(\w+):(\w+)(?::(\d+))?\]")
# The name may have ranges in brackets, and a port behind it.
_HOST = re.compile(r"((?:[\w.-]|\[[\w:]+\])+)(?::(\d+))?", re.ASCII)
_IPV6 = re.compile(r"\[([^\]]+)\]:(\d+)")
_SECTION = re.compile(r"\[([^\]:\s\"{,]+)(?::(hosts|vars|children))?\]\s*(?:[#;].*)?")


@dataclass
class _Group:
    """Group of hosts.

    :ivar hosts: variables by name or range.
    """

    hosts: dict[str, Mapping[str, Any]] = field(default_factory=dict)
    variables: dict[str, Any] = field(default_factory=dict)
    children: set[str] = field(default_factory=set)

    def add(self, text: str, variables: Mapping[str, Any]) -> bool:
        """Add a host, which may have a port or be listed already. Return False if the text is no host."""
        found = _IPV6.fullmatch(text) or _HOST.fullmatch(text)
        if found is None and not ip_in(text):
            return False
        name, port = found.groups() if found else (text, None)
        self.hosts[name] = {**self.hosts.get(name, {}), **({"ansible_port": port} if port else {}), **variables}
        return True

    @property
    def priority(self) -> int:
        """Order among groups of the same depth. The variables of the higher one win."""
        given = str(self.variables.get("ansible_group_priority", 1))
        return int(given) if re.fullmatch(r"-?\d{1,9}", given, re.ASCII) else 1


def expand(pattern: str) -> Iterator[str]:
    """Yield the names of a range, such as `node[01:16]` or `db-[a:c]`, in its order."""
    found = _RANGE.search(pattern)
    if found is None:
        yield pattern
        return
    first, last, step = found[1], found[2], int(found[3] or 0) or 1
    if first.isdecimal() and last.isdecimal():
        width = len(first) if first.startswith("0") else 0
        parts: Iterator[str] = (f"{number:0{width}d}" for number in range(int(first), int(last) + 1, step))
    elif len(first) == len(last) == 1:
        parts = map(chr, range(ord(first), ord(last) + 1, step))
    else:
        yield pattern
        return
    for part in parts:
        yield from expand(pattern[: found.start()] + part + pattern[found.end() :])


def is_ini(text: str) -> bool:
    """Return True if a text has a section, and at most hosts before it."""
    for line in map(str.strip, text.splitlines()):
        if _SECTION.fullmatch(line):
            return True
        first = line.split()[0] if line else "#"
        if first == "---" or not (first[0] in "#;" or _Group().add(first, {})):
            return False
    return False


def _literal(text: str) -> Any:
    """Return a value of an INI file, which Ansible reads as Python if it can. A number keeps its spelling."""
    try:
        with warnings.catch_warnings(action="ignore"):
            value = ast.literal_eval(text)
    except ValueError, SyntaxError, TypeError, MemoryError, RecursionError:
        return text
    return value if isinstance(value, str | list | tuple | dict) else text.partition("#")[0].strip()


def read_ini(text: str, file: str) -> ServerList:
    """Read an inventory in INI.

    :param file: its name, for messages.
    :raises InputError: a line is neither a section, a host nor a variable.
    """
    groups: dict[str, _Group] = {}
    name, part = "ungrouped", "hosts"
    for number, line in enumerate(text.splitlines(), 1):
        line = line.strip()
        if not line or line[0] in "#;":
            continue
        if section := _SECTION.fullmatch(line):
            name, part = section[1], section[2] or "hosts"
            groups.setdefault(name, _Group())
            continue
        group = groups.setdefault(name, _Group())
        try:
            words = shlex.split(line, comments=True) if part != "vars" else [line]
        except ValueError:
            words = []
        if part == "children" and len(words) == 1:
            group.children.add(words[0])
        elif part == "vars" and "=" in line:
            key, _, value = line.partition("=")
            group.variables[key.strip()] = _literal(value.strip())
        elif not (
            part == "hosts"
            and words
            and all("=" in each for each in words[1:])
            and group.add(words[0], {key: _literal(value) for key, _, value in (w.partition("=") for w in words[1:])})
        ):
            raise InputError(
                [
                    f"{file}: line {number}: is no part of a list of servers; allowed: a table with titles of columns, "
                    "JSON or YAML with a list of nodes, or an Ansible inventory"
                ]
            )
    return ServerList(_KIND, _rows(groups, file))


def is_ansible(data: Any) -> bool:
    """Return True for an inventory in YAML or JSON: a map of groups."""
    if not isinstance(data, Mapping) or not data:
        return False
    if isinstance(data.get("_meta"), Mapping):
        return True
    groups = [group for group in data.values() if group]
    return bool(groups) and all(isinstance(group, Mapping) and group.keys() <= _PARTS for group in groups)


def read_groups(data: Mapping[str, Any], file: str) -> ServerList:
    """Read an inventory in YAML, or the JSON of `ansible-inventory --list`."""
    groups: dict[str, _Group] = {}

    def add(name: str, content: Any) -> None:
        group = groups.setdefault(name, _Group())
        content = content if isinstance(content, Mapping) else {"hosts": content}
        hosts, children, variables = (content.get(part) or {} for part in ("hosts", "children", "vars"))
        hosts, children = ([each] if isinstance(each, str) else each for each in (hosts, children))
        if not (isinstance(hosts, dict | list) and isinstance(children, dict | list) and isinstance(variables, dict)):
            raise InputError([f"{file}: {name}: is no group; allowed: maps below `hosts`, `children` and `vars`"])
        for host in hosts:
            own = hosts[host] if isinstance(hosts, Mapping) else None
            if not (isinstance(host, str | int) and group.add(str(host), own if isinstance(own, Mapping) else {})):
                # Without the text, which may be a map with passwords.
                raise InputError([f"{file}: {name}.hosts: has an entry that is no name; allowed: names of hosts"])
        group.variables |= variables
        group.children |= {str(child) for child in children}
        if isinstance(children, Mapping):
            for child, inner in children.items():
                add(str(child), inner)

    known = data.get("_meta", {}).get("hostvars") or {}
    for name, content in data.items():
        if name != "_meta":
            add(str(name), content)
    if not isinstance(known, Mapping) or not all(isinstance(values or {}, Mapping) for values in known.values()):
        raise InputError([f"{file}: _meta.hostvars: has an entry that is no map; allowed: variables by host"])
    if known:
        groups.setdefault("all", _Group()).hosts |= {str(host): values or {} for host, values in known.items()}
    return ServerList(_KIND, _rows(groups, file), is_complete="_meta" in data)


def _rows(groups: dict[str, _Group], file: str) -> tuple[Row, ...]:
    """Return each host with the variables of its groups. Those of a child have priority over its parent's."""
    for name in ("all", *(child for group in groups.values() for child in group.children)):
        groups.setdefault(name, _Group())
    parents = {name: {"all"} for name in groups}
    for name, group in groups.items():
        for child in group.children:
            parents[child].add(name)
    parents["all"] = set()
    depths: dict[str, int] = {}
    above: dict[str, set[str]] = {}
    try:
        for name in TopologicalSorter(parents).static_order():
            depths[name] = 1 + max((depths[parent] for parent in parents[name]), default=-1)
            above[name] = {name}.union(*(above[parent] for parent in parents[name]))
    except CycleError as error:
        raise InputError(
            [f"{file}: the group {error.args[1][0]} contains itself; allowed: groups without a circle"]
        ) from None
    member: dict[str, set[str]] = {}
    own: dict[str, dict[str, Any]] = {}
    for name, group in groups.items():
        for pattern, values in group.hosts.items():
            names = expand(pattern)
            if (first := next(names, None)) is None:
                raise InputError([f"{file}: {pattern}: is an empty range; allowed: the lower end first"])
            for host in chain([first], names):
                member.setdefault(host, set()).update(above[name])
                own.setdefault(host, {}).update(values)
                if len(own) > MOST_HOSTS:
                    raise InputError([f"{file}: has more than {MOST_HOSTS} hosts; allowed: {MOST_HOSTS}"])
    rows = []
    for host, values in own.items():
        merged: dict[str, Any] = {}
        for name in sorted(member[host], key=lambda name: (depths[name], groups[name].priority, name)):
            merged |= groups[name].variables
        merged |= values
        # Ansible has two names for each of these, and prefers the longer one.
        for key in ("host", "port", "user"):
            if f"ansible_ssh_{key}" in merged:
                merged[f"ansible_{key}"] = merged.pop(f"ansible_ssh_{key}")
        texts = flatten({"inventory_hostname": host, **merged})
        texts = {title.removesuffix(".__ansible_unsafe"): text for title, text in texts.items()}
        rows.append(Row(host, texts, tuple(sorted(member[host]))))
    return tuple(rows)
