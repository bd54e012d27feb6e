"""From the key `build` of a service, as Compose has read it, to a :class:`Recipe`."""

import os
import re
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

from metalswarm.compose.builds.checkout import GitFailed
from metalswarm.compose.builds.context import BuildContext, TooDeep
from metalswarm.compose.builds.ignore import IgnoreRules, literal
from metalswarm.compose.builds.spec import Recipe
from metalswarm.compose.source import read_file
from metalswarm.paths import is_dir, is_file, path_exists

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
_ATTESTATIONS = ("provenance", "sbom")
_KEYS = sorted([*_OPTIONS, *_HINTS, *_READ, *_NEEDLESS, *_ATTESTATIONS])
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
    :ivar secret_files: a context gets one only if a `!` in .dockerignore has its name.
    :ivar contexts: those that have been read, by their directory and the file with their rules.
    """

    root: Path
    folder: Path
    unneeded: Collection[str]
    private: Collection[Path]
    secrets: Mapping[str, bytes] = field(repr=False)
    secret_files: Collection[Path] = ()
    contexts: dict[tuple[Path, Path], BuildContext] = field(default_factory=dict)

    def read(self, keys: Mapping[str, Any]) -> Recipe:
        """Return the recipe.

        :raises BadBuild: with the first fault.
        """
        _check_keys(keys)
        directory = self._directory("context", keys.get("context", "."))
        dockerfile = _find_dockerfile(directory, keys.get("dockerfile", "Dockerfile"))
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
            if place.startswith(("docker-image://", "service:")):
                options.append(f"--build-context={name}={place}")
            else:
                local[name] = self._context("additional_contexts", self._directory("additional_contexts", place))
        return options, local

    def _directory(self, key: str, written: str) -> Path:
        if _REMOTE.match(written):
            raise BadBuild(key, "is not on this machine, so a preview cannot see its changes", "a directory")
        if not is_dir(self.folder / written):
            raise BadBuild(key, f"{written} is no directory", "a directory, relative to the Compose file")
        return (self.folder / written).resolve()

    def _context(self, key: str, directory: Path, own_rules: Path | None = None) -> BuildContext:
        file = own_rules if own_rules and is_file(own_rules) else directory / ".dockerignore"
        if (directory, file) not in self.contexts:
            try:
                context = self._read_context(directory, self._rules(directory, file))
            except OSError as error:
                what = f"{error.filename} cannot be read ({error.strerror})"
                raise BadBuild(key, what, "readable files, and files that .dockerignore lists") from None
            except GitFailed as error:
                what = f"could not find out which files git ignores ({error})"
                raise BadBuild(key, what, "a directory in which `git status` works") from None
            except TooDeep as error:
                raise BadBuild(key, str(error), "fewer levels, or that directory in .dockerignore") from None
            except ValueError as error:
                raise BadBuild(key, str(error), "paths with *, **, ? and [a-z]") from None
            self.contexts[directory, file] = replace(context, rules=os.path.relpath(file, self.root.resolve()))
        return self.contexts[directory, file]

    def _read_context(self, directory: Path, rules: IgnoreRules) -> BuildContext:
        # The patterns for `unneeded` miss a file with a symbolic link on its way.
        written = (Path(os.path.normpath(self.root.resolve() / path)) for path in self.unneeded)
        linked = [path for path in written if _real(path.parent) != path.parent or path.is_symlink()]
        files = {*self.secret_files, *linked}
        real = {path for file in files for path in (_real(file), _real(file.parent) / file.name)}
        secret = {os.path.relpath(path, directory) for path in real}
        transient = {f"{os.path.relpath(above, directory)}/" for path in self.private for above in _real(path).parents}
        return BuildContext.read(directory, rules, secret=secret, transient=transient)

    def _rules(self, directory: Path, file: Path) -> IgnoreRules:
        def pattern(path: str) -> str:
            return literal(os.path.relpath(self.root.resolve() / path, directory))

        written = read_file(file).decode("utf-8-sig", "replace").splitlines() if is_file(file) else []
        # With these, each commit and each change of `replicas` would be a new image.
        usual = ["**/.git", "**/__pycache__", *map(pattern, self.unneeded)]
        private = [pattern(str(path.resolve())) for path in self.private]
        of_project = [f"{pattern('.')}/{name}" for name in _OF_PROJECT]
        return IgnoreRules(written, before=usual, after=[*_PRIVATE, *private, *of_project])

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


def _real(path: Path) -> Path:
    """Unlike `Path.resolve`, accept a loop of links."""
    return Path(os.path.realpath(path))


def _check_keys(keys: Mapping[str, Any]) -> None:
    for key, value in keys.items():
        if key not in _KEYS and not key.startswith("x-"):
            raise BadBuild(key, "is not supported", ", ".join(_KEYS))
        if key in _ATTESTATIONS and str(value).lower() != "false":
            raise BadBuild(key, "asks for an attestation, which Docker's classic image store cannot hold", "false")


def _find_dockerfile(directory: Path, name: str) -> Path:
    """Docker also takes the default name in lower case."""
    if name == "Dockerfile" and not path_exists(directory / name) and is_file(directory / "dockerfile"):
        return directory / "dockerfile"
    return directory / name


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
