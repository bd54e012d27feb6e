"""The command `metalswarm`. Each subcommand is a module with a Typer `app`, imported only when needed."""

import sys
from collections.abc import Sequence
from importlib import import_module
from importlib.metadata import version
from itertools import pairwise
from typing import Annotated, Any

import typer
from typer.core import TyperGroup

from metalswarm.advice import naming_stack
from metalswarm.cli.help import GROUPS, prepare_help, write_commands
from metalswarm.cli.streams import prepare_streams
from metalswarm.errors import InputError, MetalError, SettingsError
from metalswarm.logs.debug_log import start_debug_log
from metalswarm.project.checkout import CHECKOUT

_OF_THE_CHECKOUT = ("demo", "lab")
_OF_THE_PROGRAM = ("install_completion", "show_completion")
"""Options that Typer adds to every `app`, although they concern the whole program."""


def _commands() -> list[str]:
    return [name for group in GROUPS.values() for name in group if CHECKOUT or name not in _OF_THE_CHECKOUT]


class _Lazy(TyperGroup):
    """Commands that are imported on demand, so that a slow or broken module does not affect the others."""

    def format_commands(self, ctx: Any, formatter: Any) -> None:
        write_commands(formatter, _commands())

    def list_commands(self, ctx: Any) -> list[str]:
        return sorted(_commands())

    def get_command(self, ctx: Any, cmd_name: str) -> Any:
        if cmd_name not in _commands():
            return None
        command = typer.main.get_command(import_module(f"metalswarm.cli.{cmd_name}").app)
        command.name = cmd_name
        command.params = [parameter for parameter in command.params if parameter.name not in _OF_THE_PROGRAM]
        prepare_help(command, cmd_name)
        return command


app = typer.Typer(
    cls=_Lazy,
    no_args_is_help=True,
    pretty_exceptions_enable=False,
    rich_markup_mode=None,
    epilog="To apply a change, run `pulumi up`. `metalswarm COMMAND --help` shows options and an example.",
    help="Bare metal as a Pulumi diff: powered-off servers to a running Docker Swarm.",
)


def _show_version(wanted: bool) -> None:
    if wanted:
        typer.echo(f"metalswarm {version('metalswarm')}")
        raise typer.Exit


@app.callback()
def _root(
    version: Annotated[
        bool, typer.Option("--version", callback=_show_version, is_eager=True, help="Show the version and exit.")
    ] = False,
) -> None:
    """Accept the options that need no command."""


def main() -> None:
    """Run the command line. Errors for the operator are shown without a traceback.

    Exit code 2 means invalid arguments or settings, 1 any other error.
    """
    prepare_streams(sys.argv[1:])
    try:
        _refuse_empty(sys.argv[1:])
        if log := start_debug_log():
            sys.stderr.write(f"debug log: {log}\n")
        app()
    except KeyboardInterrupt:
        # While a command is loaded. Later, commands handle Ctrl-C themselves.
        sys.stderr.write("interrupted\n")
        sys.exit(130)
    except MetalError as error:
        if stack := _stack_option(sys.argv[1:]):
            error.next_step = naming_stack(error.next_step, stack)
        sys.stderr.write(f"{error}\n")
        sys.exit(2 if isinstance(error, SettingsError) else 1)
    except OSError as error:
        sys.stderr.write(f"metalswarm: {error.filename or 'failed'}: {error.strerror or error}\n")
        # An error with a file name is mostly a wrong path in the arguments.
        sys.exit(2 if error.filename else 1)


def _stack_option(arguments: Sequence[str]) -> str:
    """Return the value of --stack; empty without one, and for commands that write the settings of a new stack."""
    if arguments[:1] in (["adopt"], ["init"]):
        return ""
    for before, argument in pairwise(["", *arguments]):
        if before == "--stack":
            return argument
        if argument.startswith("--stack="):
            return argument.removeprefix("--stack=")
    return ""


def _refuse_empty(arguments: Sequence[str]) -> None:
    """Refuse empty arguments. Most come from an unset shell variable.

    They would mean the current folder, or the selected stack.

    :raises InputError: naming the option.
    """
    for before, argument in pairwise(["", *arguments]):
        option, joined, value = argument.partition("=") if argument.startswith("--") else (before, "=", argument)
        if arguments[0] in ("exec", "run") and option not in ("--cluster", "--stack"):
            continue  # the command in a container may have empty arguments
        if joined and not value.strip():
            name = option if option.startswith("--") else "an argument"
            raise InputError([f"{name}: is empty; allowed: a value, or leave it out"])


if __name__ == "__main__":
    main()
