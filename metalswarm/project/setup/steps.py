"""The order of the steps, from written files to a stack that is ready for `pulumi up`."""

import subprocess
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path

import typer

from metalswarm.errors import MetalError
from metalswarm.project.new_project import LOAD_ENVRC, PROGRAM_SECRETS
from metalswarm.project.official_compose import provide_compose
from metalswarm.project.pulumi_cli import typed_in
from metalswarm.project.setup.backend import ensure_stack
from metalswarm.project.setup.bmcs import check_bmcs
from metalswarm.project.setup.ssh import Key, choose_key
from metalswarm.project.setup.stack_secrets import ensure_secrets
from metalswarm.project.stack import Stack
from metalswarm.settings.access import Access
from metalswarm.settings.secrets.credentials import secret_names
from metalswarm.settings.spec import Fleet
from metalswarm.settings.writing.edit import change_values, has_value


def set_up(
    stack: Stack,
    fleet: Fleet | None,
    commands: Sequence[str],
    key: Key | None,
    logins: Mapping[str, str],
    inventories: Sequence[str],
) -> None:
    """Complete the project, create the stack with its secrets, and check its BMCs.

    :param fleet: None if the program has the hosts.
    :param commands: those of :func:`metalswarm.project.new_project.complete_project`.
    :param key: that the hosts have accepted already.
    :param logins: as in :func:`ensure_secrets`.
    :param inventories: the stack's files, which get the host keys that were seen.
    :raises typer.Exit: a BMC has failed. Everything else is done.
    """
    _run(stack, [command for command in commands if not command.startswith(("#", "cd ", LOAD_ENVRC))])
    provide_compose()
    stack, kept = ensure_stack(stack)
    names = secret_names(fleet) if fleet else PROGRAM_SECRETS
    host_keys = dict(key.host_keys) if key else {}

    def key_for(profile: str) -> Key:
        chosen = key or choose_key(_running(fleet, profile))
        host_keys.update(chosen.host_keys)
        return chosen

    credentials = ensure_secrets(stack, names, key_for, logins)
    # In a running cluster, a new `host_key` is a change of the host.
    if fleet and host_keys and not stack.state().was_updated:
        for line in record_host_keys(fleet, host_keys, stack.folder, inventories):
            typer.echo(line)
    credentials.check(names)
    failures = check_bmcs(stack, fleet, credentials) if fleet else []
    for error in failures:
        typer.echo(f"\n{error}", err=True)
    if not failures:
        edits = [command for command in commands if command.startswith("#")]
        typer.echo("\n  ".join(["\nNext:", *edits, typed_in(stack.folder, LOAD_ENVRC), "pulumi up"]))
    kept += [f"the seed, without which a cluster cannot be managed: `{credentials.command('seed', '')}`"]
    kept += [f"the stack file, which has the stored secrets: Pulumi.{stack.short_name}.yaml"]
    typer.echo("\n  ".join(["\nKeep copies of these in a safe place:", *kept]))
    if failures:
        raise typer.Exit(1)


def _running(fleet: Fleet | None, profile: str) -> list[Access]:
    """Return the hosts that must accept a profile's key now. Those with a BMC may be off, or have no system."""
    hosts = [host.access for host in fleet.hosts.values() if not (host.bmc or host.hold)] if fleet else []
    return [access for access in hosts if access.key == profile and not access.jump]


def _run(stack: Stack, commands: Sequence[str]) -> None:
    for at, command in enumerate(commands):
        typer.echo(f"$ {command}")
        if code := subprocess.run(["/bin/sh", "-c", command], cwd=stack.folder, check=False).returncode:
            rest = typed_in(stack.folder, " && ".join(commands[at:]))
            raise MetalError(
                "could not complete the project's environment",
                seen=f"exit code {code} of the command above",
                next_step=f"correct the cause in its output, and run `{rest}`",
            )


def record_host_keys(
    fleet: Fleet, seen: Mapping[tuple[str, int], str], root: Path, inventories: Sequence[str]
) -> Iterator[str]:
    """Set `host_key` of the hosts that keep their systems. Yield a line for each changed file.

    :param seen: keys by address and port.
    """
    accesses = (host.access for host in fleet.hosts.values() if not (host.generation or host.access.host_key))
    keys = {one.host: key for one in accesses if not one.jump and (key := seen.get((one.login_address, one.port)))}
    for file in inventories:
        text = (root / file).read_text(encoding="utf-8")
        if names := [name for name in keys if has_value(text, ("hosts", name))]:
            changes: dict[tuple[str, ...], str] = {("hosts", name, "host_key"): keys[name] for name in names}
            (root / file).write_text(change_values(text, changes, file=file), encoding="utf-8")
            yield f"stored the SSH host keys of {', '.join(names)} in {file}"
