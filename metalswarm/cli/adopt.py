"""`metalswarm adopt ssh://MANAGER` writes settings for a running swarm."""

import shlex
from pathlib import Path
from typing import Annotated, Any
from urllib.parse import SplitResult, urlsplit

import typer

from metalswarm.cli.arguments import check_name
from metalswarm.cli.interrupt import begin_run
from metalswarm.commands.adopt.observe import observe_swarm
from metalswarm.commands.adopt.render import remarks, report_text
from metalswarm.commands.adopt.settings import AdoptOptions, adopted
from metalswarm.context import Context
from metalswarm.errors import HostError, HostFault, InputError, SettingsError
from metalswarm.local.local_files import check_folder, create_files, refuse_existing
from metalswarm.paths import is_dir
from metalswarm.project.new_project import missing_parts, name_for, program_edits
from metalswarm.project.pulumi_cli import find_project, project_name
from metalswarm.settings.access import Access, Jump, with_port
from metalswarm.settings.models.inventory_model import JumpModel
from metalswarm.settings.problems import Problems
from metalswarm.settings.reading.inventory import read_inventory
from metalswarm.settings.secrets.credentials import Credentials
from metalswarm.settings.sections.docker import DockerSpec
from metalswarm.settings.sections.limits import Deadlines, Limits
from metalswarm.settings.spec import Fleet, HostFacts, ReadyFloors
from metalswarm.settings.writing.render import settings_text
from metalswarm.wait import Run

app = typer.Typer()

# Temporary profile name of the key; the settings use the name in --profile.
PROFILE = "adopt"
_JUMP = "jump"


@app.command()
def adopt(
    manager: Annotated[str, typer.Argument(help="A manager of the swarm: ssh://[user@]host[:port]")],
    stack: Annotated[str, typer.Option(help="Name of the new stack.")] = "prod",
    cluster: Annotated[str, typer.Option(help="Name of the cluster; default: its old name, or 'main'.")] = "",
    key: Annotated[Path, typer.Option(help="SSH private key for all hosts.")] = Path("~/.ssh/id_ed25519"),
    profile: Annotated[str, typer.Option(help="Name of that key in the configuration.")] = "default",
    jump: Annotated[str, typer.Option(help="Jump host: ssh://[user@]host[:port]")] = "",
    jump_host_key: Annotated[str, typer.Option(help="Its host key, as ssh-keyscan prints it: 'type base64'.")] = "",
    known: Annotated[
        list[Path] | None, typer.Option("--inventory", help="Inventory file with BMCs and racks of these hosts.")
    ] = None,
    consul_url: Annotated[str, typer.Option(help="Download URL of Consul, if the cluster uses a mirror.")] = "",
    manager_url: Annotated[str, typer.Option(help="Download URL of its container manager, if any.")] = "",
    root: Annotated[Path, typer.Option(help="The project's directory.")] = Path(),
) -> None:
    """Observe a running swarm, write inventory and stack file, and list the next steps. Changes nothing on any host.

    In a directory without a Pulumi project, it creates one.
    """
    for option, name in (("--stack", stack), ("--cluster", cluster or "main"), ("--profile", profile)):
        check_name(option, name)
    # Absolute, because the next steps begin with `cd`.
    root = Path() if root.resolve() == Path.cwd() else root.resolve()
    name, texts, first = _project(root)
    owner = f"{name}/{stack}"
    stack_file = root / f"Pulumi.{stack}.yaml"
    refuse_existing(*texts, next_step="run the same command in an empty directory; or rename the file")
    refuse_existing(stack_file)
    access, jump_entry = _login(manager, jump, jump_host_key, profile)
    facts = _known(known or [])
    _check_key(key)
    run = begin_run()
    with _ctx(key, owner, run) as ctx:
        try:
            observed = observe_swarm(ctx, access)
        except HostError as error:
            error.next_step = _to_manager(error, access, key) or error.next_step
            raise
    spec = AdoptOptions(
        owner=owner,
        cluster=cluster,
        user=access.user,
        port=access.port,
        key=profile,
        jump=_JUMP if jump_entry else "",
        jump_entry=jump_entry,
        known=facts,
        consul_url=consul_url,
        manager_url=manager_url,
    )
    found = adopted(observed, spec)
    inventory_file = root / found.inventory_file
    refuse_existing(inventory_file, next_step="choose another name with --cluster")
    create_files(
        {
            **texts,
            inventory_file: settings_text("inventory", found.inventory, inventory_file, remarks(found)),
            stack_file: settings_text("stack", found.fleet, stack_file, remarks(found)),
        }
    )
    for file in texts:
        typer.echo(f"wrote {file}")
    files, key = (stack_file, inventory_file), key.expanduser().absolute()
    typer.echo(report_text(observed, found, stack=stack, files=files, key=key, profile=profile, first=first))


def _to_manager(error: HostError, access: Access, key: Path) -> str:
    """Return what makes SSH to the manager work, which no stack knows yet; empty for other faults."""
    jump = access.jump
    through = f"-o ProxyJump={jump.user}@{with_port(jump.address, jump.port)} " if jump else ""
    login = f"{through}-p {access.port} {access.user}@{access.address}"
    if error.fault is HostFault.AUTH:
        return f"`ssh-copy-id -i {shlex.quote(str(key.expanduser()))} {login}`; or name another key with --key"
    if error.fault is HostFault.UNREACHABLE:
        return f"name another manager, or correct the address: `ssh {login}` must work"
    return ""


def _project(root: Path) -> tuple[str, dict[Path, str], list[str]]:
    """Return the project's name, the files that it lacks, and the commands that complete it.

    :raises SettingsError: the folder does not exist, cannot be written, or is inside a project.
    """
    quoted = shlex.quote(str(root))
    if not is_dir(root):
        problem = f"--root = {root}: is not a directory; allowed: an existing directory"
        raise SettingsError([problem], next_step=f"`mkdir -p {quoted}`")
    project = find_project(root.resolve())
    if project not in (None, root.resolve()):
        raise SettingsError(
            [f"{root.absolute()}: is not a Pulumi project, but inside one; allowed: the directory with Pulumi.yaml"],
            next_step=f"run the same command with `--root {shlex.quote(str(project))}`",
        )
    check_folder(root, "the stack file", files=False)
    check_folder(root / "inventory", "the inventory", files=False)
    name = project_name(root) if project else name_for(root)
    texts, commands = missing_parts(root)
    into = [] if root == Path() else [f"cd {quoted}"]
    return name, texts, [*dict.fromkeys((*into, *commands)), *program_edits(root)]


def _check_key(key: Path) -> None:
    """Check that the key can be read, so that an error names the option and not an environment variable.

    :raises InputError: the key cannot be read.
    """
    try:
        key.expanduser().read_text(encoding="utf-8")
    except (OSError, UnicodeDecodeError, RuntimeError) as error:
        reason = error.strerror if isinstance(error, OSError) else "is not text"
        raise InputError([f"--key = {key}: {reason}; allowed: a private key's file that can be read"]) from None


def _login(manager: str, jump: str, jump_host_key: str, profile: str) -> tuple[Access, dict[str, Any]]:
    """Return the manager's SSH access, and the inventory entry of the jump host."""
    to = _address("MANAGER", manager)
    user = to.username or "root"
    if not jump:
        return Access("manager", str(to.hostname), to.port or 22, user, PROFILE, user != "root"), {}
    over = _address("--jump", jump)
    problems = Problems()
    entry = {
        "address": over.hostname,
        "user": over.username or "root",
        "port": over.port or 22,
        "key": profile,
        "host_key": jump_host_key,
    }
    model = problems.read(JumpModel, entry, ("--jump",))
    problems.raise_if_any()
    assert model is not None
    through = Jump(model.address, model.port, model.user, PROFILE, model.host_key)
    return Access("manager", str(to.hostname), to.port or 22, user, PROFILE, user != "root", None, through), entry


def _address(what: str, text: str) -> SplitResult:
    try:
        parts = urlsplit(text if "://" in text else f"ssh://{text}")
        fits = parts.scheme == "ssh" and bool(parts.hostname) and not parts.password and not parts.path.strip("/")
        _ = parts.port
    except ValueError:
        fits = False
    if not fits:
        raise InputError([f"{what}: is not an SSH address; allowed: ssh://[user@]host[:port]"])
    return parts


def _known(files: list[Path]) -> dict[str, HostFacts]:
    problems = Problems()
    facts: dict[str, HostFacts] = {}
    for file in files:
        facts |= read_inventory([file.name], file.parent, problems).facts
    problems.raise_if_any()
    return facts


def _ctx(key: Path, owner: str, run: Run) -> Context:
    """Open a context without settings, for its connections only."""
    fleet = Fleet(owner, {}, {}, Limits(), Deadlines(), ReadyFloors(), DockerSpec(), None)
    variable = f"METALSWARM_SSH_{PROFILE.upper()}_FILE"
    return Context.open(fleet, Credentials.from_config({}, {variable: str(key.expanduser())}), run)
