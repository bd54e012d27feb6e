"""`metalswarm console HOST` connects the terminal to the serial console of a server."""

import os
import select
import termios
import tty
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from typing import Annotated

import typer

from metalswarm.cli.arguments import Host, StackName, bmc_of
from metalswarm.wait import Run
lazy from metalswarm.bmc.ipmi.console import SerialConsole

_ESCAPE = b"\x1d"  # Ctrl-], as in telnet
_INTERRUPTED = 130
_SLICE = 0.2  # seconds between two checks for a cancelled run
# Firmware menus change these, and the session may end in the middle: colours, cursor, line wrap, character set.
_NORMAL_SCREEN = b"\x1b[0m\x1b[?25h\x1b[?7h\x1b(B\x0f"

app = typer.Typer()


@app.command()
def console(
    host: Host,
    force: Annotated[bool, typer.Option("--force", help="Take over a console that somebody else has open.")] = False,
    stack: StackName = None,
) -> None:
    """Open the serial console of a server through its BMC (IPMI Serial over LAN).

    Ctrl-] closes it. All other keys, including Ctrl-C, go to the server.
    """
    with bmc_of(stack, host) as (ctx, address):
        deadline = ctx.run.deadline(ctx.fleet.deadlines.bmc)
        with ctx.bmcs.console(address, deadline=deadline, force=force) as opened, _raw_terminal() as raw:
            keys = "Press Enter for a prompt, Ctrl-] to close it.\r" if raw else "Ctrl-C closes it."
            typer.echo(f"{host}: serial console is open. {keys}", err=True)
            _connect(opened, ctx.run)
    if ctx.run.cancel.is_set():
        raise typer.Exit(_INTERRUPTED)
    typer.echo(f"{host}: serial console is closed", err=True)


@contextmanager
def _raw_terminal() -> Iterator[bool]:
    """Pass each key on as it is, and restore the terminal at the end. Return False without a terminal."""
    if not os.isatty(0):
        yield False
        return
    before = termios.tcgetattr(0)
    try:
        tty.setraw(0)
        yield True
    finally:
        with suppress(termios.error, OSError):  # the terminal may have been closed
            termios.tcsetattr(0, termios.TCSAFLUSH, before)
            if os.isatty(1):
                os.write(1, _NORMAL_SCREEN + b"\n")


def _connect(opened: SerialConsole, run: Run) -> None:
    """Copy keys and output until the escape key or a signal. After the end of the input, only output is copied."""
    sources, unsent = [0, opened.fileno()], b""
    while not run.cancel.is_set():
        if 0 in select.select(sources, [], [], _SLICE)[0]:
            keys = os.read(0, 4096)
            if not keys:
                sources.remove(0)
            unsent += keys
        unsent, escape, _ = unsent.partition(_ESCAPE)
        unsent = unsent[opened.write(unsent) :]
        output = opened.read(0)
        while output:
            output = output[os.write(1, output) :]
        if escape:
            return
