"""`metalswarm init` writes the first settings of a stack."""

import os
import re
from collections.abc import Collection, Iterable
from dataclasses import dataclass
from functools import cache
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Annotated, Any

import typer

from metalswarm.cli.arguments import check_name
from metalswarm.errors import InputError, SettingsError
from metalswarm.local.local_files import create_files, refuse_existing
from metalswarm.local.manual import settings_page
from metalswarm.paths import path_exists
from metalswarm.project import server_list
from metalswarm.project.ci_files import ci_files, repository_steps
from metalswarm.project.encrypted_settings import decrypt_settings
from metalswarm.project.new_project import PROGRAM_SECRETS, missing_parts, program_edits
from metalswarm.project.pulumi_cli import find_project, project_name, pulumi_path, read_pulumi_file
from metalswarm.settings.load import fleet_of, load_fleet, load_stack_file
from metalswarm.settings.problems import Problems
from metalswarm.settings.reading.inventory import read_inventory
from metalswarm.settings.secrets.credentials import secret_names, setup_commands
from metalswarm.settings.spec import Fleet, HostSpec
from metalswarm.settings.validate import natural
from metalswarm.settings.values.fields import is_name
from metalswarm.settings.writing.initial import Fitness, first_fleet
from metalswarm.settings.writing.render import settings_text
lazy from metalswarm.project.setup.new_seed import replace_copied_seeds
lazy from metalswarm.project.setup.ssh import Key, name_hosts
lazy from metalswarm.project.setup.steps import set_up
lazy from metalswarm.project.stack import Stack

app = typer.Typer()

_INVENTORY_NOTES = {"defaults": "`protocol: auto` uses Redfish if a BMC answers it, otherwise IPMI."}
_STACK_NOTES = {
    "clusters": "The address pool cannot be changed later.",
    "pools": "These servers keep their systems. `generation: 1` installs them and ERASES THEIR DISKS.",
}


@dataclass(frozen=True, kw_only=True)
class _Request:
    """The arguments of `init`, and the directory of the project, which may not be one yet."""

    root: Path
    has_project: bool
    entries: list[str]
    inventory: list[Path]
    source: Path | None
    reading: server_list.Reading
    login: str
    qualified_stack: str
    cluster: str
    user: str
    ci: bool
    setup: bool

    @property
    def stack(self) -> str:
        """Name without the organisation."""
        return self.qualified_stack.rpartition("/")[2]

    @property
    def stack_file(self) -> Path:
        return self.root / f"Pulumi.{self.stack}.yaml"

    @property
    def inventory_file(self) -> Path:
        return self.root / "inventory" / f"{self.stack}.yaml"

    @property
    def describes_hosts(self) -> bool:
        return bool(self.entries or self.inventory or self.source or self.cluster or self.user)

    @property
    def heading(self) -> list[str]:
        return [f"Written by `metalswarm init`. {settings_page(self.root)} explains every key."]

    def existing_inventories(self) -> list[str]:
        return server_list.inventories_of(self.stack_file, self.root) if self.has_project else []


@dataclass(frozen=True)
class _FirstSettings:
    """The settings of a new stack.

    :ivar files: text of the inventory, if it is new.
    :ivar logins: profiles whose BMC login is in the list of servers.
    :ivar remarks: how that list was read.
    """

    document: dict[str, Any]
    fleet: Fleet
    files: dict[Path, str]
    logins: Collection[str] = ()
    remarks: Collection[str] = ()


@app.command()
def init(
    entries: Annotated[
        list[str] | None,
        typer.Argument(
            metavar="HOST", help="USER@ADDRESS, or NAME=ADDRESS,bmc=ADDRESS (or bmc=none). ,rack=NAME may follow."
        ),
    ] = None,
    inventory: Annotated[
        list[Path] | None,
        typer.Option(help="Existing inventory file, for example of `metalswarm discover`; repeatable."),
    ] = None,
    source: Annotated[
        Path | None,
        typer.Option(
            "--from",
            metavar="FILE",
            help="List of servers: CSV or workbook, instackenv.json, or from Ansible, MAAS, NetBox, k0sctl, "
            "Tinkerbell. For a configured stack, it adds the new ones to the inventory.",
        ),
    ] = None,
    column: Annotated[
        list[str] | None,
        typer.Option(
            metavar="FIELD=TITLE", help="Take a field from this column, as in 'address=Admin IP'; repeatable."
        ),
    ] = None,
    resolve: Annotated[bool, typer.Option("--resolve", help="Look up the list's missing addresses in DNS.")] = False,
    login: Annotated[
        str, typer.Option(metavar="PROFILE", help="Only print the BMC login of this profile in the list.")
    ] = "",
    stack: Annotated[str, typer.Option(help="Name of the new stack.")] = "prod",
    cluster: Annotated[str, typer.Option(help="Name of a cluster that the hosts form; default: no cluster.")] = "",
    user: Annotated[str, typer.Option(help="SSH user of the given hosts; default: root. Others need sudo.")] = "",
    ci: Annotated[
        bool, typer.Option("--ci", help="Write workflows for pull requests too; in a project, HOST is then optional.")
    ] = False,
    setup: Annotated[
        bool, typer.Option("--setup", help="Also create the stack and its secrets, and log in to the BMCs.")
    ] = False,
    new_seed: Annotated[
        bool, typer.Option("--new-seed", help="Only give a copied stack its own seed, before its first update.")
    ] = False,
) -> None:
    """Write a valid stack file for the hosts, and their inventory. Contacts no server without --setup.

    Outside a Pulumi project, it creates one. In a project or one of its subdirectories, it writes the project's
    missing files, and prints commands that complete the existing ones. Without hosts, the project is for a Python
    program that declares them.
    """
    for part in stack.split("/", 1):
        check_name("--stack", part)
    if (column or resolve) and not source:
        raise InputError([f"{'--column' if column else '--resolve'}: has no list to read; allowed: with --from"])
    project = find_project(Path.cwd())
    request = _Request(
        root=Path(os.path.relpath(project or Path.cwd())),
        has_project=project is not None,
        entries=entries or [],
        inventory=inventory or [],
        source=source,
        reading=server_list.Reading(column or (), resolve),
        login=login,
        qualified_stack=stack,
        cluster=cluster,
        user=user,
        ci=ci,
        setup=setup,
    )
    if setup:
        pulumi_path()
    if new_seed:
        _replace_seeds(request)
    else:
        _choose_task(request)


def _replace_seeds(request: _Request) -> None:
    if request.describes_hosts or request.login or request.ci or request.setup:
        raise InputError(
            ["--new-seed: only replaces the seed of an existing stack; allowed: no other option than --stack"],
            next_step=f"`metalswarm init --stack {request.qualified_stack} --new-seed`",
        )
    for line in replace_copied_seeds(Stack(request.qualified_stack)):
        typer.echo(line)


def _choose_task(request: _Request) -> None:
    file = request.stack_file
    repeats_setup = request.setup and fleet_of(read_pulumi_file(file, file.name).get("config")) is not None
    only_list = None if request.entries or request.inventory else request.source
    if only_list and request.login:
        inventories = request.existing_inventories()
        typer.echo(server_list.login_of(only_list, request.login, inventories, request.root, request.reading))
    elif repeats_setup:
        _repeat_setup(request)
    elif only_list and request.existing_inventories():
        _add_servers(request, only_list)
    elif request.describes_hosts:
        _create_stack(request)
    else:
        _create_without_hosts(request)


def _repeat_setup(request: _Request) -> None:
    """Complete the project and the secrets of a configured stack. Its settings stay."""
    texts, commands = _project_parts(request)
    _check_same(request)
    _write_project(request, texts, commands)


def _add_servers(request: _Request, source: Path) -> None:
    if request.cluster or request.user or request.ci:
        raise InputError(
            [f"--from = {source}: only adds servers, because the stack is configured; allowed: no other option"],
            next_step=f"`metalswarm init --from {source} --stack {request.stack}`",
        )
    inventories = request.existing_inventories()
    typer.echo(server_list.add_servers(source, inventories, request.root, request.stack, request.reading))


def _create_stack(request: _Request) -> None:
    """Write the stack file and inventory for the given hosts, and the missing files of the project."""
    texts, commands = _project_parts(request)
    _check_host_arguments(request)
    stack_file, entries, key = request.stack_file, request.entries, None
    if request.inventory:
        refuse_existing(*texts, stack_file)
        settings = _from_existing_inventory(request)
    else:
        refuse_existing(*texts, stack_file, request.inventory_file)
        if request.setup and entries:
            entries, key = name_hosts(entries)
        settings = _with_new_inventory(request, request.source or entries)
    protection = _describe_protection(settings.fleet)
    texts |= settings.files
    texts[stack_file] = settings_text("stack", settings.document, stack_file, request.heading, notes=_STACK_NOTES)
    by_hand = []
    if not request.setup:
        by_hand = [*commands, *_stack_commands(request, secret_names(settings.fleet), settings.logins)]
    create_files(texts)
    steps = _next_steps(request.stack, settings.fleet, settings.document["inventory"], by_hand)
    _finish(request, [*settings.remarks, *(f"wrote {file}" for file in texts), *protection, *steps], commands, key)


def _describe_protection(fleet: Fleet) -> list[str]:
    return [
        f"{cluster.name}: has public addresses, so it gets a private network. SSH and published ports stay open to all"
        for cluster in fleet.clusters.values()
        if cluster.private_network
    ]


def _create_without_hosts(request: _Request) -> None:
    """Create a project whose program declares the hosts, or add the missing files to an existing one."""
    texts, commands = _project_parts(request, own_program=True)
    if not (texts or request.ci or request.setup):
        raise _needs_hosts()
    if request.setup or not request.has_project:
        stack_file = request.stack_file
        texts[stack_file] = settings_text("stack", {}, stack_file, request.heading)
        if not request.setup:
            commands += _stack_commands(request, PROGRAM_SECRETS)
    _write_project(request, texts, commands, empty_program=not request.has_project)


def _project_parts(request: _Request, *, own_program: bool = False) -> tuple[dict[Path, str], list[str]]:
    """Return the files that the project lacks, and the commands that complete the others."""
    texts, commands = missing_parts(request.root, repair=request.setup, own_program=own_program)
    if request.describes_hosts:
        commands += program_edits(request.root)
    if request.ci:
        texts |= ci_files(request.root)
    return texts, commands


def _write_project(
    request: _Request, texts: dict[Path, str], commands: list[str], *, empty_program: bool = False
) -> None:
    create_files(texts)
    lines = [f"wrote {file}" for file in texts]
    if not texts:
        lines.append(f"the {'files' if request.setup else 'workflows'} are there already")
    if empty_program:
        lines += ["", "Declare your servers in __main__.py before `pulumi up`."]
    if commands and not request.setup:
        lines += ["", "Next:", *(f"  {command}" for command in commands)]
    _finish(request, lines, commands)


def _finish(request: _Request, report: list[str], commands: list[str], key: Key | None = None) -> None:
    if request.ci:
        report = [*report, "", *repository_steps(request.root)]
    typer.echo("\n".join(report))
    if request.setup:
        _set_up(request, commands, key)


def _needs_hosts() -> InputError:
    return InputError(
        ["HOST: is missing, or given together with --inventory or --from; allowed: one of the three"],
        next_step="for example: metalswarm init r1-01=10.77.1.11,bmc=10.9.1.11",
    )


def _check_host_arguments(request: _Request) -> None:
    sources = [given for given in (request.entries, request.inventory, request.source) if given]
    if len(sources) != 1 or request.login:
        raise _needs_hosts()
    if request.inventory and (user := request.user):
        raise InputError(
            [f"--user = {user}: has no effect with --inventory; allowed: `ssh: {{user: {user}}}` in that file"]
        )
    if request.cluster and not is_name(request.cluster):
        raise InputError(
            [f"--cluster = {request.cluster}: is not a name; allowed: lower-case letters, digits and inner hyphens"]
        )


def _from_existing_inventory(request: _Request) -> _FirstSettings:
    files = [os.path.relpath(file, request.root) for file in request.inventory]
    document, fleet = _settings(files, request.root, request.stack, request.cluster, {})
    return _FirstSettings(document, fleet, files={})


def _with_new_inventory(request: _Request, hosts: Path | list[str]) -> _FirstSettings:
    content, logins, remarks, fitness = server_list.first_inventory(hosts, request.user or "root", request.reading)
    file = request.inventory_file
    text = settings_text("inventory", content, file, request.heading, notes=_INVENTORY_NOTES)
    with TemporaryDirectory(prefix="metalswarm-") as folder:
        # Errors name the file, so it has the name of the argument.
        name = request.source.name if request.source else "HOST"
        Path(folder, name).write_text(text, encoding="utf-8")
        document, fleet = _settings([name], Path(folder), request.stack, request.cluster, fitness)
    document["inventory"] = [str(file.relative_to(request.root))]
    return _FirstSettings(document, fleet, {file: text}, logins, remarks)


def _load(request: _Request) -> tuple[list[str], Fleet | None]:
    """Return the inventory files and the settings of a stack; neither if its program has the hosts."""
    root, stack_file = request.root, request.stack_file
    if not (files := server_list.inventories_of(stack_file, root)):
        return [], None
    owner = f"{project_name(root)}/{request.stack}"

    @cache
    def running() -> set[str]:
        try:
            return Stack(request.stack, root).unencrypted()
        except SettingsError:  # this command may be about to create the stack
            return set()

    return files, load_stack_file(stack_file, root=root, owner=owner, decrypt=decrypt_settings, unencrypted=running)


def _check_same(request: _Request) -> None:
    """Refuse arguments that a second run would ignore, because it keeps the settings."""
    root, stack_file, cluster = request.root, request.stack_file, request.cluster
    hosts = request.source or request.entries
    files, fleet = _load(request)
    lacks = {
        "these hosts": hosts and not (files and server_list.has_servers(hosts, files, root, request.reading)),
        "this inventory": {os.path.relpath(file, root) for file in request.inventory} - set(files),
        f"the cluster {cluster}": cluster and not (fleet and cluster in (one.name for one in fleet.clusters.values())),
    }
    if problems := [f"{stack_file}: exists already, but not with {what}" for what, found in lacks.items() if found]:
        raise InputError(
            problems,
            next_step=f"edit it and its inventory, then run `metalswarm init --setup --stack {request.stack}`",
        )


def _set_up(request: _Request, commands: list[str], key: Key | None) -> None:
    root, (files, fleet) = request.root.resolve(), _load(request)
    logins = server_list.logins_of(request.source, files, root, request.reading) if request.source else {}
    set_up(Stack(request.qualified_stack, root), fleet, commands, key, logins, files)


def _stack_commands(request: _Request, secrets: Iterable[str], logins: Collection[str] = ()) -> list[str]:
    """Return the commands that create the stack and store the secrets that its file lacks."""
    stack, exists = request.qualified_stack, path_exists(request.stack_file)
    before = request.stack_file.read_text(encoding="utf-8") if exists else ""
    # To store a seed again would replace it.
    missing = [name for name in secrets if f"metalswarm:{name}:" not in before]
    if request.source:
        # The commands run in the project's directory.
        source = request.source if request.root == Path() else request.source.resolve()
        create, *store = server_list.setup_with_logins(stack, missing, logins, source, request.reading)
    else:
        create, *store = setup_commands(stack, missing)
    return [f"pulumi stack select --create {stack}" if exists else create, *store]


def _settings(
    inventory: list[str], root: Path, stack: str, cluster: str, fitness: dict[str, Fitness]
) -> tuple[dict[str, Any], Fleet]:
    """Return the fleet document and its resolved form.

    :raises SettingsError: an inventory, or the name of the cluster, is invalid.
    """
    problems = Problems()
    hosts = read_inventory(inventory, root, problems).facts.values()
    if problems.lines:
        server_list.refuse_lists([root / file for file in inventory])
    problems.raise_if_any()
    if not hosts:
        raise InputError([f"--inventory = {', '.join(inventory)}: contains no hosts; allowed: a file with hosts"])
    document = first_fleet(inventory, hosts, cluster, fitness)
    return document, load_fleet(document, root=root, owner=f"metalswarm/{stack}")


def _is_invented(host: HostSpec) -> bool:
    return host.name == re.sub("[.:]+", "-", f"host-{host.access.own_address}")


def _next_steps(stack: str, fleet: Fleet, inventory: list[str], commands: list[str]) -> list[str]:
    files = " or ".join(inventory)
    held = sorted((host.name for host in fleet.hosts.values() if host.hold), key=natural)
    lines = [f"{each.name}: managers {', '.join(each.managers)}" for each in fleet.clusters.values()]
    if held:
        lines += ["", f"On hold: {', '.join(held)}. Set their addresses in {files}, then remove `hold`."]
    if commands and (unnamed := [name for name, host in fleet.hosts.items() if host.cluster and _is_invented(host)]):
        lines += ["", f"Replace {', '.join(unnamed)} with the servers' host names, in {files} and Pulumi.{stack}.yaml."]
    if commands:
        lines += ["", "Next:", *(f"  {command}" for command in commands), "  pulumi preview # contacts no server"]
    if any(host.bmc for host in fleet.hosts.values()):
        lines += [
            "",
            "The servers keep their systems. To install one, which ERASES ITS DISKS, switch it off, set `blank: true`",
            f"for it in {files}, and `generation: 1` in Pulumi.{stack}.yaml.",
        ]
    return lines
