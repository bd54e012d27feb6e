"""`metalswarm doctor [HOST...]` examines BMCs and hosts, and shows a next step for each finding."""

import json
import sys
from pathlib import Path
from typing import Annotated

import typer
lazy from rich.console import Console
lazy from rich.table import Table
lazy from rich.text import Text

from metalswarm.cli.arguments import StackName, open_named_stack
from metalswarm.cli.interrupt import begin_run
lazy from metalswarm.cli.record import DirectAccess, save_recording
lazy from metalswarm.commands.doctor.codes import check_codes
lazy from metalswarm.commands.doctor.examine import examine
lazy from metalswarm.commands.doctor.report import CHECKS, Report
lazy from metalswarm.settings.validate import natural

app = typer.Typer()

_LABELS = {
    "bmc": "BMC",
    "session": "login",
    "suites": "ciphers",
    "boot": "boot override",
    "ssh": "SSH",
    "lock": "package lock",
}


@app.command()
def doctor(
    hosts: Annotated[list[str] | None, typer.Argument(help="Hosts in the inventory; default: all in pools.")] = None,
    ignore: Annotated[list[str] | None, typer.Option(help="Code of a finding to ignore; repeatable.")] = None,
    as_json: Annotated[bool, typer.Option("--json", help="Print one JSON document.")] = False,
    stack: StackName = None,
    record: Annotated[
        Path | None, typer.Option(metavar="FILE", help="Only save the answers of one BMC, for a bug report.")
    ] = None,
    fingerprint: Annotated[str, typer.Option(help="With --record and an address: the BMC's certificate.")] = "",
    port: Annotated[int, typer.Option(min=1, max=65535, help="With --record and an address: UDP port of IPMI.")] = 623,
    redfish_port: Annotated[
        int, typer.Option(min=0, max=65535, help="With --record and an address: TCP port of Redfish; 0 records IPMI.")
    ] = 443,
) -> None:
    """Examine BMCs and hosts, and show a next step for each problem. Changes nothing.

    Checks login, cipher suites, privilege, firmware, power, boot override, SSH, disk, clock, package manager,
    certificates and hardware health.

    --record takes a host, or a BMC's IP address. An address needs no stack if METALSWARM_BMC_DEFAULT has user:password.

    Exit codes: 0 no findings or only warnings, 1 findings, 2 invalid arguments or settings.
    """
    if record:
        save_recording(record, hosts or [], DirectAccess(port, redfish_port, fingerprint), stack)
        return
    check_codes(ignore or [])
    with open_named_stack(stack, begin_run(tells=False)) as ctx:
        found = examine(ctx, hosts or []).ignoring(ignore or [])
    if as_json:
        sys.stdout.write(json.dumps(found.to_dict(), indent=2) + "\n")
    else:
        _print(found, stack)
    if not found.good:
        raise typer.Exit(1)


def _print(found: Report, stack: str | None) -> None:
    table = Table(
        "host", *(_LABELS.get(check, check) for check in CHECKS), box=None, pad_edge=False, header_style="bold"
    )
    hosts = sorted(found.hosts.items(), key=lambda item: natural(item[0]))
    styles = {True: "green", False: "bold red", None: "dim"}
    for name, host in hosts:
        checks = (host.checks[check] for check in CHECKS)
        table.add_row(name, *(Text(word.state, style=styles[word.good]) for word in checks))
    console = Console(width=None if sys.stdout.isatty() else 180, highlight=False, markup=False)
    console.print(table)
    for name, host in hosts:
        for check in CHECKS:
            word = host.checks[check]
            if word.good is None and word.detail:
                console.print(f"{name}: {_LABELS.get(check, check)}: {word.state}: {word.detail}", soft_wrap=True)
    for name, host in hosts:
        for finding in host.findings:
            if finding.code in host.ignored:
                console.print(f"\n{name}: {finding.text} [ignored]", style="dim", soft_wrap=True)
                continue
            console.print(f"\n{name}: {finding.text} [{finding.code}]", soft_wrap=True)
            for event in host.events_of(finding):
                console.print(f"  event log: {event}", soft_wrap=True)
            if step := finding.next_step(stack or ""):
                console.print(f"  next: {step}", soft_wrap=True)
    if not any(host.findings for _, host in hosts):
        console.print("\nNo problems found.")
