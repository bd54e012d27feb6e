"""`metalswarm bmc password` changes the passwords of BMCs. It can be interrupted and repeated at any time."""

import json
import sys
from collections.abc import Sequence
from typing import Annotated

import typer
from rich.console import Console
from rich.table import Table
from rich.text import Text

from metalswarm.cli.arguments import StackName
from metalswarm.cli.interrupt import begin_run
from metalswarm.errors import Cancelled, InputError, MetalError
from metalswarm.parallel import in_parallel
lazy from metalswarm.bmc.change_password import ensure_password
lazy from metalswarm.bmc.password_journal import PasswordState, password_state
lazy from metalswarm.context import Context
lazy from metalswarm.project import stack as stacks
lazy from metalswarm.project.pulumi_cli import project_folder
lazy from metalswarm.settings.access import BmcAddress
lazy from metalswarm.settings.spec import Fleet
lazy from metalswarm.settings.validate import known_names, named_hosts, natural
lazy from metalswarm.stored.data_directory import check_data

app = typer.Typer(no_args_is_help=True, help="Manage the accounts of BMCs.")


@app.callback()
def _root() -> None:
    """Manage the accounts of BMCs."""


@app.command()
def password(
    hosts: Annotated[list[str] | None, typer.Argument(help="Hosts in the inventory.")] = None,
    to: Annotated[str | None, typer.Option(help="Credential profile with the new password.")] = None,
    rack: Annotated[list[str] | None, typer.Option(help="All hosts of a rack that are in a pool.")] = None,
    status: Annotated[bool, typer.Option("--status", help="Show the working profile from the records.")] = False,
    again: Annotated[
        bool, typer.Option("--again", help="Try passwords again that failed before. The BMC may lock the account.")
    ] = False,
    forget: Annotated[
        bool, typer.Option("--forget", help="Delete records of password changes, if the inventory is right.")
    ] = False,
    as_json: Annotated[bool, typer.Option("--json", help="With --status: one JSON document.")] = False,
    stack: StackName = None,
) -> None:
    """Set the password of another profile on BMCs, first on one and then on the others in parallel."""
    run = begin_run()
    fleet, credentials = stacks.open_stack(stack)
    if sum((to is not None, status, forget)) != 1:
        raise InputError(
            ["exactly one of --to PROFILE, --status and --forget is needed"],
            next_step="`metalswarm bmc password --help`",
        )
    check_data(fleet.data(project_folder()), project_folder())
    addresses = chosen(fleet, hosts or (), rack or (), everything=status)
    with Context.open(fleet, credentials, run, folder=project_folder()) as ctx:
        if forget:
            for address in addresses:
                ctx.bmc_records.forget(address.host)
        failed = to is not None and _change_all(ctx, addresses, to, again)
        found = _password_states(ctx, addresses)
        _print(found, as_json)
        if failed or (to is None and not all(one.settled for one in found)):
            raise typer.Exit(1)


def chosen(fleet: Fleet, hosts: Sequence[str], racks: Sequence[str], *, everything: bool) -> list[BmcAddress]:
    """Return the selected BMCs. A rack selects only its hosts in pools.

    :param everything: without a selection, return all BMCs in the inventory.
    :raises InputError: an unknown host or rack, a host without a BMC, or no selection.
    :raises MetalError: a named host is on hold or lost.
    """
    known = {**fleet.hosts, **fleet.unmanaged}
    named_hosts(fleet, hosts)
    known_names(
        "--rack", racks, {host.rack for host in fleet.hosts.values() if host.rack}, "rack with a host in a pool"
    )
    for name in hosts:
        if not everything and (known[name].hold or known[name].lost):
            reason = f"is on hold: {known[name].hold}" if known[name].hold else "is declared lost"
            key = "hold" if known[name].hold else "lost"
            raise MetalError(
                reason, host=name, next_step=f"omit {name}; or remove `hosts.{name}.{key}` from the inventory"
            )
    names = list(hosts)
    in_racks = [name for name, host in fleet.hosts.items() if host.rack in racks and not (host.hold or host.lost)]
    names += sorted(in_racks, key=natural)
    if everything and not (hosts or racks):
        names = sorted((name for name, host in known.items() if host.bmc), key=natural)
    addresses = [(name, known[name].bmc) for name in dict.fromkeys(names)]
    for name, bmc in addresses:
        if bmc is None and name in hosts:
            raise InputError([f"HOST = {name}: has no BMC; allowed: a host with a BMC"])
    found = [bmc for _, bmc in addresses if bmc]
    if not found and not everything:
        raise InputError(["HOST: is missing; allowed: hosts in the inventory, or racks with --rack"])
    return found


def _change_all(ctx: Context, addresses: Sequence[BmcAddress], wanted: str, again: bool) -> bool:
    """Change the first BMC alone, because the others would probably refuse for the same reason. Return True on a
    failure.
    """
    outcomes = [_change(ctx, addresses[0], wanted, again)]
    rest = addresses[1:]
    if rest and not outcomes[0]:
        typer.echo(f"{addresses[0].host} failed first, so the other {len(rest)} were not changed", err=True)
    elif rest:
        sessions = ctx.fleet.limits.bmc_sessions
        outcomes += in_parallel(lambda address: _change(ctx, address, wanted, again), rest, limit=sessions).values()
    return not all(outcomes)


def _change(ctx: Context, address: BmcAddress, wanted: str, again: bool) -> bool:
    deadline = ctx.run.deadline(ctx.fleet.deadlines.power)
    try:
        changed = ensure_password(ctx.bmcs, ctx.credentials, address, wanted, deadline=deadline, again=again)
    except Cancelled:
        raise
    except MetalError as error:
        typer.echo(str(error), err=True)
        return False
    now = "now" if changed else "already"
    typer.echo(f"{address.host}: {now} has the password of {wanted}, checked by a login", err=True)
    return True


def _password_states(ctx: Context, addresses: Sequence[BmcAddress]) -> list[PasswordState]:
    found = [password_state(address.host, address.credentials, ctx.bmc_records.read(address)) for address in addresses]
    return sorted(found, key=lambda one: natural(one.host))


def _print(found: Sequence[PasswordState], as_json: bool) -> None:
    if as_json:
        lines = [
            {
                "host": one.host,
                "settings": one.named,
                "works": list(one.works),
                "settled": one.settled,
                "todo": one.todo,
            }
            for one in found
        ]
        sys.stdout.write(json.dumps(lines, indent=2) + "\n")
        return
    table = Table("host", "settings", "works", "to do", box=None, pad_edge=False, header_style="bold")
    for one in found:
        style = "green" if one.settled else "yellow" if len(one.works) == 1 else "bold red"
        table.add_row(one.host, one.named, Text(" or ".join(one.works), style=style), one.todo)
    Console(width=None if sys.stdout.isatty() else 160).print(table)
