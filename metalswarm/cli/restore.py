"""`metalswarm restore CLUSTER [FILE]` restores backups when no manager or server is left to recover."""

from pathlib import Path
from typing import Annotated

import typer

from metalswarm.cli.arguments import Cluster, StackName, Yes, ask_unlock_key, context_of
from metalswarm.local.manual import manual
lazy from metalswarm.commands.cluster_backup.backup import backup_folder
lazy from metalswarm.commands.cluster_backup.restore import Backup, newest_backups, plan_restore
lazy from metalswarm.commands.cluster_backup.restore import restore as carry_out
lazy from metalswarm.commands.cluster_backup.scheduled import fetch_scheduled
lazy from metalswarm.project.pulumi_cli import project_folder
lazy from metalswarm.stored.host_records import HostRecords

app = typer.Typer()


_HELP = "Replace the cluster's Consul data and its swarm by backups. Read `All managers lost` in {page} first."


@app.command(help=_HELP.format(page=manual("failures/lost-cluster.md")))
def restore(
    cluster: Cluster,
    file: Annotated[
        Path | None, typer.Argument(help="A file from `metalswarm backup`; default: the newest of both kinds.")
    ] = None,
    yes: Yes = False,
    stack: StackName = None,
) -> None:
    with context_of(stack, cluster, writes=True) as (ctx, id_):
        root, fleet = project_folder(), ctx.fleet
        folder, records = backup_folder(fleet, id_, root), HostRecords(fleet.data(root).records)
        if not file:
            fetch_scheduled(ctx, id_, folder, records)
        backups = [Backup.read(file)] if file else newest_backups(folder, fleet.owner, id_)
        for label in (one.label for one in backups):
            typer.echo(f"{label.kind} of {label.cluster}, taken on {label.host} at {label.taken}", err=True)
        plan = plan_restore(ctx, id_, backups)
        for line in plan.lines():
            typer.echo(line, err=True)
        if not yes:
            kinds = " and ".join(one.label.kind for one in backups)
            typer.confirm(f"Replace the current {kinds} data of {cluster}?", abort=True)
        for line in carry_out(ctx, id_, plan, records, ask_key=ask_unlock_key):
            typer.echo(line)
