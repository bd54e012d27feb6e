"""Findings of checks, and their cures as data."""

from __future__ import annotations

import shlex
from dataclasses import dataclass
from enum import IntEnum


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
        option = f"--stack {stack}" if stack and self.has_stack else ""
        return " ".join(filter(None, (self.command, option, self.arguments)))


@dataclass(frozen=True)
class Edit:
    """A change of a setting, which the next update applies.

    :ivar value: in YAML; None deletes the setting.
    """

    path: str
    value: str | None
    file: str = "the stack file"

    def __str__(self) -> str:
        if self.value is None:
            return f"delete `{self.path}` from {self.file}"
        return f"set `{self.path}: {self.value}` in {self.file}"


@dataclass(frozen=True)
class Look:
    """Work that only a person can do, like checking a cable."""

    text: str

    def __str__(self) -> str:
        return self.text


class Cure:
    """Actions in their order, with the words between them.

    :ivar remark: explanations and alternatives, which follow the cure but are no part of it.
    """

    def __init__(self, *parts: str | Run | Edit | Look, remark: tuple[str | Run | Edit, ...] = ()) -> None:
        self.parts, self.remark = parts, remark

    @property
    def actions(self) -> list[Run | Edit | Look]:
        return [part for part in self.parts if not isinstance(part, str)]

    def text(self, stack: str = "") -> str:
        """:param stack: for commands that must name it."""
        parts = (*self.parts, *self.remark)
        return "".join(f"`{part.typed(stack)}`" if isinstance(part, Run) else str(part) for part in parts)


@dataclass(frozen=True)
class Finding:
    """Result of a check.

    :ivar code: short and stable name of the rule, like `crash-loop`. Programs and tests compare it, never the text.
    :ivar subject: what the finding is about, like `service shop_web`.
    """

    code: str
    subject: str
    severity: Severity
    text: str
    cure: Cure | None = None
