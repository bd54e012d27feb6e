"""The question before a command interrupts something."""

import select
import sys
from typing import TYPE_CHECKING

import typer

if TYPE_CHECKING:
    from metalswarm.wait import Run

_SLICE = 0.2  # seconds between two checks for a cancelled run


def confirm(question: str, run: Run) -> None:
    """Ask the operator. Unlike `typer.confirm`, this ends when a signal cancels the run."""
    typer.echo(f"{question} [y/N]: ", nl=False, err=True)
    while not (run.cancel.is_set() or select.select([sys.stdin], [], [], _SLICE)[0]):
        continue
    if run.cancel.is_set() or sys.stdin.readline().strip().lower() not in ("y", "yes"):
        raise typer.Abort
