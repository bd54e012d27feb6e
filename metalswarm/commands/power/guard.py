"""All checks before a server is switched by hand."""

from collections.abc import Mapping
from typing import Any

from metalswarm.bmc.interface import Power
from metalswarm.commands.power.observe import observe_groups, observe_outages, observe_system
from metalswarm.commands.power.plan import System, owner_objection, quorum_objection
from metalswarm.commands.status.last_update import applied_fleet, resource_outputs
from metalswarm.context import Context
from metalswarm.errors import HostError
from metalswarm.machine.identity import other_machine
from metalswarm.settings.access import BmcAddress


def find_objection(ctx: Context, address: BmcAddress, state: Mapping[str, Any], *, stops: bool, starts: bool) -> str:
    """Return the first reason against switching a server, or an empty string.

    :param state: output of `pulumi stack export`; empty if it cannot be read.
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
    in_state = any(each.get("host") == host for each in resource_outputs(state, "BootDevice"))
    if objection := owner_objection(system, owner=ctx.fleet.owner, in_state=in_state):
        return objection
    if not (stops and is_on):
        return ""
    fleets = [fleet for fleet in (applied_fleet(state), ctx.fleet) if fleet]
    objections = (quorum_objection(host, system, group) for group in observe_groups(ctx, fleets, host, system))
    return next(filter(None, objections), "")


def find_outages(ctx: Context, host: str, state: Mapping[str, Any]) -> list[str]:
    """Describe the services that stop with a server.

    :param state: as in :func:`find_objection`.
    """
    return observe_outages(ctx, [fleet for fleet in (applied_fleet(state), ctx.fleet) if fleet], host)
