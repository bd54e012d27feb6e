"""First contact with the BMCs of a stack: protocol, certificate and login."""

from __future__ import annotations

import re
import sys
from dataclasses import replace
from pathlib import Path

import typer

from metalswarm.context import Context
from metalswarm.errors import BmcError, BmcFault
from metalswarm.local_files import write_file
from metalswarm.project.server_list import inventories_of
from metalswarm.project.stack import Stack, open_context
from metalswarm.settings.access import BmcAddress
from metalswarm.settings.credentials import Credentials
from metalswarm.settings.edit import change_values, has_value
from metalswarm.settings.inventory import read_inventory
from metalswarm.settings.problems import Problems
from metalswarm.settings.spec import Fleet
from metalswarm.wait import Run

__all__ = ["check_bmcs"]


def check_bmcs(stack: Stack, fleet: Fleet, credentials: Credentials) -> list[BmcError]:
    """Log in to each BMC, and pin the certificates that the user confirms. Return the failures."""
    bmcs = [host.bmc for host in fleet.hosts.values() if host.bmc and not host.hold]
    if not bmcs:
        return []
    inventories = inventories_of(stack.folder / f"Pulumi.{stack.short_name}.yaml", stack.folder)
    files, failures = read_inventory(list(inventories), stack.folder, Problems()).files, []
    with open_context(fleet, credentials, Run(), stack) as ctx:
        for bmc in bmcs:
            try:
                _log_in(ctx, bmc, stack.folder / files[bmc.host])
            except BmcError as error:
                failures.append(error)
                if error.fault is BmcFault.AUTH:
                    break  # A mistyped password must not lock the account on every BMC.
    return failures


def _log_in(ctx: Context, bmc: BmcAddress, inventory: Path) -> None:
    deadline = ctx.run.deadline(ctx.fleet.deadlines.bmc)
    with ctx.bmcs.used(bmc, deadline=deadline) as used:
        protocol = used.protocol
    try:
        with ctx.bmcs.open(bmc, deadline=deadline) as session:
            typer.echo(f"{bmc.host}: logged in to its BMC with {protocol}; power is {session.power()}")
    except BmcError as error:
        shown = re.search("sha256:[0-9a-f]{64}", error.seen or "") if error.fault is BmcFault.CERTIFICATE else None
        if not shown or bmc.fingerprint or bmc.ca or not _confirm(bmc, shown[0]):
            raise
        _pin(bmc, shown[0], inventory)
        _log_in(ctx, replace(bmc, fingerprint=shown[0]), inventory)


def _confirm(bmc: BmcAddress, fingerprint: str) -> bool:
    typer.echo(f"{bmc.host}: the certificate of its BMC {bmc.address} has the fingerprint\n  {fingerprint}")
    # `typer.confirm` would end the command at the end of the input, without the advice for this BMC.
    typer.echo("Does the BMC's console show the same? [y/N]: ", nl=False)
    return sys.stdin.readline().strip().lower() in ("y", "yes")


def _pin(bmc: BmcAddress, fingerprint: str, inventory: Path) -> None:
    text, path = inventory.read_text(encoding="utf-8"), ("hosts", bmc.host, "bmc")
    if not has_value(text, (*path, "address")):
        text = change_values(text, {path: {"address": bmc.address}}, file=inventory.name)
    write_file(inventory.resolve(), change_values(text, {(*path, "fingerprint"): fingerprint}, file=inventory.name))
