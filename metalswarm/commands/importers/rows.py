"""Rows of a list of servers, whatever program has written it."""

import ipaddress
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

_NOTHING = frozenset(("", "-", "--", "\u2013", "\u2014", "?", "n/a", "nil", "none", "null", "tbd", "unknown"))


@dataclass(frozen=True)
class Row:
    """Server in a list.

    :ivar place: `line 4` or `nodes[3]`, for messages.
    :ivar values: texts by title; a list has several.
    :ivar groups: those of Ansible that it is in, also through other groups.
    """

    place: str
    values: Mapping[str, tuple[str, ...]]
    groups: tuple[str, ...] = ()


@dataclass(frozen=True)
class ServerList:
    """Content of a file.

    :ivar kind: what the file is, as in "an Ansible inventory".
    :ivar is_table: people have written it, so that it may have rows that are no servers.
    :ivar notes: parts that are left out.
    :ivar is_complete: `ansible-inventory` has written it, with the variables of all files.
    """

    kind: str
    rows: tuple[Row, ...]
    is_table: bool = False
    notes: tuple[str, ...] = ()
    is_complete: bool = False


class Notes:
    """Notes with the servers that they concern."""

    def __init__(self) -> None:
        self._found: dict[str, list[str]] = {}
        self._in_full: dict[str, dict[str, None]] = {}

    def add(self, what: str, server: str) -> None:
        self._found.setdefault(what, []).append(server)

    def leave_out(self, why: str, device: str) -> None:
        """Add a device that is always named, because the inventory does not show it."""
        self.add_in_full(f"left out, because {why}", device)

    def add_in_full(self, what: str, server: str) -> None:
        """Add to a note that names all its servers, however many they are."""
        self._in_full.setdefault(what, {})[server] = None

    def lines(self) -> tuple[str, ...]:
        in_full = tuple(f"{what}: {', '.join(names)}" for what, names in self._in_full.items())
        return in_full + tuple(
            f"{what}: {', '.join(servers[:5])}{f' and {len(servers) - 5} more' if len(servers) > 5 else ''}"
            for what, servers in self._found.items()
        )


def text_of(value: Any) -> str:
    """Return a value as a person reads it; empty for a missing one."""
    if isinstance(value, float) and value.is_integer():
        value = int(value)
    text = str(value).lower() if isinstance(value, bool) else "" if value is None else str(value)
    text = text.replace("\u00a0", " ").strip(" \t\r\n\ufeff\u200b")
    return "" if text.lower() in _NOTHING else text


def ip_in(text: str) -> str:
    """Return the address in a text, which may have the length of its network's prefix. Empty for another text."""
    try:
        return str(ipaddress.ip_interface(text.strip("[]")).ip)
    except ValueError:
        return ""


def flatten(data: Mapping[Any, Any]) -> dict[str, tuple[str, ...]]:
    """Return the texts of nested maps and lists by their path, as in `ssh.address`."""
    found: dict[str, list[str]] = {}

    def add(path: str, value: Any) -> None:
        if isinstance(value, Mapping):
            for key, inner in value.items():
                add(f"{path}.{key}" if path else str(key), inner)
        elif isinstance(value, list | tuple):
            for inner in value:
                add(path, inner)
        elif text := text_of(value):
            found.setdefault(path, []).append(text)

    add("", data)
    return {path: tuple(texts) for path, texts in found.items()}
