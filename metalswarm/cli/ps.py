"""`metalswarm ps` lists the containers of services on all hosts."""

import json
from collections.abc import Iterator, Mapping, Sequence
from typing import Annotated, Literal

import typer

from metalswarm.cli import containers
from metalswarm.cli.arguments import ClusterName, StackName
from metalswarm.commands.containers.listing import Container
from metalswarm.commands.containers.usage import Usage, read_usage

app = typer.Typer()

_COLUMNS = ("Name", "Host", "Image", "State", "Restarts", "CPU", "Memory", "Error")
_Row = Mapping[str, str | int]


@app.command()
def ps(
    names: containers.Services = None,
    all_: Annotated[bool, typer.Option("--all", "-a", help="Include containers that have ended.")] = False,
    format_: Annotated[
        Literal["table", "json"], typer.Option("--format", help="With json, each line is one container.")
    ] = "table",
    quiet: Annotated[bool, typer.Option("--quiet", "-q", help="Print only container IDs.")] = False,
    services: Annotated[bool, typer.Option("--services", help="Print only the names of services.")] = False,
    status: Annotated[Literal["running", "exited"] | None, typer.Option(help="Only such containers.")] = None,
    cluster: ClusterName = None,
    stack: StackName = None,
) -> None:
    """List the containers of services, with host, image, restarts, CPU and memory."""
    with containers.open_swarm(stack, cluster) as swarm:
        listed = swarm.listing.containers(*swarm.listing.select(names or ()))
        shown = [container for container in listed if _is_shown(container, status, with_ended=all_)]
        if services:
            lines = sorted({container.service for container in shown})
        elif quiet:
            lines = [container.id for container in shown if container.id]
        else:
            usage = read_usage(swarm.ctx, shown)
            rows = [_row(container, usage.get(container.id, Usage()), swarm.listing.down) for container in shown]
            lines = [*map(json.dumps, rows)] if format_ == "json" else [*_table(rows)]
    for line in lines:
        typer.echo(line)


def _is_shown(container: Container, status: str | None, *, with_ended: bool) -> bool:
    if status == "running":
        return container.is_running
    if status == "exited":
        return not container.is_current
    return with_ended or container.is_current


def _row(container: Container, usage: Usage, down: set[str]) -> _Row:
    is_lost = container.host in down and container.task.state == "running"
    return {
        "Name": container.name,
        "Service": container.service,
        "ID": container.id,
        "Host": container.host,
        "Image": container.image,
        "State": "host down" if is_lost else container.task.state,
        "Restarts": container.restarts,
        "CPU": usage.cpu,
        "Memory": usage.memory,
        "Error": container.task.message,
    }


def _table(rows: Sequence[_Row]) -> Iterator[str]:
    """Yield lines that are never wrapped or cut, so that `grep` works."""
    columns = _COLUMNS if any(row["Error"] for row in rows) else _COLUMNS[:-1]
    cells = [[*map(str.upper, columns)], *([str(row[column]) or "-" for column in columns] for row in rows)]
    widths = [max(map(len, column)) for column in zip(*cells, strict=True)]
    for line in cells:
        yield "  ".join(map(str.ljust, line, widths, strict=False)).rstrip()
