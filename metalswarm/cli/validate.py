"""`metalswarm validate` checks settings files without Pulumi and without contacting a host."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path
from typing import Annotated

import typer

from metalswarm.compose.normal_form import has_docker, normalise_here
from metalswarm.compose.prepare import prepare_stacks
from metalswarm.errors import SettingsError
from metalswarm.settings.spec import Fleet
from metalswarm.settings.validate import validate_files

app = typer.Typer(pretty_exceptions_enable=False)

# Secrets are not needed for a check. Where a file uses one as a number or a password, this is valid too.
_SECRET = "0" * 12
_NO_DOCKER = (
    "The docker command is missing here, so a manager checks the services before an update. "
    "To check them here, install version 23 or newer; it needs no engine"
)


@app.command(
    help="Check stack files (Pulumi.<stack>.yaml) with their Compose files, included files and inventory files, and "
    "list all problems. With several stack files, also find servers that two of them use."
)
def validate(
    files: Annotated[list[Path], typer.Argument(help="stack files, included files or inventory files")],
    root: Annotated[
        Path | None,
        typer.Option(exists=True, file_okay=False, help="project directory; default: that of a stack file"),
    ] = None,
) -> None:
    checked, claims = validate_files(files, root=root)
    failed = bool(claims)
    for file in checked:
        error, notes = (file.error, ()) if file.fleet is None else _check_compose_files(file.fleet, file.root)
        failed = failed or error is not None
        typer.echo(f"{file.path}: {error or file.says}", err=error is not None)
        for note in notes:
            typer.echo(f"  {note}")
    for claim in claims:
        typer.echo(claim, err=True)
    clusters = [cluster for file in checked if file.fleet for cluster in file.fleet.clusters.values()]
    if any(cluster.stacks or cluster.workloads for cluster in clusters) and not has_docker():
        typer.echo(_NO_DOCKER)
    if failed:
        raise typer.Exit(1)


def _check_compose_files(fleet: Fleet, root: Path) -> tuple[SettingsError | None, Sequence[str]]:
    """Return the problems of all Docker stacks, and lines about what Swarm ignores."""
    problems: list[str] = []
    notes: list[str] = []
    for name, cluster in fleet.clusters.items():
        values = dict.fromkeys(cluster.secrets, _SECRET)
        try:
            notes += prepare_stacks(fleet, name, root, values, normalise=normalise_here if has_docker() else None).notes
        except SettingsError as error:
            problems += error.problems
    return SettingsError(problems) if problems else None, notes
