"""`metalswarm discover` finds BMCs in address ranges and writes inventory entries."""

import json
import os
import socket
import sys
from dataclasses import replace
from ipaddress import IPv4Network, ip_network
from pathlib import Path
from typing import Annotated

import typer

from metalswarm.cli.interrupt import begin_run
from metalswarm.errors import InputError, SettingsError
from metalswarm.paths import is_dir, is_file, path_exists
lazy from metalswarm.commands.discover import scan
lazy from metalswarm.commands.discover.entries import Scheme, described
lazy from metalswarm.commands.discover.inspect import inspect_machines
lazy from metalswarm.commands.discover.match import Known, ScanOptions, Verdict
lazy from metalswarm.commands.discover.scan import Discovery, known_hosts, parse_ranges
lazy from metalswarm.commands.discover.write import Written, check_writable, is_moved, left, write_down
lazy from metalswarm.project.stack import open_secrets
lazy from metalswarm.settings.access import Jump
lazy from metalswarm.settings.problems import Problems
lazy from metalswarm.settings.reading.inventory import Inventory, read_inventory
lazy from metalswarm.settings.secrets.credentials import Credentials
lazy from metalswarm.settings.sections.installation import BootSpec, Dhcp
lazy from metalswarm.settings.validate import known_names
lazy from metalswarm.settings.writing.render import one_line
lazy from metalswarm.ssh.pool import SshPool

app = typer.Typer()


@app.command()
def discover(
    ranges: Annotated[
        list[str] | None,
        typer.Argument(
            metavar="RANGE",
            help="10.9.1.0/24, 10.9.1.10-10.9.1.40, 10.9.1.10-40, or addresses.",
        ),
    ] = None,
    credentials: Annotated[
        str,
        typer.Option(help="Credential profile for one login on each BMC; default: no login."),
    ] = "",
    inventory: Annotated[
        list[Path] | None, typer.Option(help="Inventory file with known machines; repeatable.")
    ] = None,
    write: Annotated[
        Path | None, typer.Option(help="Inventory file for new entries; default: standard output.")
    ] = None,
    update: Annotated[
        bool, typer.Option("--update", help="Correct the addresses of moved BMCs in the inventory files.")
    ] = False,
    hosts: Annotated[str, typer.Option(help="Network of the hosts, if each address ends like its BMC's address.")] = "",
    port: Annotated[int, typer.Option(min=1, max=65535, help="UDP port of IPMI.")] = 623,
    redfish_port: Annotated[int, typer.Option(min=0, max=65535, help="TCP port of Redfish; 0 disables it.")] = 443,
    ca: Annotated[
        Path | None, typer.Option(help="PEM file of the CA for Redfish certificates; default: the system's CAs.")
    ] = None,
    trust_shown: Annotated[
        bool,
        typer.Option("--trust-shown", help="Log in over Redfish even if the certificate cannot be verified."),
    ] = False,
    boot: Annotated[
        str,
        typer.Option(
            metavar="INTERFACE",
            help="Start new servers that are off from the network at this interface, as root, to read MACs and disks.",
        ),
    ] = "",
    subnet: Annotated[
        str, typer.Option(help="With --boot: network of the hosts, if no DHCP server is there; default: one is.")
    ] = "",
    jump: Annotated[
        str, typer.Option(metavar="NAME", help="Scan from this jump host, which `jumps` of an inventory file defines.")
    ] = "",
    rate: Annotated[int, typer.Option(min=1, max=100000, help="New pings and connections per second.")] = 500,
    timeout: Annotated[float, typer.Option(min=0.1, max=60, help="Seconds to wait for the last answer.")] = 1.0,
    as_json: Annotated[bool, typer.Option("--json", help="Print the result as one JSON document.")] = False,
    stack: Annotated[str | None, typer.Option(help="Stack with the secret of the profile.")] = None,
) -> None:
    """Find BMCs by IPMI ping and Redfish service root, identify their machines, and write inventory entries.

    Known machines are recognised by serial number or UUID, which needs --credentials. Changes nothing on any BMC,
    except with --boot.

    Exit code 0: the inventory has every BMC that was found. Exit code 1: a BMC needs a decision. It is new without
    --write, has moved without --update, conflicts with the inventory, or refuses the login. Exit code 2: a range, an
    option or the configuration is invalid.
    """
    spec = ScanOptions(
        credentials, port, redfish_port, float(rate), timeout, ca=ca, trust_shown=trust_shown, jump_name=jump
    )
    files = list(dict.fromkeys([*(inventory or []), *([write] if write and path_exists(write) else [])]))
    service = _boot_service(boot, subnet, credentials)
    found, written = _discover(
        ranges or [], spec, files, write, hosts=hosts, update=update, stack=stack, service=service
    )
    undecided = [each.found.place for each in left(found, written, to=write)]
    if as_json:
        result = {"good": not undecided, "left": undecided, **found.to_dict(), "names": dict(written.names)}
        result["refused"] = dict(written.refused)
        sys.stdout.write(json.dumps(result, indent=2) + "\n")
    elif write is None:
        sys.stdout.write(written.texts.get(Path("-"), ""))
    _tell(found, written, write)
    if undecided:
        typer.echo(one_line(f"needs a decision (exit code 1): {', '.join(undecided)}"), err=True)
        raise typer.Exit(1)


def _boot_service(interface: str, subnet: str, profile: str) -> BootSpec | None:
    """Describe the boot service that `--boot` runs; None without it."""
    if subnet and not interface:
        raise InputError([f"--subnet = {subnet}: has no effect without --boot; allowed: both"])
    if interface and not profile:
        raise InputError([f"--boot = {interface}: needs a login to the BMCs; allowed: --credentials PROFILE too"])
    try:
        IPv4Network(subnet or "0.0.0.0/0")
    except ValueError:
        raise InputError([f"--subnet = {subnet}: is not a network; allowed: for example 10.77.1.0/24"]) from None
    return BootSpec(interface, None, Dhcp.FULL if subnet else Dhcp.PROXY, subnet) if interface else None


def _discover(
    ranges: list[str],
    spec: ScanOptions,
    files: list[Path],
    write: Path | None,
    *,
    hosts: str,
    update: bool,
    stack: str | None,
    service: BootSpec | None,
) -> tuple[Discovery, Written]:
    addresses = parse_ranges(ranges)
    if spec.ca is not None and not is_file(spec.ca):
        raise InputError([f"--ca = {spec.ca}: is not a file; allowed: a CA certificate in PEM"])
    # A new project has no `inventory` yet. Any other missing directory may be a typo.
    if write is not None and not is_dir(write.parent) and write.parent != Path("inventory"):
        raise InputError(
            [f"--write = {write}: there is no directory {write.parent}; allowed: a file in an existing directory"]
        )
    _check_files(write, files if update else [])
    scheme = Scheme(hosts, own_addresses(hosts)) if hosts else None
    known = _known(files)
    if spec.jump_name:
        jumps = _inventory(files).jumps
        known_names("--jump", [spec.jump_name], jumps, "jump host in the files of --inventory and --write")
        spec = replace(spec, jump=jumps[spec.jump_name])
    run = begin_run()
    credentials = read_credentials(spec.profile, stack, spec.jump)
    with SshPool(credentials) as ssh:
        found = scan.discover(addresses, spec, known=known, credentials=credentials, run=run, ssh=lambda: ssh)
    if service:
        found = inspect_machines(found, service, spec.profile, credentials, run, spec.jump, str(spec.ca or ""))
    return found, write_down(
        found,
        to=write,
        inventories=files,
        profile=spec.profile,
        hosts=scheme,
        update=update,
        ca=str(spec.ca) if spec.ca else "",
    )


def own_addresses(network: str) -> tuple[str, ...]:
    """Return the address that this workstation uses towards a network. Sends nothing."""
    try:
        whole = ip_network(network)
        inside = whole[min(1, whole.num_addresses - 1)]
        with socket.socket(socket.AF_INET6 if inside.version == 6 else socket.AF_INET, socket.SOCK_DGRAM) as probe:
            probe.connect((str(inside), 9))
            return (probe.getsockname()[0],)
    except OSError, ValueError:  # no route, or no network, which `Scheme` reports
        return ()


def _check_files(write: Path | None, updated: list[Path]) -> None:
    """Check that the files are writable before the scan, which may take an hour."""
    if write is not None:
        check_writable(write, "--write")
    for file in updated:
        if path_exists(file):
            check_writable(file, "--inventory")


def _known(files: list[Path]) -> tuple[Known, ...]:
    read = _inventory(files)
    return known_hosts(read.facts, read.files)


def _inventory(files: list[Path]) -> Inventory:
    problems = Problems()
    read = read_inventory([str(file) for file in files], Path(), problems)
    problems.raise_if_any()
    return read


def read_credentials(profile: str, stack: str | None, jump: Jump | None = None) -> Credentials:
    """Read the profile from the environment if possible, because a first inventory may exist before any stack."""

    def unset(kind: str, name: str) -> str:
        variable = f"METALSWARM_{kind}_{name.upper().replace('-', '_')}"
        return "" if not name or variable in os.environ or f"{variable}_FILE" in os.environ else variable

    login, key = unset("BMC", profile), unset("SSH", jump.key if jump else "")
    if not (login or key):
        return Credentials.from_config({}, os.environ)
    try:
        return open_secrets(stack)
    except SettingsError as error:
        ways = [f"`read -rs {login} && export {login}` (type user:password)"] if login else []
        ways += [f"`export {key}_FILE=~/.ssh/id_ed25519` (the key for the jump host)"] if key else []
        error.next_step = f"{' and '.join(ways)}; or {error.next_step}"
        raise


def _tell(found: Discovery, written: Written, write: Path | None) -> None:
    for each in found.matches:
        place = each.found.place
        if place in written.refused:
            line = f"{each.reason or 'new'}; not written: {written.refused[place]}"
        elif each.verdict is Verdict.NEW and place not in written.names:
            line = f"not written: no login: {each.found.trouble}"
        elif each.verdict is Verdict.NEW:
            line = f"new: {written.names[place]}: {'; '.join(described(each.found))}"
            line += "" if write else "; use --write FILE to add it to an inventory file"
        elif is_moved(each, written):
            line = f"{each.reason}; corrected in the file"
        elif each.verdict is Verdict.MOVED:
            line = f"{each.reason}; use --update to correct the file"
        else:
            line = each.reason + (f"; no login: {each.found.trouble}" if each.found.trouble else "")
        if each.found.unshown and each.verdict is not Verdict.NEW:
            line += f"; its BMC lists other systems without details: {each.found.unshown}"
        typer.echo(one_line(f"{place}: {line}"), err=True)
    new = len(written.names)
    where = f", written to {write}" if write and new else ""
    typer.echo(
        f"{len(found.matches)} BMCs at {found.looked} addresses, {new} new{where}; {found.sent} pings were sent",
        err=True,
    )
    if not found.matches:
        typer.echo("next: check the range, the route to it, and that the BMCs allow IPMI over LAN (UDP 623)", err=True)
