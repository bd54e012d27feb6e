"""Advice of a run, as the user of this shell can type it.

`pulumi up --stack` may run for another stack than the selected one. The PATH of the shell may lack `metalswarm`,
because Pulumi itself finds the Python environment of a project.
"""

import shlex
import shutil
import subprocess
import sys
from contextlib import suppress
from dataclasses import dataclass
from functools import cache
from pathlib import Path

from metalswarm.advice import naming_program, naming_stack
from metalswarm.errors import SettingsError
from metalswarm.paths import path_exists
from metalswarm.runtime.command import cli_process
from metalswarm.runtime.command.cli_process import ask_pulumi

_SECONDS = 20


@dataclass
class _Run:
    """The run that this process takes part in.

    :ivar stack: present name of its stack; empty until the engine has told it.
    """

    stack: str = ""

    def stack_of(self, owner: str) -> str:
        """Return the name by which Pulumi knows the stack. A renamed stack has another name in `owner`."""
        return self.stack or owner.rpartition("/")[2]


RUN = _Run()


def for_stack(text: str, stack: str) -> str:
    """Add the stack to each command between backticks if another one is selected. Typed as it is, it would change that.

    :param stack: name of the stack of this run.
    """
    typed = _typed()
    named = naming_stack(text, typed or stack)
    if named != text and (_selected() if typed else _selected().rpartition("/")[2]) not in ("", typed or stack):
        text = named
    return naming_program(text, _program()) if "`" in text else text


def full_name(stack: str) -> str:
    """Return the name by which the Pulumi CLI finds the stack of this run, with its organisation.

    :raises SettingsError: it is unknown. Another organisation may have a stack of the same name.
    """
    name = stack_of_command()
    if name.rpartition("/")[2] != stack:
        raise SettingsError([f"stack {stack}: its organisation is unknown, because the Pulumi command cannot be read"])
    return name


def stack_of_command() -> str:
    """Return the stack that the Pulumi command names, or else the selected one. Empty if it is unknown."""
    return (_typed() or _selected()) if cli_process.find_cli() else ""


def _typed() -> str:
    """Return the value of `--stack` in the Pulumi command; empty without one."""
    cli = cli_process.find_cli()
    return cli.stack if cli else ""


@cache
def _program() -> str:
    """Return what starts the command `metalswarm` in the shell that has started Pulumi."""
    own = Path(sys.prefix, "bin", "metalswarm")
    cli = cli_process.find_cli()
    if shutil.which("metalswarm", path=cli.path if cli else None) or not path_exists(own):
        return "metalswarm"
    return shlex.quote(str(own.relative_to(Path.cwd()) if own.is_relative_to(Path.cwd()) else own))


@cache
def _selected() -> str:
    """Return the project's selected stack; empty if there is none, or if the Pulumi CLI does not tell."""
    with suppress(OSError, subprocess.SubprocessError):
        return ask_pulumi("stack", "--show-name", seconds=_SECONDS).strip()
    return ""
