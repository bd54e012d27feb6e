"""Check that a BMC still belongs to its host. Another one may have taken its address, for example by DHCP."""

from metalswarm.bmc.interface import Bmc
from metalswarm.cluster.quorum import Rule, waives
from metalswarm.context import Context
from metalswarm.errors import HostError, HostFault, SettingsError
from metalswarm.host.identity import accept_metal, other_bmc, same_guid
from metalswarm.settings.access import BmcAddress


def other_machine(ctx: Context, address: BmcAddress, bmc: Bmc, *, erases: bool = False) -> str:
    """Return a reason if the BMC is not the one in the stack's state, else an empty string.

    :param erases: a BMC that had a GUID must report the same one. Otherwise, only a different one is a reason.
    :raises HostError: the state cannot be read.
    """
    host = address.host
    if ctx.is_replaced(host) or waives(ctx.fleet.overrides_of(host), Rule.IDENTITY):
        return ""
    seen = bmc.guid()
    try:
        known = ctx.known_guid(host) if seen or erases else ""
    except SettingsError as error:
        raise HostError(
            f"it is unknown whether the BMC at {address.address} is still its own, so nothing is changed on it",
            fault=HostFault.NOT_OURS,
            host=host,
            seen=error.problems[0],
            next_step="make `pulumi stack export` work, or switch the host by hand",
        ) from None
    if other := other_bmc(known, seen, address=address.address):
        return other.reason
    # A placeholder of the maker is not equal to itself.
    if erases and same_guid(known, known) and not same_guid(known, seen):
        return f"the BMC at {address.address} no longer reports the GUID {known}"
    return ""


def refuse_other_machine(ctx: Context, address: BmcAddress, bmc: Bmc) -> None:
    """Refuse to change anything on the BMC of another machine.

    :raises HostError: NOT_OURS.
    """
    if other := other_machine(ctx, address, bmc):
        host, wanted = address.host, ctx.fleet.hosts.get(address.host)
        raise other_machine_error(host, wanted.assignment if wanted else "", other)


def other_machine_error(host: str, assignment: str, reason: str, *, guid: str = "") -> HostError:
    """Return the refusal for a BMC that is not the host's own.

    :param guid: what the BMC has reported, if the error is to show it.
    """
    return HostError(
        f"{reason}; nothing was changed on it",
        fault=HostFault.NOT_OURS,
        host=host,
        tried=("read the GUID of its BMC",) if guid else (),
        seen=f"GUID {guid}" if guid else "",
        next_step=f"correct `hosts.{host}.bmc` in the inventory. If the server, its mainboard or its BMC was "
        f"replaced, {accept_metal(host, assignment)}",
    )
