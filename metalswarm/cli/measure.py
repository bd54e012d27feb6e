"""`metalswarm measure HOST...` measures hosts, and compares with the last time."""

import sys
from collections.abc import Mapping
from typing import Annotated

import typer
lazy from rich.console import Console
lazy from rich.table import Table

from metalswarm.cli.arguments import StackName
from metalswarm.cli.interrupt import begin_run
lazy from metalswarm.host.measure import MEASURES, measure_hosts
lazy from metalswarm.project import stack as stacks
lazy from metalswarm.project.pulumi_cli import project_folder
lazy from metalswarm.settings.validate import known_names
lazy from metalswarm.stored.speeds import exchange_speeds

app = typer.Typer()

Speeds = Mapping[str, Mapping[str, int]]


@app.command()
def measure(
    hosts: Annotated[list[str], typer.Argument(metavar="HOST...", help="Hosts in a pool.")],
    stack: StackName = None,
) -> None:
    """Measure processor, network and container logs of hosts, and compare with the last time.

    Loads each host for some seconds. Each host sends 1 GB to the next one, to TCP port 5201.
    """
    run = begin_run()
    fleet, credentials = stacks.open_stack(stack)
    ready = [name for name, host in fleet.hosts.items() if not host.hold]
    names = known_names("HOST", hosts, ready, "host in a pool")
    with stacks.open_context(fleet, credentials, run, stacks.Stack(stack)) as ctx:
        found = measure_hosts(ctx, names)
    before = exchange_speeds(fleet.data(project_folder()), found)
    _print(found, before)


def _print(found: Speeds, before: Speeds) -> None:
    table = Table("host", *MEASURES, box=None, pad_edge=False, header_style="bold")
    for host, speeds in found.items():
        old = before.get(host, {})
        cells = [
            f"{speeds[name]} {unit}" + (f" (was {old[name]})" if name in old else "") if name in speeds else "-"
            for name, unit in MEASURES.items()
        ]
        table.add_row(host, *cells)
    Console(width=None if sys.stdout.isatty() else 160, highlight=False, markup=False).print(table)
