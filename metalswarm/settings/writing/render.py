"""Text of settings files: scalars that every YAML parser reads as text, and new files with comments."""

import json
import re
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Any

from metalswarm.paths import is_file
from metalswarm.settings.load import FLEET_KEY

# Everything else is quoted. Pulumi's parser reads 0123 and 7e3 as numbers, and older ones read `off` as false.
_PLAIN = re.compile(r"[A-Za-z][A-Za-z0-9._/-]*|\d+(\.\d+){2,}[\w.+~/-]*")
_WORDS = re.compile(r"true|false|null|yes|no|on|off|y|n", re.IGNORECASE)
# Maps with one line for each entry. All others are written on one line.
_SECTIONS = ("clusters", "consul", "defaults", "hosts", "jumps", "pools")


def one_line(text: str) -> str:
    """Escape all characters that are not printable, such as line breaks and terminal control codes."""
    return "".join(char if char.isprintable() else _escaped(char) for char in text)


def quoted(text: str) -> str:
    """Return the text as a double-quoted YAML scalar on one line."""
    # JSON quotes nearly the same way. Its surrogate pairs, which YAML does not combine, are avoided by
    # ensure_ascii=False.
    return one_line(json.dumps(text, ensure_ascii=False))


def scalar(text: str) -> str:
    """Return the text as a YAML scalar, quoted if a parser could read it as anything but text."""
    return text if _PLAIN.fullmatch(text) and not _WORDS.fullmatch(text) else quoted(text)


def _escaped(char: str) -> str:
    """Escape a character for a double-quoted YAML scalar."""
    code = ord(char)
    return f"\\x{code:02x}" if code < 0x100 else f"\\u{code:04x}" if code < 0x10000 else f"\\U{code:08x}"


def schema_comment(kind: str, file: Path) -> str:
    """Return the line that names the JSON schema for editors. Empty if no folder above has the schema.

    :param kind: `inventory` or `stack`.
    :param file: path of the file that gets the line.
    """
    # The second is in the environment of a project that has Metalswarm as a package.
    names = (f"schema/{kind}.json", f".venv/share/metalswarm/{kind}.json")
    for number, folder in enumerate(file.absolute().parents):
        for name in names:
            if is_file(folder / name):
                return f"# yaml-language-server: $schema={'../' * number}{name}\n"
    return ""


def settings_text(
    kind: str, data: Mapping[str, Any], file: Path, remarks: Iterable[str], *, notes: Mapping[str, str] | None = None
) -> str:
    """Return the text of a new settings file.

    :param kind: `inventory`, or `stack` for the value of `metalswarm:fleet`.
    :param file: future path of the file.
    :param remarks: comments at the top.
    :param notes: comments above a section, by its key.
    """
    head = [f"# {line}" for line in remarks]
    if kind == "stack":
        head += ["config:", f"  {FLEET_KEY}:{'' if data else ' {}'}"]
    body = _block(data, " " * 4 if kind == "stack" else "", notes or {})
    return schema_comment(kind, file) + "\n".join([*head, *body]) + "\n"


def _block(data: Mapping[str, Any], indent: str, notes: Mapping[str, str]) -> Iterable[str]:
    for key, value in data.items():
        if key in notes:
            yield f"{indent}# {notes[key]}"
        if key not in _SECTIONS or not isinstance(value, Mapping):
            yield f"{indent}{scalar(key)}: {inline(value)}"
            continue
        yield f"{indent}{key}:"
        for name, entry in value.items():
            if key == "clusters":
                yield f"{indent}  {scalar(name)}:"
                yield from (f"{indent}    {scalar(part)}: {inline(inner)}" for part, inner in entry.items())
            else:
                yield f"{indent}  {scalar(name)}: {inline(entry)}"


def inline(value: Any) -> str:
    """Return a value as YAML on one line."""
    if isinstance(value, Mapping):
        return f"{{{', '.join(f'{inline(key)}: {inline(inner)}' for key, inner in value.items())}}}"
    if isinstance(value, list | tuple):
        return f"[{', '.join(map(inline, value))}]"
    return scalar(value) if isinstance(value, str) else json.dumps(value)
