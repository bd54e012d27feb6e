"""`metalswarm scale` gives a pool more or fewer servers, as an edit of the settings."""

import re
from typing import Annotated

import typer
from pydantic_core import PydanticCustomError

from metalswarm.cli.arguments import StackName
from metalswarm.cli.interrupt import begin_run
from metalswarm.cluster.preview import names_in_short, sentence
from metalswarm.commands.proposals.draft import Draft
from metalswarm.commands.proposals.servers import Kind
from metalswarm.errors import InputError, SettingsError
from metalswarm.project.settings_edit import StackSettings, print_difference
from metalswarm.settings.validate import natural
from metalswarm.settings.values.fields import size_of
lazy from metalswarm.cluster.verdict import Check
lazy from metalswarm.commands.status.hardware import PATIENT_SECONDS, read_health
lazy from metalswarm.commands.status.report import UNKNOWN, unknown_health
lazy from metalswarm.project import stack as stacks

app = typer.Typer()


@app.command(context_settings={"ignore_unknown_options": True})  # else -1 would be an option
def scale(
    pool: Annotated[str, typer.Argument(help="A pool of the configuration.")],
    size: Annotated[str, typer.Argument(help="Number of its hosts, as in 8, or a difference, as in +1 and -2.")],
    cpus: Annotated[int, typer.Option(min=0, help="Least number of processors of a new host.")] = 0,
    memory: Annotated[str, typer.Option(help="Least memory of a new host, as in 64GiB.")] = "",
    stack: StackName = None,
) -> None:
    """Change the number of hosts of a pool in the configuration. `pulumi up` then carries it out.

    New hosts come from pools with the purpose free. They meet the requirements of the pool, are in different racks if
    possible, and keep their systems if possible. Servers with failing hardware are avoided. Hosts that leave go
    back there.
    """
    kind = Kind(cpus, _bytes(memory) if memory else 0)
    settings = StackSettings.open(stack)
    draft = settings.draft
    draft.pool(pool)
    now = len(draft.in_service(pool))
    number = _difference(size, now)
    if not number:
        typer.echo(f"{pool} has {now} hosts already; nothing is changed")
        return
    if number > 0:
        _read_hardware(draft, [host for host, why in draft.free_servers(pool, kind).items() if not why], stack)
    lines = _grow(settings, pool, number, kind) if number > 0 else _shrink(draft, pool, -number)
    if settings.program:
        typer.echo("\n".join([*lines, settings.program.advice()]))
        raise typer.Exit(1)
    print_difference(settings.write())
    for line in (*lines, "next: run `pulumi preview`, then `pulumi up`"):
        typer.echo(line)


def _bytes(memory: str) -> int:
    try:
        return size_of(int(memory) if memory.isdecimal() else memory)
    except PydanticCustomError as error:
        what = error.context or {}
        raise InputError([f"--memory = {memory}: {what.get('what')}; allowed: {what.get('allowed')}"]) from None


def _difference(size: str, now: int) -> int:
    if not re.fullmatch(r"[+-]?\d{1,9}", size, re.ASCII):
        raise InputError(
            [f"SIZE = {size}: is not a number; allowed: a number of hosts, or a difference like +1 and -2"],
            next_step="to add or remove a specific host, move it between the pools in the stack file",
        )
    return int(size) if size[0] in "+-" else int(size) - now


def _read_hardware(draft: Draft, names: list[str], stack: str | None) -> None:
    """Ask the BMCs of free servers for their health, and report those that cannot be asked."""
    hosts = {name: draft.fleet.hosts[name] for name in names if draft.fleet.hosts[name].bmc}
    if not hosts:
        return
    try:
        fleet, credentials = stacks.open_stack(stack)
        with stacks.open_context(fleet, credentials, begin_run(), stacks.Stack(stack)) as ctx:
            found = read_health(ctx, hosts, PATIENT_SECONDS)
    except SettingsError as error:  # the edit itself needs no secrets
        found = dict.fromkeys(hosts, Check(UNKNOWN, None, error.problems[0]))
    draft.hardware = {name: check.state for name, check in found.items()}
    for line in unknown_health(found):
        typer.echo(line, err=True)


def _grow(settings: StackSettings, pool: str, number: int, kind: Kind) -> list[str]:
    """Add hosts, and say what happens to them."""
    draft, program = settings.draft, settings.program
    unfit = {host: why for host, why in draft.free_servers(pool, kind).items() if why}
    chosen = draft.grow(pool, number, kind)
    if len(chosen) < number:
        others = "".join(f"; {host}: {why}" for host, why in unfit.items())
        unused = names_in_short(sorted(draft.fleet.unmanaged, key=natural))
        idle = f", such as {unused} from the inventory" if unused else ""
        raise InputError(
            [f"SIZE: {pool} lacks {number} hosts, and {len(chosen)} free ones fit{others}"],
            next_step=program.new_host(pool)
            if program
            else f"add servers to a pool with `purpose: free`{idle}, or ask for less",
        )
    return draft.describe(chosen, pool)


def _shrink(draft: Draft, pool: str, number: int) -> list[str]:
    if number > (now := len(draft.in_service(pool))):
        raise InputError([f"SIZE: {number} hosts should leave {pool}, which has {now}; allowed: up to -{now}"])
    chosen = draft.shrink(pool, number)
    if len(chosen) < number:
        left = [host.name for host in draft.in_service(pool)]
        raise InputError(
            [f"SIZE: {number} hosts of {pool} should leave, and {len(chosen)} can"],
            next_step=f"ask for {len(left)} hosts. {names_in_short(left)} must stay: they are protected, or managers",
        )
    return [f"{pool}: {sentence([host.name for host in chosen], 'leaves')}"]
