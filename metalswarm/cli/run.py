"""`metalswarm run SERVICE [COMMAND]` runs a command in a new container with the settings of a service."""

from __future__ import annotations

import os
from typing import Annotated

import typer

from metalswarm.cli import containers
from metalswarm.commands.containers.execution import read_variables
from metalswarm.commands.containers.one_off import one_off
from metalswarm.commands.containers.one_off_plan import Request

app = typer.Typer()


@app.command(context_settings={"allow_interspersed_args": False})
def run(
    service: containers.Service,
    command: Annotated[list[str] | None, typer.Argument(help="Default: the service's command.")] = None,
    entrypoint: Annotated[str | None, typer.Option(help="Replace the entrypoint.")] = None,
    env: containers.Variables = None,
    no_tty: containers.NoTty = False,
    user: containers.User = None,
    workdir: containers.Workdir = None,
    write_volumes: Annotated[
        bool, typer.Option("--write-volumes", help="Let it write to the service's volumes and bind mounts.")
    ] = False,
    cluster: containers.ClusterName = None,
    stack: containers.StackName = None,
    habit: containers.Habit = False,
    always: Annotated[bool, typer.Option("--rm", "--no-deps", hidden=True)] = False,
) -> None:
    """Run a command in a new container with a service's image, variables, networks and secrets, then remove it.

    Options come before the service. The exit code is that of the command.
    """
    words, variables = containers.without_separator(command or ()), read_variables(env or (), os.environ)
    request = Request(words, entrypoint, variables, user, workdir, write_volumes)
    with (
        containers.open_swarm(stack, cluster) as swarm,
        one_off(swarm.ctx, swarm.cluster, swarm.listing, swarm.listing.service(service), request) as execution,
    ):
        code = containers.execute(swarm.ctx, execution, ["--interactive"], no_tty=no_tty)
    raise typer.Exit(code)
