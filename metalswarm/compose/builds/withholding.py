"""Which files a build does not get, because they may have secrets."""

import os
import re
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from enum import Enum, auto
from pathlib import Path, PurePosixPath
from typing import Any

from metalswarm.cluster.preview import names_in_short
from metalswarm.compose.builds.checkout import Checkout
from metalswarm.compose.builds.ignore import IgnoreRules, literal

WITHHELD = "withheld"
"""Key of a Docker stack's plan: the withheld paths, by the `.dockerignore` that can decide about them."""

_SECRET_NAME = re.compile(
    r"(\.env[-_.](?!.*(example|sample|template|dist)$).+|.*\.(env|dump|p12|pfx|tfstate)"
    r"|\.(envrc|git-credentials|netrc|npmrc|pgpass|pypirc))"
    r"(~|\.(backup|bak|old|orig|bz2|gz|xz|zst))*"
)
_SECRET_PATHS = (".aws/credentials", ".docker/config.json", ".kube/config")
# A PEM file, a block in YAML, or the JSON file of a service account. Code that only mentions the header does not match.
_PRIVATE_KEY = re.compile(
    rb'(^ *|": ?")-----BEGIN [A-Z0-9 ]*PRIVATE KEY( BLOCK)?-----(\s|\\n|[\w-]+: .*\n)+[A-Za-z0-9+/]{40}', re.MULTILINE
)
_SEARCHED_BYTES = 64 * 1024


class Reason(Enum):
    KNOWN = auto()
    """The Compose files use the file as a secret."""
    SUSPECT = auto()
    """Its name or its content suggests a secret."""
    IGNORED = auto()
    """Git ignores it."""


@dataclass(frozen=True)
class Withheld:
    """A file or directory that a build does not get, although `.dockerignore` admits it.

    :ivar may_be_needed: it looks like a part of the application, so only the user can decide.
    """

    path: str
    reason: Reason
    may_be_needed: bool = False


def withhold(
    directory: Path, paths: Sequence[str], rules: IgnoreRules, checkout: Checkout, known: Collection[str]
) -> tuple[list[str], list[Withheld]]:
    """Return the paths that a build gets, and what it does not get. Directories end with a slash.

    :param known: files that the Compose files use as secrets.
    """
    kept: list[str] = []
    withheld: dict[str, Withheld] = {}
    for path in paths:
        name = path.rstrip("/")
        top = _ignored_top(name, checkout.ignored)
        if rules.asks_for(path):
            kept.append(path)
        elif path in known:
            if (directory / path).lstat().st_size:
                withheld[path] = Withheld(path, Reason.KNOWN)
        elif top and not rules.asks_within(top, name):
            if path == name:
                # Generated code and libraries are in directories like `dist`; the caches of tools are hidden ones.
                withheld[top] = Withheld(top, Reason.IGNORED, top != name and not os.path.basename(top).startswith("."))
        elif path == name and _looks_secret(directory / path):
            withheld[path] = Withheld(path, Reason.SUSPECT, path in checkout.tracked)
        else:
            kept.append(path)
    return kept, [*withheld.values()]


def _ignored_top(path: str, ignored: Collection[str]) -> str:
    """Return the highest directory above a path that git ignores, or the path itself, or nothing."""
    if not ignored:
        return ""
    return next((above for above in (*map(str, reversed(PurePosixPath(path).parents)), path) if above in ignored), "")


def _looks_secret(file: Path) -> bool:
    if file.is_symlink():
        return False
    with file.open("rb") as opened:
        start = opened.read(_SEARCHED_BYTES)
    has_secret_name = _SECRET_NAME.fullmatch(file.name) or any(map(file.match, _SECRET_PATHS))
    return bool(start and (has_secret_name or (b"PRIVATE KEY" in start and _PRIVATE_KEY.search(start))))


def decision(paths: Iterable[str], rules: str) -> str:
    """Return the edit that decides about withheld paths.

    :param rules: path of the context's .dockerignore.
    """
    lines = " and ".join(f"`{literal(path)}`" for path in paths)
    return f"{lines} to {rules}, with a `!` before each line whose files the build needs"


def lost_build_files(last: Mapping[str, Mapping[str, Any]], now: Mapping[str, Mapping[str, Any]]) -> Iterator[str]:
    """Yield a refusal for each running stack whose images were built with files that are withheld now."""
    for stack in sorted(last.keys() & now.keys()):
        was, will = last[stack], now[stack]
        if WITHHELD in was or not was.get("built") or was["built"] == will.get("built"):
            continue
        for rules, paths in will.get(WITHHELD, {}).items():
            yield (
                f"the running images of stack {stack} may contain {names_in_short(paths)}, which builds no longer get "
                f"by default\n  next: add {decision(paths, rules)}. Replace each secret that the old images contain"
            )
