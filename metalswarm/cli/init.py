"""`metalswarm init` writes the first settings of a stack."""

from __future__ import annotations

import os
import re
from collections.abc import Collection, Iterable
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import TYPE_CHECKING, Annotated, Any

import typer

from metalswarm.cli.arguments import check_name
from metalswarm.errors import InputError
from metalswarm.local_files import create_files, refuse_existing
from metalswarm.manual import settings_page
from metalswarm.project import server_list
from metalswarm.project.ci_files import ci_files, repository_steps
from metalswarm.project.new_project import PROGRAM_SECRETS, complete_project, new_project, program_edits
from metalswarm.project.pulumi_cli import find_project, project_name, pulumi_path
from metalswarm.settings.checks import CONSUL
from metalswarm.settings.credentials import secret_names, setup_commands
from metalswarm.settings.fields import is_name
from metalswarm.settings.initial import Fitness, first_fleet
from metalswarm.settings.inventory import read_inventory
from metalswarm.settings.load import fleet_of, load_fleet, load_stack_file
from metalswarm.settings.problems import Problems
from metalswarm.settings.render import settings_text
from metalswarm.settings.spec import Fleet, HostSpec
from metalswarm.settings.validate import natural
from metalswarm.settings.yaml_files import read_yaml

if TYPE_CHECKING:
    from metalswarm.project.setup.ssh import Key

__all__ = ["app"]

app = typer.Typer()

_INVENTORY_NOTES = {"defaults": "`protocol: auto` uses Redfish if a BMC answers it, otherwise IPMI."}
_STACK_NOTES = {
    "docker": "The log driver `local` keeps at most 100 MB of logs for each container.",
    "clusters": "The datacenter and the address pool cannot be changed later.",
    "pools": "These servers keep their systems. `generation: 1` installs them and ERASES THEIR DISKS.",
}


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
) -> None:
    """Write a valid stack file for the hosts, and their inventory. Contacts no server without --setup.

    In a directory without a Pulumi project, it creates one. In another one, it writes the missing files, and
    prints commands that complete the existing ones. Without hosts, the project is for a Python program that declares
    them.
    """
    check_name("--stack", stack)
    if (column or resolve) and not source:
        raise InputError([f"{'--column' if column else '--resolve'}: has no list to read; allowed: with --from"])
    how = server_list.Reading(column or (), resolve)
    project = find_project(Path.cwd())
    root = Path(os.path.relpath(project or Path.cwd()))
    stack_file, new_inventory = root / f"Pulumi.{stack}.yaml", root / "inventory" / f"{stack}.yaml"
    if setup:
        pulumi_path()
    is_configured = setup and _has_settings(stack_file)
    if source and not (entries or inventory) and (login or not is_configured):
        known = server_list.inventories_of(stack_file, root) if project else []
        if login:
            typer.echo(server_list.login_of(source, login, known, root, how))
            return
        if known and (cluster or user or ci):
            raise InputError(
                [f"--from = {source}: only adds servers, because the stack is configured; allowed: no other option"],
                next_step=f"`metalswarm init --from {source} --stack {stack}`",
            )
        if known:
            typer.echo(server_list.add_servers(source, known, root, stack, how))
            return
    no_hosts = not (entries or inventory or source or cluster or user)
    texts, commands = (
        complete_project(root, repair=setup)
        if project
        else new_project(root, own_program=no_hosts and not is_configured)
    )
    commands += [] if no_hosts else program_edits(root)
    texts |= ci_files(root) if ci else {}
    head = [f"Written by `metalswarm init`. {settings_page(root)} explains every key."]
    if is_configured or (no_hosts and (ci or texts or setup)):
        if is_configured:
            _check_same(stack_file, source or entries, inventory or [], cluster, how)
        elif setup or not project:
            commands += [] if setup else _stack_commands(stack_file, PROGRAM_SECRETS, (), None, how)
            texts[stack_file] = settings_text("stack", {"consul": dict(CONSUL)}, stack_file, head)
        create_files(texts)
        lines = [f"wrote {file}" for file in texts] or [f"the {'files' if setup else 'workflows'} are there already"]
        lines += [] if project or is_configured else ["", "Declare your servers in __main__.py before `pulumi up`."]
        lines += ["", "Next:", *(f"  {command}" for command in commands)] if commands and not setup else []
        lines += ["", *repository_steps(root)] if ci else []
        typer.echo("\n".join(lines))
        if setup:
            _set_up(stack_file, commands, None, source, how)
        return
    if [bool(entries), bool(inventory), bool(source)].count(True) != 1 or (login and not source):
        raise InputError(
            ["HOST: is missing, or given together with --inventory or --from; allowed: one of the three"],
            next_step="for example: metalswarm init r1-01=10.77.1.11,bmc=10.9.1.11",
        )
    if inventory and user:
        raise InputError(
            [f"--user = {user}: has no effect with --inventory; allowed: `ssh: {{user: {user}}}` in that file"]
        )
    if cluster and not is_name(cluster):
        raise InputError(
            [f"--cluster = {cluster}: is not a name; allowed: lower-case letters, digits and inner hyphens"]
        )
    refuse_existing(*texts, stack_file, *([] if inventory else [new_inventory]))
    key = None
    if setup and entries:
        from metalswarm.project.setup.ssh import name_hosts

        entries, key = name_hosts(entries)
    described: list[str] = []
    logins: set[str] = set()
    if not inventory:
        given = source or entries or []
        content, logins, described, fitness = server_list.first_inventory(given, user or "root", how)
        texts[new_inventory] = settings_text("inventory", content, new_inventory, head, notes=_INVENTORY_NOTES)
        with TemporaryDirectory(prefix="metalswarm-") as folder:
            # Errors name the file, so it has the name of the argument.
            name = source.name if source else "HOST"
            Path(folder, name).write_text(texts[new_inventory], encoding="utf-8")
            document, fleet = _settings([name], Path(folder), stack, cluster, fitness)
        document["inventory"] = [str(new_inventory.relative_to(root))]
    else:
        document, fleet = _settings([os.path.relpath(file, root) for file in inventory or []], root, stack, cluster, {})
    texts[stack_file] = settings_text("stack", document, stack_file, head, notes=_STACK_NOTES)
    file = source if source is None or root == Path() else source.resolve()
    manual = [*commands, *_stack_commands(stack_file, secret_names(fleet), logins, file, how)]
    create_files(texts)
    steps = _next_steps(stack, fleet, document["inventory"], [] if setup else manual)
    if ci:
        steps += ["", *repository_steps(root)]
    typer.echo("\n".join([*described, *(f"wrote {file}" for file in texts), *steps]))
    if setup:
        _set_up(stack_file, commands, key, source, how)


def _stack_of(stack_file: Path) -> str:
    return stack_file.stem.removeprefix("Pulumi.")


def _has_settings(stack_file: Path) -> bool:
    problems = Problems()
    content = read_yaml(stack_file, stack_file.name, problems) if stack_file.exists() else None
    problems.raise_if_any()
    return bool(fleet_of((content or {}).get("config")))


def _load(stack_file: Path) -> tuple[list[str], Fleet | None]:
    """Return the inventory files and the settings of a stack; neither if its program has the hosts."""
    root = stack_file.parent
    if not (files := server_list.inventories_of(stack_file, root)):
        return [], None
    return files, load_stack_file(stack_file, root=root, owner=f"{project_name(root)}/{_stack_of(stack_file)}")


def _check_same(
    stack_file: Path, hosts: Path | list[str] | None, inventory: list[Path], cluster: str, how: server_list.Reading
) -> None:
    """Refuse arguments that a second run would ignore, because it keeps the settings."""
    root, (files, fleet) = stack_file.parent, _load(stack_file)
    lacks = {
        "these hosts": hosts and not (files and server_list.has_servers(hosts, files, root, how)),
        "this inventory": {os.path.relpath(file, root) for file in inventory} - set(files),
        f"the cluster {cluster}": cluster and not (fleet and cluster in (one.name for one in fleet.clusters.values())),
    }
    if problems := [f"{stack_file}: exists already, but not with {what}" for what, found in lacks.items() if found]:
        raise InputError(
            problems,
            next_step=f"edit it and its inventory, then run `metalswarm init --setup --stack {_stack_of(stack_file)}`",
        )


def _set_up(
    stack_file: Path, commands: list[str], key: Key | None, source: Path | None, how: server_list.Reading
) -> None:
    from metalswarm.project.setup.steps import set_up
    from metalswarm.project.stack import Stack

    root, (files, fleet) = stack_file.parent.resolve(), _load(stack_file)
    logins = server_list.logins_of(source, files, root, how) if source else {}
    set_up(Stack(_stack_of(stack_file), root), fleet, commands, key, logins)


def _stack_commands(
    stack_file: Path, secrets: Iterable[str], logins: Collection[str], source: Path | None, how: server_list.Reading
) -> list[str]:
    """Return the commands that create the stack and store the secrets that its file lacks."""
    stack, exists = _stack_of(stack_file), stack_file.exists()
    before = stack_file.read_text(encoding="utf-8") if exists else ""
    # To store a seed again would replace it.
    missing = [name for name in secrets if f"metalswarm:{name}:" not in before]
    create, *store = (
        server_list.setup_with_logins(stack, missing, logins, source, how) if source else setup_commands(stack, missing)
    )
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
        from metalswarm.project.server_list import refuse_lists

        refuse_lists([root / file for file in inventory])
    problems.raise_if_any()
    if not hosts:
        raise InputError([f"--inventory = {', '.join(inventory)}: contains no hosts; allowed: a file with hosts"])
    document = first_fleet(inventory, hosts, cluster, fitness)
    return document, load_fleet(document, root=root, owner=f"metalswarm/{stack}")


def _is_invented(host: HostSpec) -> bool:
    return host.name == re.sub("[.:]+", "-", f"host-{host.access.address}")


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
