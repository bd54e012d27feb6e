"""`metalswarm ssh HOST [COMMAND]` opens a shell on a host, or runs a command there as root."""

import os
import subprocess
import sys
from collections.abc import Sequence
from typing import Annotated

import typer

from metalswarm.cli.arguments import Host, StackName
from metalswarm.cli.interrupt import begin_session
from metalswarm.errors import SettingsError
from metalswarm.wait import Run
lazy from metalswarm.context import Context
lazy from metalswarm.host.connection import connect
lazy from metalswarm.project import stack as stacks
lazy from metalswarm.settings.access import with_port
lazy from metalswarm.settings.secrets.credentials import Credentials
lazy from metalswarm.settings.spec import Fleet
lazy from metalswarm.settings.validate import known_names
lazy from metalswarm.ssh.openssh import openssh
lazy from metalswarm.ssh.session import Ssh

_INTERRUPTED = 130
_POLL_SECONDS = 0.1
# A person waits for the answer, so a host that is off is reported sooner than in an update.
_CONNECT_SECONDS = 20.0

app = typer.Typer()


@app.command(context_settings={"allow_interspersed_args": False})
def ssh(
    host: Host,
    command: Annotated[list[str] | None, typer.Argument(help="Shell command; default: a login shell.")] = None,
    stack: StackName = None,
    forward: Annotated[
        int | None, typer.Option(min=1, max=65535, help="Forward this port to the same port of the host, until Ctrl-C.")
    ] = None,
    tty: Annotated[bool, typer.Option("--tty", "-t", help="Give the command a terminal, for example for top.")] = False,
) -> None:
    """Open a shell on a host, or run a command there. Both run as root.

    OpenSSH connects with the stack's user, key, jump host and pinned host key. It exits with the command's code.
    """
    words = command or []
    if words and words[0].startswith("-"):
        raise typer.BadParameter(f"options come before the host: metalswarm ssh {words[0]} ... {host}")
    run = begin_session()
    fleet, credentials = open_hosts(stack)
    (name,) = known_names("HOST", [host], {**fleet.hosts, **fleet.unmanaged}, "host in the inventory")
    with stacks.open_context(fleet, credentials, run, stacks.Stack(stack)) as ctx:
        session = connect(ctx, name, min(_CONNECT_SECONDS, fleet.deadlines.ssh))
        if words and not forward:
            raise typer.Exit(run_attached(ctx, session, " ".join(words), ["-tt"] if tty else []))
        with openssh(session.access, credentials, session.host_key) as client:
            if forward:
                to = with_port(session.access.address, forward)
                code = _wait([*client[:1], "-N", "-L", f"{forward}:{to}", *client[1:]], run)
            else:
                terminal = ["-t"] if sys.stdin.isatty() else []
                login = ["exec sudo -n -i"] if session.access.sudo and session.access.user != "root" else []
                code = _wait([*client[:1], *terminal, *client[1:], *login], run)
    raise typer.Exit(code)


def run_attached(ctx: Context, session: Ssh, command: str, options: Sequence[str]) -> int:
    """Run a shell command as root on a host, with this process's streams. Return its exit code.

    :param options: of OpenSSH.
    """
    with openssh(session.access, ctx.credentials, session.host_key) as client:
        # OpenSSH does not tell why a login shell ended before it ran the command.
        session.run(["true"])
        with session.line(command) as line:
            return _wait([*client[:1], *options, *client[1:], line], ctx.run)


def _wait(argv: Sequence[str], run: Run) -> int:
    """Run a command with this process's standard streams, and return its exit code.

    :raises typer.Exit: the run was cancelled.
    """
    with subprocess.Popen(argv) as child:
        while child.poll() is None:
            if run.cancel.wait(_POLL_SECONDS):
                child.terminate()
                break
    if run.cancel.is_set():
        raise typer.Exit(_INTERRUPTED)
    return child.returncode


def open_hosts(stack: str | None) -> tuple[Fleet, Credentials]:
    """Return settings and secrets of a stack. If the settings files are invalid, use those of the last update.

    :raises SettingsError: the files are invalid, and there is no update or no access to the state.
    """
    try:
        return stacks.open_stack(stack)
    except SettingsError as error:
        try:
            state = stacks.Stack(stack).state()
        except SettingsError:
            raise error from None
        fleet = state.fleet
        if fleet is None:
            raise
        try:
            credentials = stacks.open_secrets(stack)
        except SettingsError:
            # Without the stack file, only the environment can have the key.
            if not any(name.startswith("METALSWARM_SSH_") for name in os.environ):
                raise error from None
            credentials = Credentials.from_config({}, os.environ)
        typer.echo(f"the configuration of the last update is used, because of {error.problems[0]}", err=True)
        return fleet, credentials
