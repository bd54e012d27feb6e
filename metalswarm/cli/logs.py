"""`metalswarm logs` prints the output of services from all hosts."""

from collections.abc import Iterable, Iterator, Sequence
from typing import Annotated

import typer

from metalswarm.cli import containers
from metalswarm.cli.arguments import ClusterName, StackName
from metalswarm.cli.ssh import run_attached
from metalswarm.commands.containers.logs import LogLine, follow_command, read_logs
from metalswarm.errors import ClusterError
from metalswarm.host.connection import connect
from metalswarm.model.service import Service
from metalswarm.swarm.managers import open_manager
from metalswarm.swarm.supervision.scheduled import saved_output

app = typer.Typer()


@app.command()
def logs(
    names: containers.Services = None,
    follow: Annotated[bool, typer.Option("--follow", "-f", help="Keep printing, until Ctrl-C.")] = False,
    index: containers.Index = None,
    no_log_prefix: Annotated[bool, typer.Option("--no-log-prefix", help="Leave out replica and host.")] = False,
    since: Annotated[str | None, typer.Option(help="From this time, like 2027-01-02T13:00:00Z or 30m.")] = None,
    tail: Annotated[str, typer.Option("--tail", "-n", help="Number of lines from the end of each log.")] = "all",
    timestamps: Annotated[bool, typer.Option("--timestamps", "-t", help="Show the time of each line.")] = False,
    until: Annotated[str | None, typer.Option(help="Up to this time.")] = None,
    cluster: ClusterName = None,
    stack: StackName = None,
    no_color: Annotated[bool, typer.Option("--no-color", hidden=True)] = False,
) -> None:
    """Print the output of services, including crashed and replaced containers.

    Exit code 1: some logs could not be read.
    """
    if tail != "all" and not tail.isdecimal():
        raise typer.BadParameter("a number, or all", param_hint="--tail")
    if follow and until:
        raise typer.BadParameter("not together with --follow", param_hint="--until")

    def show(lines: Iterable[LogLine]) -> None:
        for line in lines:
            typer.echo(line.shown(prefix=not no_log_prefix, timestamps=timestamps))

    options = containers.given_options({"--tail": tail, "--since": since, "--until": until})
    with containers.open_swarm(stack, cluster) as swarm:
        services = swarm.listing.select(names or ())
        if not (since or until):
            show(_last_runs(swarm, services, tail))
        if follow and services:
            options += containers.given_options({"--raw": no_log_prefix, "--timestamps": timestamps})
            raise typer.Exit(_follow(swarm, services, index, options))
        lines, missing = _read(swarm, services, index, options)
    show(lines)
    for name, cause in sorted(missing.items()):
        typer.echo(f"the logs of {name} are missing: {cause}", err=True)
    raise typer.Exit(1 if missing else 0)


def _last_runs(swarm: containers.OpenSwarm, services: Sequence[Service], tail: str) -> Iterator[LogLine]:
    """Yield the saved output of scheduled jobs, whose containers are gone. It has no times."""
    with open_manager(swarm.ctx, swarm.cluster) as (manager, _):
        for service in services:
            lines = saved_output(manager, service).splitlines()
            first = 0 if tail == "all" else max(0, len(lines) - int(tail))
            yield from (LogLine("", f"{service.name} (last run)", line.encode()) for line in lines[first:])


def _read(
    swarm: containers.OpenSwarm, services: Sequence[Service], index: int | None, options: Sequence[str]
) -> tuple[list[LogLine], dict[str, str]]:
    chosen = [container for container in swarm.listing.containers(*services) if index in (None, container.index)]
    if index and not chosen:
        raise ClusterError(f"there is no replica {index}", next_step="run `metalswarm ps --all`, which lists them")
    return read_logs(swarm.ctx, chosen, swarm.listing.down, options)


def _follow(swarm: containers.OpenSwarm, services: Sequence[Service], index: int | None, options: Sequence[str]) -> int:
    subjects = [swarm.listing.running(service, index).task.id if index else service.id for service in services]
    return run_attached(swarm.ctx, connect(swarm.ctx, swarm.manager), follow_command(subjects, options), ["-n"])
