"""Cancellation of commands by Ctrl-C, at the next wait and not in the middle of a change."""

import select
import signal
import sys

import typer

from metalswarm.wait import Run

_SLICE = 0.2  # seconds between two checks for a cancelled run


def begin_run(*, tells: bool = True) -> Run:
    """Start a run that Ctrl-C cancels.

    :param tells: write progress to standard error.
    """
    run = Run(progress=lambda line: typer.echo(line, err=True)) if tells else Run()
    signal.signal(signal.SIGINT, lambda *_: run.cancel.set())
    return run


def begin_session(*more: signal.Signals) -> Run:
    """Start a run that also cleans up after `kill`, a closed terminal, and these signals."""
    run = begin_run()
    for number in (signal.SIGTERM, signal.SIGHUP, *more):
        signal.signal(number, signal.getsignal(signal.SIGINT))
    return run


def confirm(question: str, run: Run) -> None:
    """Ask the operator. Unlike `typer.confirm`, this ends when a signal cancels the run."""
    typer.echo(f"{question} [y/N]: ", nl=False, err=True)
    while not (run.cancel.is_set() or select.select([sys.stdin], [], [], _SLICE)[0]):
        continue
    if run.cancel.is_set() or sys.stdin.readline().strip().lower() not in ("y", "yes"):
        raise typer.Abort
