"""`metalswarm restore CLUSTER FILE` restores a backup when no manager or server is left to recover."""

from __future__ import annotations

from pathlib import Path
from typing import Annotated

import typer

from metalswarm.manual import manual

__all__ = ["app"]

app = typer.Typer()


_HELP = "Replace the cluster's Consul data or its swarm by a backup. Read `No server left` in {page} first."


@app.command(help=_HELP.format(page=manual("recovery.md")))
def restore(
    cluster: Annotated[str, typer.Argument(help="Name of the cluster in the settings.")],
    file: Annotated[Path, typer.Argument(help="A file from `metalswarm backup`.")],
    yes: Annotated[bool, typer.Option("--yes", help="Do not ask for confirmation.")] = False,
    stack: Annotated[str | None, typer.Option(help="Stack; default: the selected one.")] = None,
) -> None:
    from metalswarm.backup.backup import BackupKind, read_label
    from metalswarm.backup.recover import check_restore, restore_consul, restore_swarm
    from metalswarm.cli.arguments import ask_unlock_key, context_of

    with context_of(stack, cluster) as (ctx, id_):
        sealed = file.read_bytes()
        label = read_label(sealed)
        typer.echo(f"{label.kind} of {label.cluster}, taken on {label.host} at {label.taken}", err=True)
        if not yes:
            check_restore(ctx, id_, label, sealed)
            typer.confirm(f"Replace the current {label.kind} data of {cluster}?", abort=True)
        if label.kind is BackupKind.CONSUL:
            typer.echo(f"Consul of {cluster} was restored through {restore_consul(ctx, id_, sealed)}")
        else:
            swarm = restore_swarm(ctx, id_, label.host, sealed, ask_key=ask_unlock_key)
            typer.echo(f"{label.host} is the only manager of the swarm {swarm}")
