"""A Docker stack whose files Docker Compose reads. The result is translated for Swarm."""

import os
import re
import shlex
import shutil
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, field, replace
from itertools import islice
from pathlib import Path
from typing import Any

from metalswarm.compose.builds.project_files import ProjectFiles
from metalswarm.compose.builds.spec import Build
from metalswarm.compose.meaning import ReadAs
from metalswarm.compose.output_cache import OutputCache
from metalswarm.compose.projects.built_images import tag_built_images
from metalswarm.compose.projects.program import FIXED_VARIABLES, Reading, find_compose, read_with_compose
from metalswarm.compose.source import Dotenv, Fault, Source, read_file, secret_values, unread_override
from metalswarm.compose.syntax.document import check_aliases, entries, read_document, texts, write_document
from metalswarm.compose.syntax.variables import escape, substitute
from metalswarm.compose.translating.container_routes import route_containers
from metalswarm.compose.translating.project_notes import (
    PASSWORD,
    build_commands,
    default_passwords,
    hidden_clients,
    refuse_defaults,
    undecodable_values,
    unknown_sections,
    unset_in_ports,
    used_defaults,
)
from metalswarm.compose.translating.renaming import replace_dots
from metalswarm.compose.translating.translated import (
    LARGEST_CONFIG,
    MOST_FILES,
    TOO_LARGE,
    Local,
    LocalFile,
    Translated,
)
from metalswarm.compose.translating.translation import local_paths, translate
from metalswarm.errors import SettingsError
from metalswarm.paths import is_dir, is_file, path_exists
from metalswarm.settings.problems import Problems
from metalswarm.settings.reading.yaml_files import decode
from metalswarm.settings.sections.docker import DockerStackSpec
from metalswarm.settings.values.keys import Path as Place

# Unlikely as a default, and valid in most places, such as a port.
_OTHER_VALUE = "48613"


@dataclass(frozen=True)
class Workspace:
    """The inputs that all Docker stacks of a cluster share.

    :ivar root: the project's folder.
    :ivar values: secrets by profile.
    :ivar left_out: of the contexts of builds.
    :ivar has_proxy: the cluster has `https`.
    """

    root: Path
    values: Mapping[str, str] = field(repr=False)
    left_out: ProjectFiles | None
    outputs: OutputCache | None
    has_proxy: bool


def read_project(
    name: str, spec: DockerStackSpec, workspace: Workspace, problems: Problems, place: Place
) -> Source | None:
    """Read the files of a Docker stack with Docker Compose. Return None after adding a problem.

    This machine must have that program. Settings that Swarm cannot run are in the result, so that they are
    listed with the problems of later checks.

    :param place: path of the stack in the settings.
    """
    root, before = workspace.root, len(problems.lines)
    given = secret_values(spec, workspace.values, problems, place)
    _check_builder(spec, problems, place)
    if len(problems.lines) > before:
        return None
    program = find_compose()
    assert program is not None
    project = _Project(program, name, spec, given, workspace)
    try:
        reading = project.read()
        renamed = replace_dots(name, reading.document)
        local = {path: _read_local(root, project.folder, path) for path in {*local_paths(reading.document)}}
        result = translate(name, reading.document, local, project.variables, one_host=spec.one_host)
    except SettingsError as error:
        problems.lines += map(project.source().masked, error.problems)
        problems.lines += filter(None, [project.unread])
        return None
    if workspace.has_proxy:
        route_containers(result)
    for key in given:
        if what := project.unused(key, reading.document):
            problems.add((*place, "secrets", key), what, "the name of a variable, or of a secret with `external: true`")
    result.faults += [*project.faults(reading), *undecodable_values(result, project.variables)]
    builds = _read_builds(result, project, workspace, problems) if spec.build else ()
    read_as = ReadAs.CHOSEN if spec.compose else ReadAs.COMPOSE
    source = replace(project.source(result), read_as=read_as, renamed=renamed, builds=builds, builder=spec.builder)
    notes = [
        *project.notes(reading),
        *result.notes,
        *hidden_clients(result, project.documents, renamed),
        *build_commands(result, spec),
    ]
    services = reading.document.get("services") or {}
    depends = {key: tuple(service.get("depends_on") or ()) for key, service in services.items()}
    return replace(source, depends=depends, notes=tuple(dict.fromkeys(notes)))


def _read_builds(result: Translated, project: _Project, workspace: Workspace, problems: Problems) -> tuple[Build, ...]:
    try:
        return tag_built_images(result, project.source(), workspace.root, project.folder, workspace.left_out)
    except SettingsError as error:
        problems.lines += error.problems
        return ()


def _check_builder(spec: DockerStackSpec, problems: Problems, place: Place) -> None:
    if spec.builder and not spec.build:
        problems.add((*place, "builder"), "has no effect", "together with `build: true`")
    if spec.build and not shutil.which("docker"):
        problems.add((*place, "build"), "needs the `docker` command on this machine, but no engine")


class _Project:
    """The files of a Docker stack: those of the settings, those that they include or extend, and `.env`."""

    def __init__(
        self, program: str, name: str, spec: DockerStackSpec, secrets: Mapping[str, str], workspace: Workspace
    ) -> None:
        self._program, self._name, self._secrets = program, name, secrets
        self._root, self._outputs = workspace.root, workspace.outputs
        self._files = [os.path.normpath(path) for path in spec.files]
        self._given = {**spec.environment, **secrets}
        self._environment = spec.environment
        self._texts: dict[str, str] = {}
        self._from_files: list[tuple[str, str]] = []
        self._env_files: list[str] = []
        self._cut: list[str] = []
        self._emptied: list[str] = []
        self._defaulted: list[str] = []
        self.documents: list[Mapping[str, Any]] = []
        self.first = self._files[0]
        self.folder = os.path.dirname(self.first)
        self.dotenv = Dotenv.beside(self._root, self.first)

    @property
    def variables(self) -> dict[str, str]:
        """Values of all variables. Those of the stack come first, then those of the first `.env`."""
        return {**dict(reversed(self._from_files)), **self._given}

    @property
    def unread(self) -> str:
        return unread_override(self._root, self.first, (*self._files, *self._texts))

    def read(self) -> Reading:
        """Return Compose's reading.

        :raises SettingsError: a file is missing or wrong.
        """
        self._read_variables(self.dotenv.path)
        for path in self._files:
            self._follow(path, self.folder)
        # An external secret may be too long for a variable.
        external = {name for document in self.documents for name in _external_secrets(document)}
        used = {name for text in self._texts.values() for name in re.findall(r"\$\{?(\w+)", text)}
        # Without braces, the `$` may be a character of a password.
        used |= {name for text in self._env_files for name in re.findall(r"\$\{(\w+)", text)}
        variables = {name: value for name, value in self._given.items() if name in used or name not in external}
        here = self._root / self.folder
        files = [os.path.relpath(self._root / path, here) for path in self._files]
        reading = self._run(self.first, files, variables)
        # Any other name is the rest of a value with a `$`.
        if {*reading.unset} - used and not (self._cut or self._emptied):
            self._cut.append("a value in an `env_file`")
        unset = tuple(name for name in reading.unset if name in used)

        def has_effect(*names: str) -> bool:
            """Return False for variables in an inactive profile, an unused default or a replaced value."""
            with suppress(SettingsError):
                return (
                    self._run(self.first, files, variables | dict.fromkeys(names, _OTHER_VALUE)).document
                    != reading.document
                )
            return True

        defaulted = default_passwords(self.documents, self._known, self.dotenv, self._env_files)
        self._defaulted = [*filter(has_effect, defaulted)]
        return replace(reading, unset=unset if unset and has_effect(*unset) else ())

    def _run(self, shown: str, files: list[str], variables: Mapping[str, str], text: str = "") -> Reading:
        try:
            return read_with_compose(
                self._program, self._name.lower(), self._root / self.folder, files, variables, text, self._outputs
            )
        except OSError as error:
            raise SettingsError([f"{shown}: Docker Compose cannot be started ({error.strerror})"]) from None
        except SettingsError as error:
            raise SettingsError([f"{shown}: {problem}" for problem in error.problems]) from None

    def _read_variables(self, path: str) -> None:
        """Have Compose parse a file of variables, if it exists. Version 2.26 has no command for that."""
        if is_file(self._root / path):
            service = {"image": "none", "env_file": [escape(str((self._root / path).resolve()))]}
            # A value that refers to another variable may differ between `${NAME}` and `env_file: .env`.
            names = sorted(self.dotenv.names) if path == self.dotenv.path else []
            services = {"variables": {"image": "none", "environment": names}, "values": service}
            text = write_document({"services": services})
            named = self._text_of(path)
            variables = {name: value for name, value in self._given.items() if name in named}
            reading = self._run(path, ["-"], variables, text)
            for unset in reading.unset:
                uses = re.findall(rf"^\s*(?:export\s+)?([\w.-]+)\s*=.*\$(\{{?){unset}\b", named, re.MULTILINE)
                # With braces, a variable is meant. Without, the `$` may be a character of a password.
                for key, brace in uses:
                    (self._emptied if brace else self._cut).append(f"{key} in {path}")
            for reader in services:
                found = reading.document["services"][reader].get("environment") or {}
                self._from_files += [(name, value) for name, value in found.items() if value is not None]

    def _text_of(self, env_file: str) -> str:
        try:
            return read_file(self._root / env_file).decode("utf-8-sig", "replace")
        except OSError as error:
            raise SettingsError([f"{env_file}: cannot be read ({error.strerror})"]) from None

    def _follow(self, path: str, base: str) -> None:
        """Read a Compose file and those that it names. Compose would download one that is not on this machine.

        :param base: directory that its relative paths begin in.
        """
        if path in self._texts:
            return
        try:
            text = decode(read_file(self._root / path))
            check_aliases(text)
            document = read_document(text)
        except OSError as error:
            what = f"cannot be read ({error.strerror}); allowed: a Compose file on this machine"
            raise SettingsError([f"{path}: {what}"]) from None
        except SettingsError as error:
            raise SettingsError([f"{path}: {problem}" for problem in error.problems]) from None
        if sections := [f"{path}: {problem}" for problem in unknown_sections(document)]:
            raise SettingsError(sections)
        self._texts[path] = text
        self.documents.append(document)
        for _, service in entries(document, "services"):
            # The other texts of the long syntax, such as `required`, name no file.
            env_files = self._paths(base, [*texts(service.get("env_file"))])
            self._env_files.append("\n".join(self._text_of(file) for file in env_files if is_file(self._root / file)))
            extends = service.get("extends")
            for file in self._paths(base, extends.get("file") if isinstance(extends, Mapping) else None):
                self._follow(file, os.path.dirname(file))
        included = document.get("include")
        for entry in included if isinstance(included, list) else ():
            keys = entry if isinstance(entry, Mapping) else {"path": entry}
            if files := self._paths(base, keys.get("path")):
                (folder, *_) = self._paths(base, keys.get("project_directory")) or [os.path.dirname(files[0])]
                for file in self._paths(base, keys.get("env_file")) or [os.path.join(folder, ".env")]:
                    self._read_variables(file)
                for file in files:
                    self._follow(file, folder)

    def _paths(self, base: str, written: Any) -> list[str]:
        paths = [one for one in (written if isinstance(written, list) else [written]) if isinstance(one, str)]
        return [os.path.normpath(os.path.join(base, substitute(text, self._known))) for text in paths]

    def unused(self, secret: str, document: Mapping[str, Any]) -> str:
        """Return why the value of a secret would reach no service; empty if it does."""
        if ((document.get("secrets") or {}).get(secret) or {}).get("file"):
            return "has a `file` in the Compose file"
        name = re.compile(rf"(?<![\w.-]){re.escape(secret)}(?![\w.])")
        is_named = any(map(name.search, self._texts.values()))
        # Through a file of variables.
        is_passed = write_document(self._secrets[secret])[1:-1] in write_document(document)
        return "" if is_named or is_passed else "is in none of the files"

    @property
    def _known(self) -> dict[str, str]:
        return {**FIXED_VARIABLES, "COMPOSE_PROJECT_NAME": self._name, **self.variables}

    def faults(self, reading: Reading) -> Iterator[Fault]:
        """Yield what would lose a password, or the address of a port."""
        given = "a value in that file, or in `environment` or `secrets` of the stack"
        if reading.unset and not self.dotenv.exists:
            # As in a new clone, where the update would take away the passwords.
            yield Fault((), f"no value for {', '.join(reading.unset)}, and there is no {self.dotenv.path}", given)
        elif passwords := ", ".join(filter(PASSWORD.search, reading.unset)):
            yield Fault((), f"no value for {passwords} in {self.dotenv.path}", f"{given}; it may be empty")
        elif addresses := ", ".join(unset_in_ports(self.documents, reading.unset)):
            harm = "a port would be open to everyone, or get a random number"
            what = f"no value for {addresses} in {self.dotenv.path}, so {harm}"
            yield Fault((), what, f"{given}; it may be empty")
        yield from refuse_defaults(self._defaulted, self.dotenv, ReadAs.COMPOSE)
        for what in self._cut:
            allowed = (
                "single quotes around the value to keep the word, `${NAME:-}` for an optional variable, or no such word"
            )
            yield Fault((), f"{what} would lose the word after its `$`, which is no variable", allowed)

    def notes(self, reading: Reading) -> Iterator[str]:
        if reading.unset:
            yield f"variables without a value are empty: {', '.join(reading.unset)}"
        yield from (f"{what} has a variable without a value, which is empty" for what in self._emptied)
        if not self.dotenv.exists:
            yield from used_defaults(self.documents, self._known, self.dotenv.path)
        if self.unread:
            yield self.unread
        listed = self._paths(self.folder, re.findall("[^:]+", self.variables.get("COMPOSE_FILE", "")))
        if listed and listed != self._files:
            yield "COMPOSE_FILE has no effect; list its files in `files` of the stack"
        used = {name for document in self.documents for name in _container_variables(document)}
        for name in sorted(used & FIXED_VARIABLES.keys() - self._given.keys()):
            yield (
                f"${name} is `{FIXED_VARIABLES[name]}`, not the value of your shell. Set it in `environment` of the "
                f"stack, or write $${name} for the variable of the container"
            )

    def source(self, result: Translated | None = None) -> Source:
        """Return the stack. Without a result, it only knows the values to keep out of messages."""
        document = result.document if result else {}
        names = [f"{self._name}_{name}" for section in document.values() for name in section]
        # Such a value gives nothing away, and would hide names that do not come from it.
        public = "\n".join([*self._texts.values(), *self._environment.values(), *self._texts, *names, "true false"])
        private = (*self._secrets.items(), *self._from_files)
        services = document.get("services", {}).values()
        commands = "\n".join(word for one in services for key in ("command", "entrypoint") for word in one.get(key, ()))
        return Source(
            self._name,
            {"compose.json": write_document(escape(document))},
            result.attached if result else {},
            secrets=self._secrets,
            written=self._texts,
            hidden=_names_by_value(
                ((name, form) for name, value in private for form in _forms(value, commands)), public
            ),
            unshown=_names_by_value(self._from_env_files(document), public),
            used_dotenv=self.dotenv.path if self.dotenv.names else "",
            missing_dotenv="" if self.dotenv.exists else self.dotenv.path,
            unread=self.unread,
            faults=tuple(result.faults) if result else (),
            implied=tuple(result.implied) if result else (),
        )

    def _from_env_files(self, document: Mapping[str, Any]) -> Iterator[tuple[str, str]]:
        """Yield the variables that a service does not assign itself. Compose does not tell where a value is from."""
        if not any("env_file" in text for text in self._texts.values()):
            return
        assigned = {pair for written in self.documents for pair in _assigned(written)}
        for service, keys in entries(document, "services"):
            for name, value in keys.get("environment", {}).items():
                if value and (service, name) not in assigned:
                    yield name, value


def _names_by_value(variables: Iterable[tuple[str, str]], public: str) -> dict[str, str]:
    """Return the names of the variables that have each value, except for the values in a public text."""
    names: dict[str, set[str]] = {}
    for name, value in variables:
        if value not in public:
            names.setdefault(value, set()).add(name)
    return {value: "|".join(sorted(equal)) for value, equal in names.items()}


def _assigned(document: Mapping[str, Any]) -> Iterator[tuple[str, str]]:
    """Yield the service and the name of each variable that has a value in `environment`."""
    for service, keys in entries(document, "services"):
        given = keys.get("environment")
        if isinstance(given, Mapping):
            yield from ((service, name) for name, value in given.items() if value)
        else:
            yield from ((service, text.partition("=")[0]) for text in texts(given) if "=" in text)


def _forms(value: str, commands: str) -> Iterator[str]:
    """Yield a value as the result may have it: whole, safe from Swarm's templates, and as the words of a command."""
    yield from (value, value.replace("{{", '{{"{{"}}'))
    # Depending on the quotes around the variable, Compose splits a value or drops these characters.
    words = re.split(r"""[\s"'\\;&|<>]""", value)
    with suppress(ValueError):
        words += shlex.split(value)
    words += [value.replace(sign, "") for sign in "\\'\""]
    yield from (word for word in words if word in commands)


def _container_variables(document: Mapping[str, Any]) -> Iterator[str]:
    """Yield the variables whose values reach a container, unlike those in paths of this machine."""
    for _, service in entries(document, "services"):
        keys = ("command", "entrypoint", "environment", "healthcheck", "labels", "working_dir")
        for text in texts([service.get(key) for key in keys]):
            yield from re.findall(r"\$\{?(\w+)", text.replace("$$", ""))


def _external_secrets(document: Mapping[str, Any]) -> Iterator[str]:
    return (name for name, entry in entries(document, "secrets") if entry.get("external"))


def _read_local(root: Path, folder: str, written: str) -> Local:
    """Read a file, or the files below a directory unless they are too many for configs."""
    path = os.path.normpath(os.path.join(folder, written))
    top = root / path
    if written.startswith("~"):
        return Local(written, error="it is in a home directory")
    try:
        if not is_dir(top):
            return Local(path, {"": _read_one(top)})
        found = list(islice(_files_below(top), MOST_FILES + 1))
        if len(found) > MOST_FILES:
            return Local(path, is_directory=True, error=f"it has more than {MOST_FILES} files")
        if any(file.stat().st_size >= LARGEST_CONFIG for file in found):
            return Local(path, is_directory=True, error=TOO_LARGE)
        return Local(path, {str(file.relative_to(top)): _read_one(file) for file in sorted(found)}, is_directory=True)
    except OSError as error:
        is_missing = isinstance(error, FileNotFoundError) and not path_exists(top)
        return Local(path, is_directory=os.path.isdir(top), error=str(error.strerror), is_missing=is_missing)


def _files_below(folder: Path) -> Iterator[Path]:
    for entry in folder.iterdir():
        yield from _files_below(entry) if is_dir(entry) else [entry]


def _read_one(path: Path) -> LocalFile:
    mode = path.stat().st_mode
    # To open a pipe would wait forever.
    if not is_file(path):
        raise OSError(0, f"{path.name} is not a regular file")
    return LocalFile(read_file(path), is_executable=bool(mode & 0o100), is_private=not mode & 0o044)
