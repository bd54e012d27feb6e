"""Arguments that several commands take."""

import re
from collections.abc import Iterator
from contextlib import contextmanager

import typer

from metalswarm.cli.interrupt import begin_run
from metalswarm.context import Context
from metalswarm.project import stack as stacks


def ask_unlock_key() -> str:
    """Read the key of a swarm with autolock from the terminal, or from standard input."""
    return str(typer.prompt("The swarm has autolock. Its unlock key", hide_input=True, err=True))


def check_name(option: str, name: str) -> None:
    """Check a name that becomes part of a file name.

    :param option: the option that it was given to.
    :raises typer.BadParameter: the name has other characters.
    """
    if not re.fullmatch(r"[A-Za-z0-9][\w.-]*", name):
        raise typer.BadParameter("letters, digits, '.', '-' and '_'", param_hint=option)


@contextmanager
def context_of(stack: str | None, cluster: str, *, writes: bool = False) -> Iterator[tuple[Context, str]]:
    """Open the context of a stack for a command on one cluster, and return it with the cluster's id.

    Progress goes to stderr, and Ctrl-C cancels.

    :param stack: as in :func:`metalswarm.project.stack.open_stack`.
    :raises InputError: the settings have no cluster of that name.
    """
    run = begin_run()
    fleet, credentials = stacks.open_stack(stack)
    spec = stacks.named_cluster(fleet, cluster)
    with stacks.open_context(fleet, credentials, run, stacks.Stack(stack), writes=writes) as ctx:
        yield ctx, spec.id
