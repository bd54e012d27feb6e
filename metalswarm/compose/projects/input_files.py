"""Every file that `docker compose config` may read, for the key of its cached output.

Compose's rules for the start of a relative path differ by key and by version. So each written path is tried from each
directory that is involved: a file too many only costs a run of Compose when it changes.
"""

import hashlib
import os
import re
from collections.abc import Iterator, Mapping, Sequence
from itertools import product
from pathlib import Path
from typing import NamedTuple

import yaml

from metalswarm.compose.output_cache import stamp_of
from metalswarm.compose.source import read_file

_MOST_PATHS = 2000
# This variable names further files.
_MORE_FILES = "COMPOSE_ENV_FILES"
# A variable, a home directory or a URL.
_INDIRECT = re.compile(r"[$:]|^~")


class _Unknown(Exception):
    """Only Compose can tell what it reads."""


class _Reference(NamedTuple):
    path: str
    is_compose_file: bool


def describe_input_files(
    folder: Path, files: Sequence[str], variables: Mapping[str, str], text: str
) -> list[tuple[str, str]] | None:
    """Return each path with its state, also the missing ones; None if the list may be incomplete.

    The arguments are those of `read_with_compose`.
    """
    if _MORE_FILES in variables:
        return None
    try:
        given = {_Reference(file, is_compose_file=True) for file in files} | {_Reference(".env", is_compose_file=False)}
        return sorted(_follow({str(folder.resolve())}, given | {*_references(text.encode())}).items())
    except _Unknown, OSError, ValueError, yaml.YAMLError:
        return None


def _follow(directories: set[str], references: set[_Reference]) -> dict[str, str]:
    states: dict[str, str] = {}
    tried: set[_Reference] = set()
    while waiting := {*_candidates(directories, references)} - tried:
        tried |= waiting
        if len(tried) > _MOST_PATHS:
            raise _Unknown
        for path, is_compose_file in waiting:
            states[path], content = _read(path)
            if is_compose_file and os.path.exists(path):
                directories.add(path if os.path.isdir(path) else os.path.dirname(path))
                references.update(_references(content))
    return states


def _candidates(directories: set[str], references: set[_Reference]) -> Iterator[_Reference]:
    for directory, reference in product(directories, references):
        joined = os.path.join(directory, reference.path)
        yield reference._replace(path=os.path.normpath(joined))
        if ".." in reference.path:  # after a symbolic link, the kernel finds another parent
            yield reference._replace(path=os.path.realpath(joined))


def _read(path: str) -> tuple[str, bytes]:
    """Return the state of a path, and the content of a file."""
    if not os.path.exists(path):
        return "missing", b""
    if os.path.isdir(path):
        return "directory", b""
    if not os.path.isfile(path):  # password managers offer `.env` as a pipe
        raise _Unknown
    content = read_file(Path(path))
    if _MORE_FILES.encode() in content:
        raise _Unknown
    return f"{stamp_of(path)} {hashlib.sha256(content).hexdigest()}", content


def _references(content: bytes) -> Iterator[_Reference]:
    """Yield each text below `include`, `extends` and keys like `env_file`, at any depth, because of anchors."""
    waiting = [(document, "") for document in yaml.compose_all(content, yaml.CSafeLoader)]
    visited = set()
    while waiting:
        node, key = place = waiting.pop()
        if place in visited:
            continue
        visited.add(place)
        if isinstance(node, yaml.MappingNode):
            waiting += [(value, _file_key(name) or key) for name, value in node.value]
        elif isinstance(node, yaml.SequenceNode):
            waiting += [(value, key) for value in node.value]
        elif key:
            if _INDIRECT.search(_text(node)):
                raise _Unknown
            yield _Reference(node.value, is_compose_file=not key.endswith("_file"))


def _file_key(node: yaml.Node) -> str:
    """Return a key that names files; otherwise an empty string."""
    key = _text(node)
    return key if key in ("include", "extends") or key.endswith("_file") else ""


def _text(node: yaml.Node) -> str:
    if not isinstance(node, yaml.ScalarNode) or node.tag.endswith(":binary"):
        raise _Unknown
    return str(node.value)
