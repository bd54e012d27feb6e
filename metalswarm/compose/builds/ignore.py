"""The rules of `.dockerignore`. Unlike those of git, they begin at the top, and `!` works below any directory."""

import posixpath
import re
from collections.abc import Iterable
from dataclasses import dataclass

_TOKEN = re.compile(r"\*\*/?|\\.|\[[^\]]+\]|.")
_WILDCARDS = {"*": "[^/]*", "?": "[^/]", "**": "(?:.*/)?", "**/": "(?:.*/)?"}
_SPECIAL = re.compile(r"[*?[\\]")


@dataclass(frozen=True)
class _Rule:
    """One line.

    :ivar itself: the paths that its pattern matches.
    :ivar paths: these, and all paths below them.
    :ivar prefix: its text before the first wildcard.
    :ivar has_name: the last part of its pattern has no wildcard.
    """

    itself: re.Pattern[str]
    paths: re.Pattern[str]
    prefix: str
    has_name: bool
    is_exception: bool


class IgnoreRules:
    """Decides which paths are left out of a build's context.

    By Docker's manual, the last rule that matches wins. Its builders differ: they skip a rule that changes nothing for
    a directory, and so do not apply it to the paths below. A path is left out if either of the two says so.

    :param lines: of `.dockerignore`.
    :param before, after: Metalswarm's own lines.
    :raises ValueError: a line is no pattern.
    """

    def __init__(self, lines: Iterable[str], *, before: Iterable[str] = (), after: Iterable[str] = ()) -> None:
        self._written = _read_rules(lines)
        self._rules = [*_read_rules(before), *self._written, *_read_rules(after)]
        self._applied: dict[str, list[int]] = {"": []}

    def excludes(self, path: str) -> bool:
        last = next((rule for rule in reversed(self._rules) if rule.paths.fullmatch(path)), None)
        if last is None or not last.is_exception:
            return last is not None
        applied = self._applied_by_docker(path)
        return bool(applied) and not self._written[applied[-1]].is_exception

    def _applied_by_docker(self, path: str) -> list[int]:
        """Return the numbers of the rules that count for a path: those of its directory, and each that changes it."""
        if path not in self._applied:
            of_directory, applied, is_excluded = self._applied_by_docker(posixpath.dirname(path)), [], False
            for number, rule in enumerate(self._written):
                if number in of_directory or (rule.is_exception == is_excluded and rule.itself.fullmatch(path)):
                    applied.append(number)
                    is_excluded = not rule.is_exception
            self._applied[path] = applied
        return self._applied[path]

    def asks_for(self, file: str) -> bool:
        """Return True if a `!` line has the name of this very file, and not only its directory or a wildcard."""
        return any(rule.is_exception and rule.has_name and rule.itself.fullmatch(file) for rule in self._written)

    def asks_within(self, top: str, path: str) -> bool:
        """Return True if a `!` line admits a path in `top`, but not everything beside `top`."""
        neighbour = posixpath.join(posixpath.dirname(top), "\0")
        return any(
            rule.is_exception and rule.paths.fullmatch(path) and not rule.paths.fullmatch(neighbour)
            for rule in self._written
        )

    def excludes_all_below(self, directory: str) -> bool:
        """Return True if a directory need not be read."""
        below = f"{directory}/"
        for rule in reversed(self._rules):
            if rule.is_exception and (rule.prefix.startswith(below) or below.startswith(rule.prefix)):
                return False
            if rule.paths.fullmatch(directory):
                return True
        return False


def literal(path: str) -> str:
    """Return the pattern that matches this path."""
    return re.sub(r"[*?[\\!#]", r"\\\g<0>", path)


def _read_rules(lines: Iterable[str]) -> list[_Rule]:
    return [_read_rule(line.strip()) for line in lines if line.strip() and not line.startswith("#")]


def _read_rule(line: str) -> _Rule:
    pattern = posixpath.normpath(line.removeprefix("!").strip()).lstrip("/")
    tokens = _TOKEN.findall(pattern)
    parts = [*map(_expression, tokens)]
    if tokens[-1:] == ["**"]:
        parts[-1] = ".*"
    elif pattern.startswith("**") and tokens[0] == "**" and not _SPECIAL.search(pattern[2:]):
        parts[0] = ".*"  # Docker compares only the end of the path with a pattern like `**.log`
    try:
        itself, paths = (re.compile("".join(parts) + below, re.DOTALL) for below in ("", "(?:/.*)?"))
    except re.error:
        raise ValueError(f"{line} in .dockerignore is not a valid pattern") from None
    has_name = not _SPECIAL.search(re.sub(r"\\.", "", posixpath.basename(pattern)))
    return _Rule(itself, paths, _SPECIAL.split(pattern)[0], has_name, is_exception=line.startswith("!"))


def _expression(token: str) -> str:
    if token.startswith("["):
        return token
    return _WILDCARDS.get(token) or re.escape(token[-1])
