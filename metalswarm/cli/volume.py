"""`metalswarm volume` lists the copies of volumes on all hosts, and deletes or accepts those that were left behind."""

import json
import sys
from collections.abc import Collection, Iterator
from contextlib import contextmanager
from typing import Annotated

import typer
from rich.console import Console
from rich.table import Table

from metalswarm.cli import volume_backups
from metalswarm.cli.arguments import Host, StackName, Yes, open_named_stack
from metalswarm.cli.interrupt import begin_run, confirm
from metalswarm.cli.streams import exit_on_failures
from metalswarm.errors import InputError
from metalswarm.settings.sections.requirements import spell_size
lazy from metalswarm.context import Context
lazy from metalswarm.settings.validate import named_hosts
lazy from metalswarm.volumes.inspecting import leftovers
lazy from metalswarm.volumes.inspecting.listing import Listing, list_copies
lazy from metalswarm.volumes.inspecting.listing import prune as delete
lazy from metalswarm.volumes.records.lock import answering_clusters, locked_for_command
lazy from metalswarm.volumes.stock.census import measure_copies
lazy from metalswarm.volumes.stock.census_spec import DATA

app = typer.Typer(no_args_is_help=True, help="List, back up and restore volumes.")
app.add_typer(volume_backups.app)


@app.command()
def ls(
    volumes: volume_backups.Volumes = None,
    as_json: Annotated[bool, typer.Option("--json", help="Print one JSON document.")] = False,
    stack: StackName = None,
) -> None:
    """List every copy of every named volume, with its host, size and last write.

    Exit code 1: a host or a cluster was not asked or has not answered, so the list may be incomplete.
    """
    with open_named_stack(stack, begin_run()) as ctx:
        listing = _list(ctx, volumes or ())
    rows = [one.to_dict() for one in listing.copies]
    if as_json:
        typer.echo(json.dumps({"copies": rows, "gaps": listing.gaps}, indent=2))
    else:
        keys = ("volume", "cluster", "host", "directory", "state", "bytes", "last_write", "from")
        table = Table("volume", "cluster", "host", "directory", "state", "size", "last write", "from", box=None)
        table.pad_edge = False
        for row in rows:
            row["bytes"] = row["bytes"] is not None and spell_size(row["bytes"])
            table.add_row(*(str(row[key] or "-") for key in keys))
        Console(width=None if sys.stdout.isatty() else 200, highlight=False, markup=False).print(table)
    exit_on_failures(listing.gaps)


@app.command()
def prune(
    volumes: volume_backups.Volumes = None,
    dry_run: Annotated[bool, typer.Option("--dry-run", help="Only list the copies that would be deleted.")] = False,
    stack: StackName = None,
) -> None:
    """Delete the copies that are proved to be outdated, and the remains of interrupted moves.

    Exit code 1: a host or a cluster was not asked or has not answered, so more copies may be outdated.
    """
    with open_named_stack(stack, begin_run(), writes=not dry_run) as ctx:
        records = answering_clusters(ctx)
        unlocked = ctx.fleet.clusters.keys() - {record.cluster for record in records}
        spared = {host.name for cluster in unlocked for host in ctx.fleet.members(cluster)}
        with locked_for_command(ctx, () if dry_run else records, "metalswarm volume prune") as check:
            listing = _list(ctx, volumes or ())
            outdated = [one for one in listing.copies if one.prunable and one.copy.host not in spared]
            check()
            for one in outdated if dry_run else delete(ctx, outdated):
                what = f"{one.copy.volume}/{one.copy.directory} ({one.usage or one.state})"
                typer.echo(f"{one.copy.host}: {'would delete' if dry_run else 'deleted'} {what}")
                check()
    if not outdated:
        typer.echo("no copy is proved to be outdated")
    for one in listing.copies:
        if one.copy.kind is not DATA and one not in outdated:
            typer.echo(
                f"{one.copy.host}: kept {one.copy.volume}/{one.copy.directory}, which is not proved to be outdated"
            )
    exit_on_failures(listing.gaps)


@app.command()
def purge(host: Host, yes: Yes = False, stack: StackName = None) -> None:
    """Delete all named volumes on a host that has left its stack, or is a spare of this one.

    The command lists them and asks first. Docker need not run on the host. Bind mounts are not deleted.
    """
    with _left_on(host, stack) as (ctx, left):
        if not left.names:
            typer.echo(f"{host}: has no named volumes")
            return
        _show(ctx, left)
        if left.with_data and not yes:
            confirm(f"Delete these volumes of {left.owner} from {host} for good?", ctx.run)
        leftovers.purge(ctx, left)
    typer.echo(f"{host}: deleted {', '.join(left.names)}")


@app.command()
def accept(host: Host, yes: Yes = False, stack: StackName = None) -> None:
    """Let this stack use the volumes that another stack has left on a host.

    The command lists them and asks first. The next update takes the host over, with the latest copy of each volume.
    """
    with _left_on(host, stack) as (ctx, left):
        if left.owner == ctx.fleet.owner or not left.with_data:
            typer.echo(f"{host}: has no volumes of another stack")
            return
        _show(ctx, left)
        if not yes:
            confirm(f"Let the services of {ctx.fleet.owner} use this data of {left.owner}?", ctx.run)
        leftovers.accept(ctx, left)
    typer.echo(f"{host}: its volumes belong to {ctx.fleet.owner} now")


@contextmanager
def _left_on(host: str, stack: str | None) -> Iterator[tuple[Context, leftovers.Leftovers]]:
    with open_named_stack(stack, begin_run(), writes=True) as ctx:
        named_hosts(ctx.fleet, [host])
        yield ctx, leftovers.find_leftovers(ctx, host)


def _show(ctx: Context, left: leftovers.Leftovers) -> None:
    usage = measure_copies(ctx, left.copies)
    for name in left.with_data:
        typer.echo(f"{left.host}: volume {left.describe(name)} of {left.owner}")
        for copy in usage:
            if copy.volume == name:
                typer.echo(f"  {copy.directory}: {usage[copy]}")


def _list(ctx: Context, volumes: Collection[str]) -> Listing:
    """Ask the hosts.

    :raises InputError: all have answered, and none has one of the volumes.
    """
    listing = list_copies(ctx, volumes)
    unknown = sorted({*volumes} - {one.copy.volume for one in listing.copies})
    if unknown and not listing.gaps:
        raise InputError(
            [f"VOLUME = {one}: is on no host; allowed: a name in `metalswarm volume ls`" for one in unknown]
        )
    return listing
