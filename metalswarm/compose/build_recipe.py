"""From the key `build` of a service, as Compose has read it, to a :class:`Recipe`."""

from __future__ import annotations

import os
import re
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from metalswarm.compose.builds.context import BuildContext
from metalswarm.compose.builds.ignore import IgnoreRules, literal
from metalswarm.compose.builds.spec import Recipe
from metalswarm.compose.source import read_file

_OPTIONS = {"target": "--target", "labels": "--label"}
_HINTS = {
    "cache_from": "--cache-from",
    "cache_to": "--cache-to",
    "extra_hosts": "--add-host",
    "network": "--network",
    "no_cache": "--no-cache",
    "pull": "--pull",
    "shm_size": "--shm-size",
    "ssh": "--ssh",
}
_READ = ("additional_contexts", "args", "context", "dockerfile", "dockerfile_inline", "secrets")
# The hosts decide the platform, and the inputs the tag.
_NEEDLESS = ("platforms", "tags")
_KEYS = sorted([*_OPTIONS, *_HINTS, *_READ, *_NEEDLESS])
_REMOTE = re.compile(r"[\w+-]+://|git@|service:|github\.com/")
# These have secrets or change during an update, so no `!` in .dockerignore brings them back.
_PRIVATE = ("**/.metalswarm", "**/.pulumi")
_OF_PROJECT = ("Pulumi.*.yaml", ".envrc", ".venv", "__pycache__")


class BadBuild(Exception):
    """A key below `build` that needs an edit."""

    def __init__(self, key: str, what: str, allowed: str) -> None:
        self.key, self.what, self.allowed = key, what, allowed


@dataclass
class RecipeReader:
    """Reads the recipes of one Docker stack. A context that several services share is read once.

    :ivar root: the project's directory.
    :ivar folder: in which relative paths begin.
    :ivar unneeded: files that describe the deployment. Only a `!` in .dockerignore adds them to a context.
    :ivar private: directories that no context gets.
    :ivar secrets: content of the top-level secrets that this machine has, by name.
    """

    root: Path
    folder: Path
    unneeded: Collection[str]
    private: Collection[Path]
    secrets: Mapping[str, bytes] = field(repr=False)
    _contexts: dict[tuple[Path, Path], BuildContext] = field(default_factory=dict)

    def read(self, keys: Mapping[str, Any]) -> Recipe:
        """Return the recipe.

        :raises BadBuild: with the first fault.
        """
        for key in keys:
            if key not in _KEYS and not key.startswith("x-"):
                raise BadBuild(key, "is not supported", ", ".join(_KEYS))
        directory = self._directory("context", keys.get("context", "."))
        dockerfile = directory / keys.get("dockerfile", "Dockerfile")
        text = keys.get("dockerfile_inline", "").encode() or _read_dockerfile(dockerfile)
        _check_target(keys.get("target", ""), text)
        image_contexts, local_contexts = self._more_contexts(keys.get("additional_contexts", {}))
        return Recipe(
            self._context("context", directory, Path(f"{dockerfile}.dockerignore")),
            text,
            arguments={name: value for name, value in keys.get("args", {}).items() if value is not None},
            options=(*_flags(keys, _OPTIONS), *image_contexts),
            hints=tuple(_flags(keys, _HINTS)),
            secrets=dict(map(self._secret, keys.get("secrets", ()))),
            more_contexts=local_contexts,
        )

    def _more_contexts(self, contexts: Mapping[str, str]) -> tuple[list[str], dict[str, BuildContext]]:
        options, local = [], {}
        for name, place in contexts.items():
            if place.startswith("docker-image://"):
                options.append(f"--build-context={name}={place}")
            else:
                local[name] = self._context("additional_contexts", self._directory("additional_contexts", place))
        return options, local

    def _directory(self, key: str, written: str) -> Path:
        if _REMOTE.match(written):
            raise BadBuild(key, "is not on this machine, so a preview cannot see its changes", "a directory")
        if not (self.folder / written).is_dir():
            raise BadBuild(key, f"{written} is no directory", "a directory, relative to the Compose file")
        return (self.folder / written).resolve()

    def _context(self, key: str, directory: Path, own_rules: Path | None = None) -> BuildContext:
        file = own_rules if own_rules and own_rules.is_file() else directory / ".dockerignore"
        if (directory, file) not in self._contexts:
            try:
                self._contexts[directory, file] = BuildContext.read(directory, self._rules(directory, file))
            except OSError as error:
                what = f"{error.filename} cannot be read ({error.strerror})"
                raise BadBuild(key, what, "readable files, and those that .dockerignore lists") from None
            except ValueError as error:
                raise BadBuild(key, str(error), "paths with *, **, ? and [a-z]") from None
        return self._contexts[directory, file]

    def _rules(self, directory: Path, file: Path) -> IgnoreRules:
        def pattern(path: str) -> str:
            return literal(os.path.relpath(self.root.resolve() / path, directory))

        written = read_file(file).decode("utf-8-sig", "replace").splitlines() if file.is_file() else []
        # With these, each commit and each change of `replicas` would be a new image.
        usual = ["**/.git", "**/__pycache__", *map(pattern, self.unneeded)]
        private = [pattern(str(path.resolve())) for path in self.private]
        return IgnoreRules([*usual, *written, *_PRIVATE, *private, *(f"{pattern('.')}/{name}" for name in _OF_PROJECT)])

    def _secret(self, used: Mapping[str, str]) -> tuple[str, bytes]:
        name = used["source"]
        if name not in self.secrets:
            allowed = "a secret with `file` or `environment`, or one in `secrets` of the stack"
            raise BadBuild("secrets", f"{name} has no value on this machine", allowed)
        return used.get("target") or name, self.secrets[name]


def key_of(flag: str) -> str:
    """Return the key below `build` that an option of `docker build` comes from."""
    flags = {**_OPTIONS, **_HINTS, "additional_contexts": "--build-context"}
    return next(key for key in flags if flags[key] == flag)


def _read_dockerfile(path: Path) -> bytes:
    try:
        return read_file(path).replace(b"\r\n", b"\n")
    except OSError as error:
        what = f"{path.name} cannot be read ({error.strerror})"
        raise BadBuild("dockerfile", what, "a path relative to the build's context") from None


def _check_target(target: str, dockerfile: bytes) -> None:
    text = re.sub(r"\\[ \t]*\n", "", dockerfile.decode("utf-8-sig", "replace").lower())
    stages = re.findall(r"^\s*from\s.*\sas\s+(\S+)", text, re.MULTILINE)
    if target and target.lower() not in stages:
        raise BadBuild("target", f"{target} is no stage of the Dockerfile", ", ".join(stages) or "no target")


def _flags(keys: Mapping[str, Any], flags: Mapping[str, str]) -> Iterator[str]:
    for key, flag in flags.items():
        value = keys.get(key)
        if isinstance(value, Mapping):
            yield from (f"{flag}={name}={text}" for name, text in value.items())
        elif isinstance(value, list):
            yield from (f"{flag}={text}" for text in value)
        elif value is True:
            yield flag
        elif value:
            yield f"{flag}={value}"
