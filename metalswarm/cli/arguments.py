"""Arguments that several commands take, and the stacks, clusters and BMCs that they name."""

import re
import signal
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Annotated

import typer

from metalswarm.cli.interrupt import begin_run, begin_session
from metalswarm.errors import InputError, SettingsError
from metalswarm.wait import Run
lazy from metalswarm.context import Context
lazy from metalswarm.project import stack as stacks
lazy from metalswarm.settings.access import BmcAddress
lazy from metalswarm.settings.spec import Fleet
lazy from metalswarm.settings.validate import named_hosts

StackName = Annotated[str | None, typer.Option(help="Stack; default: the selected one.")]
ClusterName = Annotated[str | None, typer.Option(help="Name of the cluster; default: the only one.")]
Cluster = Annotated[str, typer.Argument(help="Name of the cluster in the configuration.")]
Host = Annotated[str, typer.Argument(help="Host in the inventory.")]
Yes = Annotated[bool, typer.Option("--yes", help="Do not ask for confirmation.")]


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


def open_named_stack(stack: str | None, run: Run, *, writes: bool = False) -> Context:
    """Open the context of a stack, for a command that need not look at its settings first."""
    return stacks.open_context(*stacks.open_stack(stack), run, stacks.Stack(stack), writes=writes)


@contextmanager
def bmc_of(stack: str | None, host: str) -> Iterator[tuple[Context, BmcAddress]]:
    """Open the context of a stack, and return it with the BMC of any host in the inventory. Signals cancel its run.

    This must also work in an emergency.

    :raises InputError: the host is unknown, or has no BMC.
    """
    run = begin_session(signal.SIGQUIT)
    try:
        fleet, credentials = stacks.open_stack(stack)
    except SettingsError:
        # This reads the stack file without the backend. If the backend was not the cause, it raises the error again.
        last = stacks.open_last_update(stack)
        fleet, credentials = last.fleet, last.credentials
    (facts,) = named_hosts(fleet, [host])
    if facts.bmc is None:
        raise InputError([f"HOST = {host}: has no BMC; allowed: a host with a BMC"])
    with stacks.open_context(fleet, credentials, run, stacks.Stack(stack)) as ctx:
        yield ctx, facts.bmc


def chosen_cluster(fleet: Fleet, cluster: str | None) -> str:
    """Return the id of the named cluster, or of the only one.

    :raises InputError: the settings have no such cluster, or several and none is named.
    """
    if cluster is not None:
        return stacks.named_cluster(fleet, cluster).id
    if len(fleet.clusters) != 1:
        names = ", ".join(each.name for each in fleet.clusters.values()) or "none, the configuration has no cluster"
        raise InputError([f"--cluster: is missing; allowed: {names}"])
    return next(iter(fleet.clusters))
