"""`metalswarm backup CLUSTER` writes an encrypted backup of Consul and the swarm."""

from pathlib import Path
from typing import Annotated

import typer

app = typer.Typer()


@app.command()
def backup(
    cluster: Annotated[str, typer.Argument(help="Name of the cluster in the configuration.")],
    to: Annotated[Path | None, typer.Option(help="Directory for the files; default: the configured one.")] = None,
    stack: Annotated[str | None, typer.Option(help="Stack; default: the selected one.")] = None,
) -> None:
    """Write a snapshot of Consul and the raft directory of the leading manager, both encrypted.

    The data of services is not included. For that, see `metalswarm volume backup`.
    """
    from metalswarm.cli.arguments import context_of
    from metalswarm.commands.cluster_backup.backup import back_up, backup_folder
    from metalswarm.local.local_files import check_folder
    from metalswarm.project.pulumi_cli import project_folder

    with context_of(stack, cluster) as (ctx, id_):
        folder = to or backup_folder(ctx.fleet, id_, project_folder())
        check_folder(folder, "backups", files=False)
        report = back_up(ctx, id_, folder)
    for path in report.files:
        typer.echo(path)
