"""Compose files of a Docker stack, with the files that they name, as they are on this machine."""

import errno
import hashlib
import os
import re
from collections.abc import Collection, Mapping
from dataclasses import dataclass, field
from functools import cached_property
from pathlib import Path, PurePosixPath
from typing import Any, NamedTuple

from metalswarm.compose.builds.spec import Build
from metalswarm.compose.consul import ConsulAccess
from metalswarm.compose.digest import digest_with
from metalswarm.compose.meaning import Implied, ReadAs
from metalswarm.compose.syntax.document import Map, Text, check_aliases, entries, read_document, replace, write_document
from metalswarm.compose.syntax.newer_forms import awaited_services, find_refused, older_forms
from metalswarm.compose.syntax.variables import escape, find_faults, substitute
from metalswarm.errors import SettingsError
from metalswarm.masking import BY_CHANCE, Mask, as_variables
from metalswarm.paths import is_file
from metalswarm.settings.problems import Problems
from metalswarm.settings.reading.yaml_files import decode
from metalswarm.settings.sections.docker import DockerStackSpec
from metalswarm.settings.values.keys import Path as Place

_LARGEST_FILE = 16 * 2**20


class Fault(NamedTuple):
    """A setting of a Compose file that needs an edit."""

    path: Place
    what: str
    allowed: str
    value: Any = ...


@dataclass(frozen=True)
class Source:
    """A Docker stack, read from its Compose files. Paths are relative to the project's folder, or absolute.

    :ivar files: text of each Compose file by path, in forms that Docker takes; later ones are merged into the first.
    :ivar attached: content of the files of secrets and configs, by path.
    :ivar env_files: content of the files with environment variables, by path.
    :ivar environment: values of variables.
    :ivar secrets: values of external secrets that come from the stack's configuration, by their name in the files.
    :ivar place: path of the settings that the only file was made from; empty for files of the user.
    :ivar mtu: of its overlay networks; 0 for Docker's default.
    :ivar read_as: None with `compose: false`, and for a stack that Metalswarm has written.
    :ivar adaptable: with `ReadAs.SAME`, the keys in the files whose normal form may be adapted.
    :ivar written: if Docker Compose has read them, the user's files by path. `files` then has their translation.
    :ivar hidden: values from `.env`, with the names of their variables, as in `A|B`. They are treated as secrets.
    :ivar unshown: the same for the `env_file` of services. They only reach `environment`, which no plan shows.
    :ivar notes, faults, implied: of the translation.
    :ivar awaited: services whose end another one waits for, which `files` no longer tell.
    :ivar depends: the names in `depends_on` of each service, which the translation drops.
    :ivar safe_updates: that key of its cluster.
    :ivar is_proxied: its cluster has `https`, and its files may have labels for the proxy.
    :ivar used_dotenv, missing_dotenv: path of a `.env` that has values, or that does not exist.
    :ivar renamed: the name in `written` of each service that has another one in `files`.
    :ivar unread: note about a file that Compose would read, and that may explain a refusal.
    :ivar builds, builder: with `build: true`, the builds of its images, and that key of the stack.
    :ivar consul: None without that key of the stack. `secrets` includes its secrets.
    """

    name: str
    files: Mapping[str, str]
    attached: Mapping[str, bytes] = field(default_factory=dict, repr=False)
    env_files: Mapping[str, bytes] = field(default_factory=dict, repr=False)
    environment: Mapping[str, str] = field(default_factory=dict, repr=False)
    secrets: Mapping[str, str] = field(default_factory=dict, repr=False)
    place: str = ""
    mtu: int = 0
    written: Mapping[str, str] = field(default_factory=dict, repr=False)
    hidden: Mapping[str, str] = field(default_factory=dict, repr=False)
    unshown: Mapping[str, str] = field(default_factory=dict, repr=False)
    notes: tuple[str, ...] = field(default=(), repr=False)
    faults: tuple[Fault, ...] = field(default=(), repr=False)
    implied: tuple[Implied, ...] = field(default=(), repr=False)
    read_as: ReadAs | None = None
    adaptable: tuple[str, ...] = ()
    awaited: frozenset[str] = frozenset()
    depends: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    safe_updates: bool = False
    is_proxied: bool = False
    used_dotenv: str = ""
    missing_dotenv: str = ""
    renamed: Mapping[str, str] = field(default_factory=dict)
    unread: str = ""
    builds: tuple[Build, ...] = field(default=(), repr=False)
    builder: str | None = None
    consul: ConsulAccess | None = None

    def digest(self, seed: bytes) -> str:
        """Return a text that differs if anything of the stack does."""
        contents = {**self.attached, **self.env_files}
        whole = {
            "files": list(self.files.items()),
            "attached": {path: hashlib.sha256(content).hexdigest() for path, content in contents.items()},
            "environment": dict(self.environment),
            "secrets": dict(self.secrets),
            **({"mtu": self.mtu} if self.mtu else {}),
            **({"adapted": True} if self.adaptable else {}),
            "update_defaults": self.safe_updates,
            **({"https": True} if self.is_proxied else {}),
            **({"consul": [self.consul.services, self.consul.variables(self.name)]} if self.consul else {}),
        }
        return digest_with(seed, whole)

    def holds_secret(self, text: str) -> bool:
        """Return True if a secret of the stack is in a text. A short one is in any text by chance."""
        return any(len(secret) > BY_CHANCE and secret in text for secret in (*self.secrets.values(), *self.hidden))

    def masked(self, text: str) -> str:
        """Mask a text for the state, which must not depend on the other secrets that this process has read."""
        return self._mask(text)

    @cached_property
    def _mask(self) -> Mask:
        return Mask(as_variables({**self.hidden, **{value: name for name, value in self.secrets.items()}}))


_ABSOLUTE = ".absolute"
# Source: Linux, MAX_ARG_STRLEN, with the final zero.
_LONGEST_VARIABLE = 128 * 1024


def below(path: str) -> str:
    """Return a path in the temporary folder where Docker reads the files: that of an absolute path is relative."""
    return f"{_ABSOLUTE}{path}" if path.startswith("/") else path


def secret_values(spec: DockerStackSpec, values: Mapping[str, str], problems: Problems, place: Place) -> dict[str, str]:
    """Return the secrets of a Docker stack by their name in its files. Add a problem for each missing one.

    :param values: secrets by profile.
    """
    given = {key: values[profile] for key, profile in spec.secrets.items() if profile in values}
    for key, profile in spec.secrets.items():
        if key not in given:
            problems.add((*place, "secrets", key), "has no value", f"the secret metalswarm:secret-{profile}")
    return given


def variables_in(path: Path) -> frozenset[str]:
    """Return the names in a file of variables; none if it is missing or unreadable."""
    try:
        text = read_file(path).decode("utf-8-sig", "replace") if is_file(path) else ""
    except OSError:
        return frozenset()
    return frozenset(re.findall(r"^\s*(?:export\s+)?(\w+)\s*[=:]", text, re.MULTILINE))


def _is_legible(path: Path) -> bool:
    try:
        return b"\0" not in read_file(path) if is_file(path) else not path.is_symlink()
    except OSError:
        return False


def read_file(path: Path) -> bytes:
    """Read a file without filling the memory.

    :raises OSError: it cannot be read, or is much larger than any that Docker takes.
    """
    with path.open("rb") as opened:
        content = opened.read(_LARGEST_FILE + 1)
    if len(content) > _LARGEST_FILE:
        raise OSError(errno.EFBIG, f"it is larger than {_LARGEST_FILE >> 20} MiB")
    return content


class Dotenv(NamedTuple):
    """The `.env` beside the first file of a Docker stack."""

    path: str
    exists: bool
    names: frozenset[str]

    @classmethod
    def beside(cls, root: Path, file: str) -> Dotenv:
        path = os.path.join(os.path.dirname(file), ".env")
        return cls(path, is_file(root / path), variables_in(root / path))


def unread_override(root: Path, first: str, read: Collection[str]) -> str:
    """Return a note about an override file that Compose would read by itself; empty without one."""
    stem, suffix = os.path.splitext(first)
    override = f"{stem}.override{suffix}"
    if override in read or not is_file(root / override):
        return ""
    return f"{override} is not read; add it to `files` of the stack if you need it"


class StackFiles:
    """The files of a Docker stack, as `docker stack` reads them.

    :ivar texts, documents: each Compose file as it is written, by path.
    :ivar dotenv: only Docker Compose reads its values.
    :ivar is_dotenv_legible: False if that file may have other variables, because it is no readable UTF-8.
    :ivar problems: why `docker stack` cannot take the files.
    """

    def __init__(self, spec: DockerStackSpec, root: Path, values: Mapping[str, str], place: Place = ()) -> None:
        """Read them.

        :param root: the project's folder.
        :param values: secrets by profile.
        :param place: path of the stack in the settings.
        """
        self.problems = Problems()
        self.texts: dict[str, str] = {}
        self.documents: dict[str, dict[str, Any]] = {}
        self.files: dict[str, str] = {}
        self.attached: dict[str, bytes] = {}
        self.env_files: dict[str, bytes] = {}
        self.awaited: set[str] = set()
        self._root, self._place = root, place
        self._secrets: dict[str, Any] = {}
        self._plain, self._given = spec.environment, secret_values(spec, values, self.problems, place)
        self.environment = {**self._plain, **self._given}
        self.first = os.path.normpath(spec.files[0])
        self.dotenv = Dotenv.beside(root, self.first)
        self.is_dotenv_legible = _is_legible(root / self.dotenv.path)
        for number, path in enumerate(spec.files):
            try:
                self._read(os.path.normpath(path))
            except OSError as error:
                allowed = "a path relative to the project's directory"
                self.problems.add((*place, "files", number), f"cannot be read ({error.strerror})", allowed, value=path)
            except SettingsError as error:
                self.problems.lines += [f"{path}: {problem}" for problem in error.problems]

    def source(self, name: str, problems: Problems) -> Source | None:
        """Return the stack, or None after adding a problem."""
        if self.problems.lines:
            problems.lines += self.problems.lines
            return None
        for key in self._given:
            if what := self._unused(key):
                allowed = "the name of a variable, or of a secret with `external: true`"
                problems.add((*self._place, "secrets", key), what, allowed)
                return None
        environment = {**self._plain, **{key: value for key, value in self._given.items() if self._is_variable(key)}}
        for key, value in environment.items():
            if len(f"{key}={value}".encode()) >= _LONGEST_VARIABLE:
                allowed = "128 KiB; `configs` take more"
                problems.add((*self._place, "environment", key), "is too long for a variable", allowed)
                return None
        awaited = frozenset(self.awaited)
        return Source(name, self.files, self.attached, self.env_files, environment, self._given, awaited=awaited)

    def _read(self, path: str) -> None:
        """Read a Compose file and the files that it names.

        :raises OSError: it cannot be read.
        :raises SettingsError: it is no YAML.
        """
        text = decode(read_file(self._root / path))
        check_aliases(text)
        document = read_document(text)
        self.texts[path], self.documents[path] = text, document
        faults = find_faults(document, self.environment, self.dotenv.names)
        for line, what, allowed in (*faults, *find_refused(document)):
            self.problems.add(f"line {line}", what, allowed, file=path)
        self.awaited |= awaited_services(document)
        changed = older_forms(document)
        for section in ("secrets", "configs"):
            for _, entry in entries(document, section):
                if isinstance(file := entry.get("file"), Text):
                    self._attach(path, file, self.attached)
        self._secrets |= dict(entries(document, "secrets"))
        for _, service in entries(document, "services"):
            given = service.get("env_file")
            for one in given if isinstance(given, list) else [given]:
                if isinstance(one, Text) and (found := self._attach(path, one, self.env_files)).startswith("/"):
                    changed[one.place] = self._from_first(found)
                elif isinstance(one, Map) and isinstance(written := one.get("path"), Text):
                    optional = one.get("required") == "false"
                    found = self._attach(path, written, self.env_files, optional=optional)
                    changed[one.place] = self._from_first(found) if found else os.devnull
        self.files[path] = replace(text, changed)

    def _from_first(self, path: str) -> str:
        """Return a path as the Compose files can name it."""
        return write_document(escape(os.path.relpath(below(path), PurePosixPath(below(self.first)).parent)))

    def _attach(self, path: str, written: Text, files: dict[str, bytes], *, optional: bool = False) -> str:
        """Read a file that a Compose file names, and return its path. An optional file may be missing."""
        file = os.path.normpath(PurePosixPath(self.first).parent / substitute(written, self.environment))
        try:
            files[file] = read_file(self._root / file)
        except OSError as error:
            if optional and isinstance(error, FileNotFoundError):
                return ""
            what, allowed = f"{written} cannot be read ({error.strerror})", f"a path relative to {self.first}"
            self.problems.add(f"line {written.line}", what, allowed, file=path)
        return file

    def _is_variable(self, name: str) -> bool:
        """Return True if a value is more than the content of an external secret, which may be too long for Docker."""
        used = re.compile(rf"\$\{{?{re.escape(name)}(?!\w)")
        return name not in self._secrets or any(map(used.search, self.files.values()))

    def _unused(self, secret: str) -> str:
        """Return why the value of a secret would reach no service; empty if it does."""
        texts = [*self.files.values(), *(content.decode(errors="replace") for content in self.env_files.values())]
        if not any(re.search(rf"(?<![\w.-]){re.escape(secret)}(?![\w.-])", text) for text in texts):
            return "is in none of the files"
        entry = self._secrets.get(secret)
        return "has a `file` in the Compose file" if entry and entry.get("file") else ""
