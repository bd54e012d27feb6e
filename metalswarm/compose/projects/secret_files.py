"""The files with secrets that the Compose files of a Docker stack name.

Docker Compose is not asked: its output has no `env_file` and no inactive service, and it cannot read the files of
another Pulumi stack without that stack's secrets.
"""

import os
import re
from collections.abc import Mapping, Sequence
from itertools import islice
from pathlib import Path
from typing import Any

from metalswarm.compose.source import read_file
from metalswarm.compose.syntax.document import entries, read_document
from metalswarm.compose.syntax.variables import substitute
from metalswarm.compose.translating.translated import MOST_FILES
from metalswarm.compose.translating.translated_mounts import PRIVATE_KEY
from metalswarm.errors import SettingsError
from metalswarm.paths import is_file
from metalswarm.settings.reading.yaml_files import decode

_ASSIGNMENT = re.compile(r"""^\s*(?:export\s+)?(\w+)\s*[=:][ \t]*["']?(.*?)["']?(?:[ \t]+#.*)?\s*$""", re.MULTILINE)


def find_secret_files(files: Sequence[Path], environment: Mapping[str, str]) -> set[Path]:
    """Return `.env`, each `env_file`, the files of secrets, and mounted private keys. Some may not exist.

    :param files: the Compose files of a Docker stack.
    :param environment: that key of the stack.
    """
    search = _Search({"PWD": ".", **environment})
    if files:
        search.project(files, files[0].parent, [])
    return search.secret_files


class _Search:
    def __init__(self, variables: Mapping[str, str]) -> None:
        self.secret_files: set[Path] = set()
        self._variables = dict(variables)
        self._visited: set[tuple[Path, Path]] = set()

    def project(self, files: Sequence[Path], directory: Path, env_files: Sequence[Path]) -> None:
        given = set(self._variables)
        for env_file in env_files or [directory / ".env"]:
            self.secret_files.add(env_file)
            for name, value in _ASSIGNMENT.findall(_content(env_file).decode("utf-8-sig", "replace")):
                if name not in given:  # the last assignment wins
                    self._variables[name] = substitute(value, self._variables)
        for file in files:
            self._compose_file(file, directory)

    def _compose_file(self, file: Path, directory: Path) -> None:
        if (file, directory) in self._visited:
            return
        self._visited.add((file, directory))
        try:
            document = read_document(decode(_content(file)))
        except SettingsError:
            return  # reported where its own Docker stack is read
        for _, secret in entries(document, "secrets"):
            self.secret_files.update(self._paths(directory, secret, "file"))
        for _, config in entries(document, "configs"):
            self.secret_files.update(filter(_is_private_key, self._paths(directory, config, "file")))
        for _, service in entries(document, "services"):
            self._service(service, directory)
        for included in _listed(document.get("include")):
            if files := self._paths(directory, included, "path"):
                options = included if isinstance(included, Mapping) else {}
                own_directory, *_ = self._paths(directory, options, "project_directory") or [files[0].parent]
                self.project(files, own_directory, self._paths(directory, options, "env_file"))

    def _service(self, service: Mapping[str, Any], directory: Path) -> None:
        for env_file in _listed(service.get("env_file")):
            self.secret_files.update(self._paths(directory, env_file, "path"))
        for mount in _listed(service.get("volumes")):
            source = substitute(mount, self._variables).partition(":")[0] if isinstance(mount, str) else mount
            # Any other source is a volume, or a path on the hosts.
            if str(source).startswith(".") or (isinstance(mount, Mapping) and mount.get("type") == "bind"):
                for path in self._paths(directory, source, "source", may_be_absolute=False):
                    self.secret_files.update(filter(_is_private_key, _mounted_files(path)))
        if isinstance(extends := service.get("extends"), Mapping):
            for file in self._paths(directory, extends, "file"):
                self._compose_file(file, file.parent)

    def _paths(self, directory: Path, entry: Any, key: str, *, may_be_absolute: bool = True) -> list[Path]:
        """Return the paths under a key of an entry. In the short syntax, the entry is the path."""
        written = _listed(entry.get(key) if isinstance(entry, Mapping) else entry)
        paths = [os.path.expanduser(substitute(text, self._variables)) for text in written if isinstance(text, str)]
        return [Path(os.path.normpath(directory / path)) for path in paths if may_be_absolute or path[:1] != "/"]


def _listed(value: Any) -> list[Any]:
    return value if isinstance(value, list) else [value]


def _mounted_files(path: Path) -> list[Path]:
    """Return a file, or the files of a directory that is small enough to be deployed."""
    below = (Path(directory, name) for directory, _, names in os.walk(path) for name in names)
    files = list(islice(below, MOST_FILES + 1)) or [path]
    return files if len(files) <= MOST_FILES else []


def _is_private_key(file: Path) -> bool:
    return bool(PRIVATE_KEY.search(_content(file)))


def _content(file: Path) -> bytes:
    """Return nothing for a missing or unreadable file, which no build can get either."""
    try:
        return read_file(file) if is_file(file) else b""
    except OSError:
        return b""
