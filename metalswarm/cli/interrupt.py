"""Cancellation of commands by Ctrl-C, at the next wait and not in the middle of a change."""

import signal

import typer

from metalswarm.wait import Run


def begin_run(*, tells: bool = True) -> Run:
    """Start a run that Ctrl-C cancels.

    :param tells: write progress to standard error.
    """
    run = Run(progress=lambda line: typer.echo(line, err=True)) if tells else Run()
    signal.signal(signal.SIGINT, lambda *_: run.cancel.set())
    return run
