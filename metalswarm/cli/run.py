"""`metalswarm run SERVICE [COMMAND]` runs a command in a new container with the settings of a service."""

import os
from typing import Annotated, Any

import typer

from metalswarm.cli import containers
from metalswarm.cli.arguments import ClusterName, StackName
from metalswarm.commands.containers.execution import read_variables
from metalswarm.commands.containers.one_off import one_off
from metalswarm.commands.containers.one_off_plan import Port, Request

app = typer.Typer()


def _refused(*names: str, reason: str) -> Any:
    """Return an option of `docker compose run` that explains why it has no counterpart here."""

    def refuse(value: object) -> None:
        if value:
            raise typer.BadParameter(f"is not supported, because {reason}")

    return typer.Option(*names, hidden=True, callback=refuse)


_DETACH = _refused(
    "--detach",
    "-d",
    reason="the container ends with this command. For work that outlasts your session, add a job to the Compose file",
)
_VOLUME = _refused(
    "--volume",
    "-v",
    reason="the container runs on a server, which lacks your files. Pass them as in `metalswarm run db psql <dump.sql`",
)
_SERVICE_PORTS = _refused("--service-ports", "-P", reason="the service uses its ports. Choose others with --publish")
_BUILD = _refused("--build", reason="the deployed image is used. `pulumi up` builds and deploys a new one")


@app.command(context_settings={"allow_interspersed_args": False})
def run(
    service: containers.Service,
    command: Annotated[list[str] | None, typer.Argument(help="Default: the service's command.")] = None,
    entrypoint: Annotated[str | None, typer.Option(help="Replace the entrypoint.")] = None,
    env: containers.Variables = None,
    no_tty: containers.NoTty = False,
    user: containers.User = None,
    workdir: containers.Workdir = None,
    publish: Annotated[
        list[str] | None, typer.Option("--publish", "-p", help="Publish a port on its host, as in 8080:80.")
    ] = None,
    write_volumes: Annotated[
        bool, typer.Option("--write-volumes", help="Let it write to the service's volumes and bind mounts.")
    ] = False,
    cluster: ClusterName = None,
    stack: StackName = None,
    habit: containers.Habit = False,
    always: Annotated[bool, typer.Option("--rm", "--no-deps", hidden=True)] = False,
    detach: Annotated[bool, _DETACH] = False,
    volume: Annotated[str | None, _VOLUME] = None,
    service_ports: Annotated[bool, _SERVICE_PORTS] = False,
    build: Annotated[bool, _BUILD] = False,
) -> None:
    """Run a command in a new container with a service's image, variables, networks and secrets, then remove it.

    Options come before the service. It exits with the command's code.
    """
    words, variables = containers.without_separator(command or ()), read_variables(env or (), os.environ)
    request = Request(words, entrypoint, variables, user, workdir, write_volumes, [*map(Port.parse, publish or ())])
    with (
        containers.open_swarm(stack, cluster) as swarm,
        one_off(swarm.ctx, swarm.cluster, swarm.listing, swarm.listing.service(service), request) as execution,
    ):
        code = containers.execute(swarm.ctx, execution, ["--interactive"], no_tty=no_tty)
    raise typer.Exit(code)
