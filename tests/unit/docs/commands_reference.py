"""The reference of the commands, written from the texts of `--help`."""

import re
from collections.abc import Iterator
from typing import Any

import typer

from metalswarm.cli.help import GROUPS
from metalswarm.cli.main import app

_INTRODUCTION = """\
# Commands

<!-- `make docs` writes this page from the texts of --help. -->

`--stack` takes the same names as Pulumi, such as `prod` or `acme/prod`. \
See also [exit codes and environment variables](environment.md), and the commands of the [lab](../development/lab.md).\
"""
_ONLY_IN_A_CLONE = "Try it"


def commands_reference() -> str:
    """Return a page with each command of the installed package, in the order of `metalswarm --help`."""
    root = typer.Context(typer.main.get_command(app), info_name="metalswarm")
    parts = [_INTRODUCTION]
    for title, names in GROUPS.items():
        if title != _ONLY_IN_A_CLONE:
            parts.append(f"## {title}")
            for name in names:
                parts += _describe(root, name)
    return "\n\n".join(parts) + "\n"


def _describe(parent: Any, name: str) -> Iterator[str]:
    command = parent.command.get_command(parent, name)
    context = typer.Context(command, parent=parent, info_name=name)
    if subcommands := getattr(command, "commands", None):
        for subcommand in subcommands:
            yield from _describe(context, subcommand)
        return
    yield f"### {context.command_path}"
    yield from (_markdown(paragraph) for paragraph in command.help.split("\n\n"))
    usage = " ".join(["Usage:", context.command_path, *command.collect_usage_pieces(context)])
    examples = command.epilog.removeprefix("\b\n")
    yield f"```text\n{usage}\n{examples}\n```"
    records = filter(None, (parameter.get_help_record(context) for parameter in command.params))
    rows = [f"| `{form.replace('|', ', ')}` | {_markdown(meaning)} |" for form, meaning in records]
    yield "\n".join(["| argument or option | meaning |", "|---|---|", *rows])


def _markdown(text: str) -> str:
    """Return a help text as one line. The path of a page depends on the current directory, so it becomes a link."""
    line = " ".join(text.split()).replace("<", "&lt;")
    return re.sub(r"\S*docs/(\S+\.md)", r"[the manual](../\1)", line)
