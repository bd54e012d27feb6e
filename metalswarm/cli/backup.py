"""`metalswarm backup CLUSTER` writes an encrypted backup of Consul and the swarm."""

from pathlib import Path
from typing import Annotated

import typer

from metalswarm.cli.arguments import Cluster, StackName, context_of
lazy from metalswarm.commands.cluster_backup.backup import back_up, backup_folder
lazy from metalswarm.local.local_files import check_folder
lazy from metalswarm.project.pulumi_cli import project_folder

app = typer.Typer()


@app.command()
def backup(
    cluster: Cluster,
    to: Annotated[Path | None, typer.Option(help="Directory for the files; default: the configured one.")] = None,
    stack: StackName = None,
) -> None:
    """Write a snapshot of Consul and the raft directory of the leading manager, both encrypted.

    The data of services is not included. For that, see `metalswarm volume backup`.
    """
    with context_of(stack, cluster) as (ctx, id_):
        folder = to or backup_folder(ctx.fleet, id_, project_folder())
        check_folder(folder, "backups", files=False)
        files = back_up(ctx, id_, folder)
    for path in files:
        typer.echo(path)
