"""`metalswarm report` writes a page about a stack."""

import os
from datetime import UTC, datetime
from pathlib import Path
from typing import Annotated

import typer

from metalswarm.cli.arguments import StackName
from metalswarm.cli.status import observe_stack
from metalswarm.errors import InputError
from metalswarm.local.local_files import write_file
from metalswarm.paths import is_dir
lazy from metalswarm.commands.report.facts import page_of
lazy from metalswarm.commands.report.page import render_page
lazy from metalswarm.project.pulumi_cli import project_folder
lazy from metalswarm.stored.update_logs import read_logs

app = typer.Typer()


@app.command()
def report(
    output: Annotated[
        Path | None,
        typer.Option(
            "--output", "-o", dir_okay=False, help="File to write; default: STACK.html, in CI below the data directory."
        ),
    ] = None,
    stack: StackName = None,
) -> None:
    """Write an HTML file with racks, clusters, services and the last update. It opens in any browser, also offline.

    The command asks what `metalswarm status` asks, and changes nothing on the hosts.
    """
    if output and not is_dir(output.parent):
        raise InputError(
            [f"--output = {output}: {output.parent} is not a directory; allowed: a file in an existing directory"]
        )
    last, found = observe_stack(stack)
    data = last.fleet.data(project_folder())
    logs = read_logs(data.updates)
    now = datetime.now(UTC).astimezone()
    needs = {resource.urn: resource.needs for resource in last.state.resources}
    page = page_of(last.fleet, found, logs[0] if logs else (), needs, now)
    path = output or Path(f"{page.stack}.html")
    # A later job attaches the page. The checkout of this one may be gone by then.
    if not output and (outputs := os.environ.get("GITHUB_OUTPUT")):
        path = data.path.resolve() / "pages" / path
        with Path(outputs).open("a", encoding="utf-8") as file:
            file.write(f"pages={path.parent}\n")
    write_file(path, render_page(page))
    typer.echo(f"wrote {path}")
