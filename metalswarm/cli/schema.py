"""`metalswarm schema` writes the JSON schemas with which editors check settings files."""

from enum import StrEnum
from pathlib import Path
from typing import Annotated

import typer

from metalswarm.settings.validate import KINDS, schema_text

app = typer.Typer(pretty_exceptions_enable=False)

Kind = StrEnum("Kind", {kind.upper(): kind for kind in KINDS})  # type: ignore[misc]  # typer wants an enum


@app.command(help="Print the JSON schema of a kind of configuration file, or write all of them into a directory.")
def schema(
    kind: Annotated[Kind | None, typer.Argument(help="fleet: an included file; stack: Pulumi.<stack>.yaml")] = None,
    write: Annotated[Path | None, typer.Option(help="directory for one <kind>.json per kind")] = None,
) -> None:
    if (kind is None) == (write is None):
        raise typer.BadParameter("name a kind to print, or a directory with --write")
    if kind is not None:
        typer.echo(schema_text(kind.value), nl=False)
    if write is not None:
        write.mkdir(parents=True, exist_ok=True)
        for name in KINDS:
            (write / f"{name}.json").write_text(schema_text(name), encoding="utf-8")
            typer.echo(write / f"{name}.json")
