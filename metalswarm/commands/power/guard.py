"""All checks before a server is switched by hand."""

from metalswarm.bmc.interface import Power
from metalswarm.commands.power.observe import observe_groups, observe_outages, observe_system
from metalswarm.commands.power.plan import System, owner_objection, quorum_objection
from metalswarm.context import Context
from metalswarm.errors import HostError
from metalswarm.machine.identity import other_machine
from metalswarm.settings.access import BmcAddress
from metalswarm.stored.state import State


def find_objection(ctx: Context, address: BmcAddress, state: State, *, stops: bool, starts: bool) -> str:
    """Return the first reason against switching a server, or an empty string.

    :param state: without resources if it cannot be read.
    :param stops: the server is switched off, if it is on.
    :param starts: the server boots afterwards.
    :raises BmcError: its BMC does not answer.
    """
    host = address.host
    with ctx.bmcs.open(address, deadline=ctx.run.deadline(ctx.fleet.deadlines.bmc)) as bmc:
        try:
            if other := other_machine(ctx, address, bmc):
                return other
        except HostError as error:
            return f"it is unknown whether the BMC at {address.address} is still its own: {error.seen}"
        is_on = bmc.power() is Power.ON
        if starts and bmc.boot_device().installs:
            return "its BMC has a pending network boot, which may erase its disks"
    ctx.run.progress(f"{host}: checking its owner{' and its cluster' if stops and is_on else ''}")
    system = observe_system(ctx, host) if is_on else System(unread="it is off", silent=True)
    in_state = bool(state.host_outputs("BootDevice", host))
    if objection := owner_objection(system, owner=ctx.fleet.owner, in_state=in_state):
        return objection
    if not (stops and is_on):
        return ""
    fleets = [fleet for fleet in (state.fleet, ctx.fleet) if fleet]
    objections = (quorum_objection(host, system, group) for group in observe_groups(ctx, fleets, host, system))
    return next(filter(None, objections), "")


def find_outages(ctx: Context, host: str, state: State) -> list[str]:
    """Describe the services that stop with a server.

    :param state: as in :func:`find_objection`.
    """
    return observe_outages(ctx, [fleet for fleet in (state.fleet, ctx.fleet) if fleet], host)
