"""First contact with the BMCs of a stack: protocol, certificate, login, and the identity of their servers."""

import re
import sys
from dataclasses import replace
from pathlib import Path

import typer

from metalswarm.bmc.interface import Bmc, HasIdentifiers, Identifiers
from metalswarm.context import Context
from metalswarm.errors import BmcError, BmcFault, SettingsError
from metalswarm.local.local_files import write_file
from metalswarm.project.server_list import inventories_of
from metalswarm.project.stack import Stack, open_context
from metalswarm.settings.access import BmcAddress, BmcProtocol
from metalswarm.settings.problems import Problems
from metalswarm.settings.reading.inventory import read_inventory
from metalswarm.settings.secrets.credentials import Credentials
from metalswarm.settings.spec import Fleet, HostFacts
from metalswarm.settings.values.identifiers import same_serial, same_uuid
from metalswarm.settings.writing.edit import change_values, has_value
from metalswarm.wait import Run


def check_bmcs(stack: Stack, fleet: Fleet, credentials: Credentials) -> list[BmcError]:
    """Log in to each BMC, pin the certificates that the user confirms, and store identifiers. Return the failures."""
    bmcs = [host.bmc for host in fleet.hosts.values() if host.bmc and not host.hold]
    if not bmcs:
        return []
    inventories = inventories_of(stack.folder / f"Pulumi.{stack.short_name}.yaml", stack.folder)
    files, failures = read_inventory(list(inventories), stack.folder, Problems()).files, []
    reported: dict[str, Identifiers] = {}
    with open_context(fleet, credentials, Run(), stack) as ctx:
        for bmc in bmcs:
            try:
                reported[bmc.host] = _log_in(ctx, bmc, stack.folder / files[bmc.host])
            except BmcError as error:
                failures.append(error)
                if error.fault is BmcFault.AUTH:
                    break  # A mistyped password must not lock the account on every BMC.
    for host in reported:
        _store(host, _new_identifiers(fleet, host, reported), stack.folder / files[host])
    return failures


def _log_in(ctx: Context, bmc: BmcAddress, inventory: Path) -> Identifiers:
    deadline = ctx.run.deadline(ctx.fleet.deadlines.bmc)
    with ctx.bmcs.used(bmc, deadline=deadline) as used:
        protocol = used.protocol
    try:
        with ctx.bmcs.open(bmc, deadline=deadline) as session:
            if reason := ctx.bmcs.missing_license(bmc):
                protocol = BmcProtocol.IPMI
                typer.echo(f"{bmc.host}: {reason}")
            typer.echo(f"{bmc.host}: logged in to its BMC with {protocol}; power is {session.power()}")
            return _identifiers(bmc.host, session)
    except BmcError as error:
        shown = re.search("sha256:[0-9a-f]{64}", error.seen or "") if error.fault is BmcFault.CERTIFICATE else None
        if not shown or bmc.fingerprint or bmc.ca or not _confirm(bmc, shown[0]):
            raise
        _pin(bmc, shown[0], inventory)
        return _log_in(ctx, replace(bmc, fingerprint=shown[0]), inventory)


def _identifiers(host: str, session: Bmc) -> Identifiers:
    try:
        if isinstance(session, HasIdentifiers):
            return session.identifiers()
    except BmcError as error:
        typer.echo(f"{host}: its MACs are unknown ({error.what})")
    return Identifiers("", "", ())


def _new_identifiers(fleet: Fleet, host: str, reported: dict[str, Identifiers]) -> dict[str, object]:
    """Return the values that the host's entry lacks. One that another server has too identifies neither."""
    entry, own = fleet.hosts[host], reported[host]
    servers: list[tuple[str, HostFacts | Identifiers]] = [
        *fleet.hosts.items(),
        *fleet.unmanaged.items(),
        *reported.items(),
    ]
    others = [server for name, server in servers if name != host]
    values: dict[str, object] = {}
    if not entry.serial and not any(same_serial(own.serial, other.serial) for other in others):
        values["serial"] = own.serial
    if not entry.uuid and not any(same_uuid(own.uuid, other.uuid) for other in others):
        values["uuid"] = own.uuid
    if not entry.macs:
        values["macs"] = [mac for mac in own.macs if not any(mac in other.macs for other in others)]
    return {key: value for key, value in values.items() if value}


def _store(host: str, values: dict[str, object], inventory: Path) -> None:
    if not values:
        return
    text = inventory.read_text(encoding="utf-8")
    try:
        text = change_values(text, {("hosts", host, key): value for key, value in values.items()}, file=inventory.name)
    except SettingsError as error:
        typer.echo(f"{host}: {', '.join(values)} not stored ({error.problems[0]})")
        return
    write_file(inventory.resolve(), text)
    typer.echo(f"{host}: stored {', '.join(values)} in {inventory.name}")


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
