"""`metalswarm power HOST ACTION` reads or switches the power of one server, or lights its identify LED."""

from enum import StrEnum
from typing import Annotated

import typer

from metalswarm.cli.arguments import Host, StackName, Yes, bmc_of
from metalswarm.cli.interrupt import confirm
from metalswarm.errors import InputError, PlanRefused, SettingsError
lazy from metalswarm.commands.power.guard import find_objection, find_outages
lazy from metalswarm.context import Context
lazy from metalswarm.machine.power import power_off_seconds, switch_off, switch_on
lazy from metalswarm.project import stack as stacks
lazy from metalswarm.settings.access import BmcAddress
lazy from metalswarm.stored.state import State

app = typer.Typer()


class Action(StrEnum):
    STATUS = "status"
    ON = "on"
    OFF = "off"
    CYCLE = "cycle"
    IDENTIFY = "identify"


_QUESTIONS = {
    Action.ON: "Power on {host}?",
    Action.OFF: "Shut down {host} without a drain, and power it off?",
    Action.CYCLE: "Cut the power of {host} without a shutdown, and power it on again?",
}
_HARD_QUESTION = "Cut the power of {host} without a shutdown?"


@app.command()
def power(
    host: Host,
    action: Annotated[Action, typer.Argument(metavar="action", help="status, on, off, cycle or identify.")],
    yes: Yes = False,
    force: Annotated[bool, typer.Option("--force", help="Skip the checks of owner, quorum and boot device.")] = False,
    hard: Annotated[bool, typer.Option("--hard", help="With off: cut the power at once, for a hung host.")] = False,
    clear: Annotated[bool, typer.Option("--clear", help="With identify: turn the LED off.")] = False,
    stack: StackName = None,
) -> None:
    """Read or switch the power of one server through its BMC, or light its identify LED.

    This is for emergencies: the host is not drained. The command asks first, and refuses to break a quorum or to switch
    the server of another stack.
    """
    for option, given, needed in (("--hard", hard, Action.OFF), ("--clear", clear, Action.IDENTIFY)):
        if given and action is not needed:
            raise InputError([f"{option}: has no effect with {action}; allowed: with {needed}"])
    with bmc_of(stack, host) as (ctx, address):
        with ctx.bmcs.open(address, deadline=ctx.run.deadline(ctx.fleet.deadlines.bmc)) as bmc:
            if action is Action.IDENTIFY:
                bmc.identify(on=not clear)
                typer.echo(f"{host}: identify LED is {'off' if clear else 'on'}")
                return
            now = bmc.power()
        if action is Action.STATUS or action.value == now.value:
            typer.echo(f"{host}: power is {now}{'' if action is Action.STATUS else ' already'}")
            return
        state = State() if force else _read_state(ctx, stack)
        if not force:
            _refuse_harm(ctx, address, action, state, hard=hard)
        if now.value == Action.ON.value:
            for line in find_outages(ctx, host, state):
                typer.echo(f"{host}: {line}", err=True)
        if not yes:
            confirm((_HARD_QUESTION if hard else _QUESTIONS[action]).format(host=host), ctx.run)
        _switch(ctx, address, action, hard=hard)
    typer.echo(f"{host}: power is {'off' if action is Action.OFF else 'on'}")


def _read_state(ctx: Context, stack: str | None) -> State:
    try:
        return stacks.Stack(stack).state()
    except SettingsError as error:
        ctx.run.progress(f"the stack's state cannot be read: {error.problems[0]}")
        return State()


def _refuse_harm(ctx: Context, address: BmcAddress, action: Action, state: State, *, hard: bool) -> None:
    stops, starts = action is not Action.ON, action is not Action.OFF
    if objection := find_objection(ctx, address, state, stops=stops, starts=starts):
        forced = f"metalswarm power {address.host} {action}{' --hard' if hard else ''} --force"
        raise PlanRefused(
            f"was not switched, because {objection}",
            host=address.host,
            next_step=f"check that this is the right server, and what depends on it. To switch it anyway: `{forced}`",
        )


def _switch(ctx: Context, address: BmcAddress, action: Action, *, hard: bool) -> None:
    host, limits = address.host, ctx.fleet.deadlines
    soft = action is Action.OFF and not hard
    ctx.run.pause(0, host=host)
    if soft:
        ctx.run.progress(f"{host}: shutting down; its power is cut after {limits.shutdown:.0f} s, or now with --hard")
    with ctx.bmcs.open(address, deadline=ctx.run.deadline(power_off_seconds(ctx) if soft else limits.power)) as bmc:
        if action is Action.ON:
            switch_on(ctx, host, bmc)
        elif action is Action.OFF:
            switch_off(ctx, host, bmc, soft=soft)
        else:
            bmc.power_cycle()
