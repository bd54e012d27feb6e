"""`metalswarm doctor --record FILE` saves the answers of one BMC."""

import json
import re
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import typer
from pydantic import TypeAdapter, ValidationError

from metalswarm.bmc.pool import BmcPool
from metalswarm.cli.discover import read_credentials
from metalswarm.cli.interrupt import begin_run
from metalswarm.commands.discover.write import check_writable
from metalswarm.commands.doctor.record import ORIGIN, record_bmc
from metalswarm.errors import BmcError, BmcFault, InputError
from metalswarm.local.local_files import write_file
from metalswarm.paths import path_exists
from metalswarm.project.stack import Stack, open_context, open_stack
from metalswarm.settings.access import BmcAddress, BmcProtocol
from metalswarm.settings.checking.networks import parse_address
from metalswarm.settings.sections.limits import Deadlines
from metalswarm.settings.validate import named_hosts
from metalswarm.settings.values.fields import Fingerprint, is_name

_PROFILE = "default"


@dataclass(frozen=True)
class DirectAccess:
    """Options for a BMC that is in no inventory."""

    port: int
    redfish_port: int
    fingerprint: str


def save_recording(file: Path, targets: list[str], direct: DirectAccess, stack: str | None) -> None:
    """Record the BMC at an IP address, or that of a host in the stack's inventory."""
    if len(targets) != 1 or not (parse_address(targets[0]) or is_name(targets[0])):
        allowed = "one BMC's IP address or one host of the inventory, as in `--record bmc.json 10.9.1.11`"
        raise InputError([f"--record = {file}: is followed by {' '.join(targets) or 'no BMC'}; allowed: {allowed}"])
    check_writable(file, "--record")
    if path_exists(file) and file.stat().st_size and ORIGIN.encode() not in file.read_bytes():
        raise InputError([f"--record = {file}: would be overwritten; allowed: a new file, or an earlier recording"])
    (target,) = targets
    recording = _of_address(target, direct, stack) if parse_address(target) else _of_host(target, stack)
    write_file(file, json.dumps(recording, indent=2) + "\n")
    if "resources" in recording:
        read, refused = len(recording["resources"]), len(recording["refused"])
        unread = f"; {recording['unread']} more were left out to save time" if recording["unread"] else ""
        typer.echo(f"Recorded {read} Redfish resources, and the BMC's errors for {refused} others{unread}.")
    typer.echo(f"Wrote {file}, without credentials, serial numbers and addresses. Read it before you publish it.")
    typer.echo('Attach it to a "Hardware report" in the project\'s issues, with the failing command and its output.')


def _of_host(name: str, stack: str | None) -> dict[str, Any]:
    fleet, credentials = open_stack(stack)
    (host,) = named_hosts(fleet, [name])
    if host.bmc is None or host.hold:
        reason = "is on hold" if host.hold else "has no BMC"
        raise InputError([f"HOST = {name}: {reason}; allowed: another host, or a BMC's IP address"])
    login = credentials.bmc(host.bmc.credentials)
    with open_context(fleet, credentials, begin_run(), Stack(stack)) as ctx:
        return record_bmc(ctx.bmcs, host.bmc, ctx.run, [login.password, host.serial or ""])


def _of_address(address: str, direct: DirectAccess, stack: str | None) -> dict[str, Any]:
    fingerprint = _parse_fingerprint(direct.fingerprint)
    credentials = read_credentials(_PROFILE, stack)
    protocol = BmcProtocol.AUTO if direct.redfish_port else BmcProtocol.IPMI
    bmc = BmcAddress(address, address, direct.port, protocol, _PROFILE, direct.redfish_port, fingerprint)
    pool = BmcPool(credentials, sessions=1, per_subnet=1, timeout=Deadlines().bmc)
    try:
        return record_bmc(pool, bmc, begin_run(), [credentials.bmc(_PROFILE).password])
    except BmcError as error:
        error.next_step = _advice_without_inventory(error)
        raise


def _parse_fingerprint(text: str) -> str:
    # Browsers show only the digits.
    named = text if text.lower().startswith("sha") else f"sha256:{text}"
    try:
        return text and str(TypeAdapter(Fingerprint).validate_python(named))
    except ValidationError:
        allowed = "the 64 hexadecimal digits of SHA-256, with or without colons between"
        raise InputError([f"--fingerprint = {text}: is not a certificate's fingerprint; allowed: {allowed}"]) from None


def _advice_without_inventory(error: BmcError) -> str:
    shown = re.search("sha256:[0-9a-f]{64}", error.seen or "")
    if error.fault is BmcFault.CERTIFICATE and shown:
        return f"if the BMC's console shows the same fingerprint, add `--fingerprint {shown[0]}`"
    if error.fault in (BmcFault.AUTH, BmcFault.PRIVILEGE):
        return "set METALSWARM_BMC_DEFAULT to user:password of an administrator of this BMC"
    return "check the address and the ports, and that the BMC has Redfish or IPMI over LAN enabled"
