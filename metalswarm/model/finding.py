"""Findings of checks, and their cures as data."""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from enum import IntEnum
from itertools import groupby
from typing import Any


class Severity(IntEnum):
    NOTE = 1
    """Nothing is wrong."""
    WARNING = 2
    """Nothing is broken yet, so no exit code changes."""
    FAULT = 3
    """A command that sees it fails, and a preview refuses."""


@dataclass(frozen=True)
class Run:
    """A command that a person types on the workstation.

    :ivar command: its program and subcommand, like `pulumi up`. The option for the stack follows them.
    :ivar arguments: as typed in a shell.
    :ivar has_stack: the command acts on a stack, by default on the selected one.
    """

    command: str
    arguments: str = ""
    has_stack: bool = True

    @classmethod
    def on_host(cls, host: str, script: str) -> Run:
        """Return the command that runs a script as root on a host of the inventory."""
        return cls("metalswarm ssh", f"{host} {shlex.quote(script)}")

    def typed(self, stack: str = "") -> str:
        option = f" --stack {stack}" if stack and self.has_stack else ""
        space = "" if self.arguments[:1] in ("", ")", ";", "\n") else " "
        return f"{self.command}{option}{space}{self.arguments}"

    def __str__(self) -> str:
        return f"`{self.typed()}`"


UPDATE = Run("pulumi up")
REFRESH = Run("pulumi up", "--refresh")
"""The state does not know what happened since the last update, so an update without a refresh would change nothing."""
STATUS = Run("metalswarm status")
DOCTOR = Run("metalswarm doctor")


@dataclass(frozen=True)
class Edit:
    """A change of a setting, which the next update applies.

    :ivar path: empty if a person must choose the setting.
    :ivar value: in YAML; None removes the setting.
    :ivar words: replace the usual wording.
    """

    path: str
    value: str | None
    file: str = "the stack file"
    words: str = ""

    def __str__(self) -> str:
        if self.words:
            return self.words
        if self.value is None:
            return f"remove `{self.path}` from {self.file}"
        return f"set `{self.path}: {self.value}` in {self.file}"


@dataclass(frozen=True)
class Look:
    """Work that only a person can do, like checking a cable."""

    text: str

    def __str__(self) -> str:
        return self.text


@dataclass(frozen=True, init=False)
class Cure:
    """Actions in their order, with the words between them.

    A part is words, an action, another cure, or a template string of these: `Cure(t"run {REFRESH}: it starts {name}")`.

    :ivar remark: explanations and alternatives, which follow the cure but are no part of it.
    """

    parts: tuple[str | Run | Edit | Look, ...]
    remark: tuple[str | Run | Edit | Look, ...]

    def __init__(self, *parts: Run | Edit | Look | Cure | Iterable[Any], remark: Iterable[Any] = ()) -> None:
        flat, after = list(_flatten(parts)), list(_flatten([remark]))
        # A cure at the end keeps its remark. One in the middle is followed by more, so all of it counts.
        if flat and isinstance(last := flat[-1], Cure):
            flat, after = [*flat[:-1], *last.parts], [*last.remark, *after]
        object.__setattr__(self, "parts", _joined(flat))
        object.__setattr__(self, "remark", _joined(after))

    @classmethod
    def from_text(cls, advice: str) -> Cure:
        """Read advice that exists only as text: that of an error, or what a health check prints.

        The cure ends with the first sentence, or before an alternative.
        """
        masked = QUOTED.sub(lambda quoted: "x" * len(quoted[0]), advice)
        end = min((place for place in map(masked.find, (". ", "; or ")) if place >= 0), default=len(advice))
        if edit := _IN_SETTINGS.search(masked[:end]):
            before, after = advice[: edit.start()], advice[edit.end() : end]
            return cls(before, Edit("", None, edit[1], words=edit[0]), after, remark=advice[end:])
        return cls(advice[:end], remark=advice[end:])

    @classmethod
    def join(cls, words: str, parts: Iterable[str | Run | Edit | Look | Cure]) -> Cure:
        """Put `words` between all parts that are not empty."""
        return cls([(words, part) if number else part for number, part in enumerate(filter(None, parts))])

    @property
    def actions(self) -> list[Run | Edit | Look]:
        return [part for part in self.parts if not isinstance(part, str)]

    def with_update(self) -> Cure:
        """Add the update to a cure that only edits settings. Errors of an update leave it out."""
        if any(isinstance(part, Edit) for part in self.parts) and not any(map(_is_update, self.parts)):
            return Cure(self.parts, ", then run ", UPDATE, remark=self.remark)
        return self

    def before_update(self, command: Run) -> Cure:
        """Add a command that must run before the first update."""
        parts = [*self.parts, *self.remark]
        first = next((number for number, part in enumerate(parts) if _is_update(part)), None)
        if first is None:
            return self
        nested: list[Any] = [*parts[:first], (command, " and ", parts[first]), *parts[first + 1 :]]
        return Cure(nested[: len(self.parts)], remark=nested[len(self.parts) :])

    def text(self, stack: str = "") -> str:
        """:param stack: for commands that must name it."""
        parts = (*self.parts, *self.remark)
        return "".join(f"`{part.typed(stack)}`" if isinstance(part, Run) else str(part) for part in parts)

    def __str__(self) -> str:
        return self.text()

    def __bool__(self) -> bool:
        return bool(self.parts or self.remark)


@dataclass(frozen=True)
class Finding:
    """Result of a check.

    :ivar code: short and stable name of the rule, like `crash-loop`. Programs and tests compare it, never the text.
    :ivar subject: what the finding is about, like `service shop_web`.
    :ivar text: the whole line that a command prints, so it names the subject. It may quote the output of a program.
    """

    code: str
    subject: str
    severity: Severity
    text: str
    cure: Cure | None = None

    @classmethod
    def fault(cls, code: str, subject: str, text: str, cure: Cure | None = None) -> Finding:
        return cls(code, subject, Severity.FAULT, text, cure)

    @classmethod
    def warning(cls, code: str, subject: str, text: str, cure: Cure | None = None) -> Finding:
        return cls(code, subject, Severity.WARNING, text, cure)

    def next_step(self, stack: str = "") -> str:
        """Return the cure as text; empty without one."""
        return self.cure.text(stack) if self.cure else ""

    def to_dict(self, stack: str = "") -> dict[str, str]:
        known = {"code": self.code, "subject": self.subject, "severity": self.severity.name.lower()}
        return {**known, "text": self.text, "next_step": self.next_step(stack)}


QUOTED = re.compile(r"`[^`]+`")
_IN_SETTINGS = re.compile(r"\b(?:in|from) (the (?:inventory|stack file))\b")
# Options of `metalswarm ssh` come before the host.
_OF_A_STACK = re.compile(
    r"\b(?:pulumi (?:cancel|config set|destroy|preview|refresh|state (?:remove|rename|untaint)|up)|"
    r"metalswarm (?:bmc password|image push|image remove|"
    r"backup|console|consul|context|discover|doctor|heal|known_hosts|measure|plan|power|recover|report|restore|scale|"
    r"exec|logs|ps|run|ssh|status|volume (?:accept|backup|ls|password|prune|purge|restore|snapshots)))"
    r"(?= [^);]|[);`\n])"
)


def _is_update(part: object) -> bool:
    return isinstance(part, Run) and part.command == UPDATE.command


def _flatten(parts: Iterable[Any]) -> Iterator[str | Run | Edit | Look | Cure]:
    for part in parts:
        if isinstance(part, (str, Run, Edit, Look, Cure)):
            yield from [part] if part else []
        elif isinstance(part, Iterable):
            yield from _flatten(part)
        # An interpolation of a template string, whose class the Python of a host lacks.
        elif isinstance(part.value, (Run, Edit, Look, Cure)):
            yield part.value
        else:
            yield format(part.value, part.format_spec)


def _joined(parts: Iterable[str | Run | Edit | Look | Cure]) -> tuple[str | Run | Edit | Look, ...]:
    """Merge neighbouring words, so that equal cures have equal parts."""
    simple = [each for part in parts for each in ((*part.parts, *part.remark) if isinstance(part, Cure) else (part,))]
    joined: list[str | Run | Edit | Look] = []
    for is_words, group in groupby(simple, lambda part: isinstance(part, str)):
        neighbours = list(group)
        joined += _with_commands("".join(map(str, neighbours))) if is_words else neighbours
    return tuple(filter(None, joined))


def _with_commands(words: str) -> Iterator[str | Run]:
    """Find the commands in advice that is text. Typed without its stack, one would change the selected stack."""
    start = 0
    for quoted in QUOTED.finditer(words):
        if command := _OF_A_STACK.search(quoted[0]):
            yield words[start : quoted.start()]
            yield Run(quoted[0][1 : command.end()], quoted[0][command.end() : -1].removeprefix(" "))
            start = quoted.end()
    yield words[start:]
