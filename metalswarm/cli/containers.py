"""The options and connections that `ps`, `logs`, `exec` and `run` share."""

import sys
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Annotated

import typer

from metalswarm.cli.arguments import chosen_cluster
from metalswarm.cli.interrupt import begin_session
from metalswarm.cli.ssh import open_hosts, run_attached
from metalswarm.commands.containers.execution import Execution
from metalswarm.commands.containers.listing import Listing
from metalswarm.context import Context
from metalswarm.errors import Cancelled
from metalswarm.host.connection import connect
from metalswarm.project.stack import Stack, open_context
from metalswarm.swarm.managers import open_manager

Service = Annotated[str, typer.Argument(help="Service, with or without the name of its Docker stack.")]
Services = Annotated[
    list[str] | None, typer.Argument(metavar="[SERVICE]...", help="Services or Docker stacks; default: all.")
]
Index = Annotated[int | None, typer.Option(min=1, help="Number of the replica, as `ps` shows it.")]
Variables = Annotated[list[str] | None, typer.Option("--env", "-e", help="NAME=VALUE, or NAME of your shell.")]
User = Annotated[str | None, typer.Option("--user", "-u", help="Run as this user.")]
Workdir = Annotated[str | None, typer.Option("--workdir", "-w", help="Working directory in the container.")]
NoTty = Annotated[bool, typer.Option("--no-tty", "--no-TTY", "-T", help="No terminal, even if you have one.")]
Habit = Annotated[bool, typer.Option("--interactive", "-i", "--tty", "-t", hidden=True)]
"""As with Compose, these are the default."""


@dataclass(frozen=True)
class OpenSwarm:
    """A cluster, by its id, and the manager that has listed its containers."""

    ctx: Context
    cluster: str
    manager: str
    listing: Listing


@contextmanager
def open_swarm(stack: str | None, cluster: str | None) -> Iterator[OpenSwarm]:
    run = begin_session()
    fleet, credentials = open_hosts(stack)
    chosen = chosen_cluster(fleet, cluster)
    try:
        with open_context(fleet, credentials, run, Stack(stack)) as ctx:
            with open_manager(ctx, chosen) as (manager, _):
                swarm = OpenSwarm(ctx, chosen, manager.host, Listing.read(manager))
            yield swarm
    except Cancelled:
        raise typer.Exit(130) from None


def execute(ctx: Context, execution: Execution, options: Sequence[str], *, no_tty: bool) -> int:
    """Run a command in its container with this process's streams. Return its exit code."""
    tty = not no_tty and sys.stdin.isatty() and sys.stdout.isatty()
    session = connect(ctx, execution.container.host)
    line = execution.prepare(session, [*options, *given_options({"--tty": tty})])
    return run_attached(ctx, session, line, ["-tt"] if tty else [])


def given_options(values: Mapping[str, str | bool | None]) -> list[str]:
    """Return the options for a `docker` command, without those that have no value."""
    return [name if value is True else f"{name}={value}" for name, value in values.items() if value]


def without_separator(command: Sequence[str]) -> Sequence[str]:
    return command[1:] if command and command[0] == "--" else command
