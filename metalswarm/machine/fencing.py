"""Fencing: connect to a host that leaves its cluster, or cut its power if it does not answer."""

from __future__ import annotations

from metalswarm.context import Context, FencedHost
from metalswarm.errors import SILENT, BmcError, HostError, HostFault
from metalswarm.machine.identity import other_machine
from metalswarm.machine.power import switch_off
from metalswarm.settings.access import Access
from metalswarm.ssh.session import Ssh

__all__ = ["OFF", "connect_or_fence", "reach_leaver"]

OFF = FencedHost("does not answer; its BMC reports power off", proven=True)


def connect_or_fence(ctx: Context, access: Access) -> Ssh | FencedHost:
    """Connect to the host, or fence it. The result is kept for the run, so that later steps do not wait again.

    If the host does not answer within the deadline `evict`, its BMC cuts its power. A half-dead host could otherwise
    still act while others replace it. A host with `lost` or `evict` in the inventory is not contacted.

    :raises HostError: the host refuses the login, or its jump host does not answer.
    """
    host = access.host
    facts = ctx.fleet.facts(host)
    if facts is not None and facts.lost:
        return FencedHost("declared lost in the inventory", proven=True)
    if facts is not None and facts.evict:
        return FencedHost(f"on hold ({facts.hold}) with evict: true", proven=True)
    with ctx.fencing.about(host) as known:
        if known.death is not None:
            return known.death
        try:
            return ctx.ssh.connect(access, deadline=ctx.run.deadline(ctx.fleet.deadlines.evict))
        except HostError as error:
            if ctx.is_gone(host, error):
                # The inventory describes the new server's BMC, which must not be switched off.
                known.death = FencedHost(
                    f"replaced by another server ({error.seen or error.what})", proven=False, other_system=True
                )
            elif error.fault is HostFault.HOST_KEY and error.host == host and error.seen:
                known.death = FencedHost(
                    f"another system answers at its address ({error.seen})", proven=False, other_system=True
                )
            elif error.fault in SILENT:
                known.death = _fence(ctx, host)
            else:
                raise
        ctx.run.progress(f"{host}: {known.death.how}")
        return known.death


def _fence(ctx: Context, host: str) -> FencedHost:
    """Cut the power of a host that does not answer. Describe the result."""
    facts = ctx.fleet.facts(host)
    if facts is None or facts.bmc is None:
        return FencedHost("does not answer, and has no BMC to cut its power", proven=False)
    ctx.run.progress(f"{host}: does not answer; cutting its power before others replace it")
    try:
        with ctx.bmcs.open(facts.bmc, deadline=ctx.run.deadline(ctx.fleet.deadlines.power)) as bmc:
            if other := other_machine(ctx, facts.bmc, bmc):
                return FencedHost(f"does not answer, and {other}", proven=False)
            # A system that does not answer would not shut down either.
            switch_off(ctx, host, bmc, soft=False)
    except BmcError as error:
        return FencedHost(f"does not answer, and its power could not be cut: {error.what}", proven=False)
    return OFF


def reach_leaver(ctx: Context, access: Access, *, instead: str) -> Ssh | None:
    """Connect to a host that leaves. Return None if it is fenced, declared lost, or replaced by another server.

    :param instead: who acts for a host that does not answer, for the progress line ("the ring deregisters it").
    :raises HostError: the host refuses the login.
    """
    found = connect_or_fence(ctx, access)
    if isinstance(found, FencedHost):
        ctx.run.progress(f"{access.host}: {found.how}; {instead}")
        return None
    return found
