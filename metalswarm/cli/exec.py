"""`metalswarm exec SERVICE COMMAND` runs a command in a running container, on whichever host it is."""

import os
from typing import Annotated

import typer

from metalswarm.cli import containers
from metalswarm.cli.arguments import ClusterName, StackName
from metalswarm.commands.containers.execution import Execution, read_variables

app = typer.Typer()


@app.command("exec", context_settings={"allow_interspersed_args": False})
def exec_(
    service: containers.Service,
    command: Annotated[list[str], typer.Argument(help="Program and its arguments.")],
    detach: Annotated[bool, typer.Option("--detach", "-d", help="Run it in the background.")] = False,
    env: containers.Variables = None,
    host: Annotated[str | None, typer.Option(help="Use a container on this host.")] = None,
    index: containers.Index = None,
    no_tty: containers.NoTty = False,
    privileged: Annotated[bool, typer.Option("--privileged", help="Give it all capabilities.")] = False,
    user: containers.User = None,
    workdir: containers.Workdir = None,
    cluster: ClusterName = None,
    stack: StackName = None,
    habit: containers.Habit = False,
) -> None:
    """Run a command in a running container of a service.

    Options come before the service. It exits with the command's code, or with 1 if the service is not running.
    """
    variables = read_variables(env or (), os.environ)
    flags = {"--detach": detach, "--interactive": not detach, "--privileged": privileged}
    options = containers.given_options({**flags, "--user": user, "--workdir": workdir})
    with containers.open_swarm(stack, cluster) as swarm:
        container = swarm.listing.running(swarm.listing.service(service), index, host)
        execution = Execution(container, containers.without_separator(command), variables)
        code = containers.execute(swarm.ctx, execution, options, no_tty=no_tty or detach)
    raise typer.Exit(code)
