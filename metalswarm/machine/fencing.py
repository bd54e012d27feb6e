"""Fencing: the power of a host that others replace. A silent host may only be cut off, and still serve its clients."""

from metalswarm.bmc.interface import Power
from metalswarm.cluster.eviction import fence_edit, newly_fenced, undo_heal
from metalswarm.context import Context, FencedHost
from metalswarm.errors import SILENT, BmcError, HostError, HostFault, PlanRefused
from metalswarm.host.connection import connect
from metalswarm.machine.identity import other_machine, refuse_other_machine
from metalswarm.machine.power import switch_off
from metalswarm.settings.access import Access
from metalswarm.settings.sections.fencing import Fence
from metalswarm.settings.spec import Fleet, HostFacts
from metalswarm.ssh.session import Ssh

# For questions to a host that is expected to be dead.
_GLANCE_SECONDS = 5.0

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


def fence_evicted(ctx: Context, old: Fleet) -> None:
    """Cut the power of the hosts that have got `fence: bmc` since the last update."""
    for host in newly_fenced(old, ctx.fleet, Fence.BMC):
        _cut_power(ctx, host)


def ensure_off(ctx: Context, name: str, *, leaves: bool) -> None:
    """Return only if a host is off: its BMC says so, or the operator does and no BMC contradicts.

    :param leaves: this update removes or reinstalls the host, which permits cutting its power.
    """
    host = ctx.fleet.facts(name)
    if host is None:
        raise _unproved(name, "it is not in the inventory", "add it to the inventory with `lost: true`")
    if host.lost or ctx.is_replaced(name):
        return
    if host.fence:
        refuse_running(ctx, name)
    elif leaves and not host.hold:
        _fence_leaver(ctx, host)
    else:
        _require_off(ctx, host)


def refuse_running(ctx: Context, name: str, *, cut_off: bool = False) -> None:
    """Refuse to replace an evicted host whose BMC reports power on, unless the configuration lets it be cut.

    :param cut_off: treat a host that is not evicted in the same way.
    """
    host = ctx.fleet.facts(name)
    if host is None or not (host.evict or cut_off):
        return
    if host.fence is Fence.BMC:
        _cut_power(ctx, host)
    elif observe_power(ctx, host) is Power.ON:
        raise _still_on(host)


def observe_power(ctx: Context, host: HostFacts, seconds: float = _GLANCE_SECONDS) -> Power | None:
    """Return None unless the host's own BMC answers."""
    if host.bmc is None:
        return None
    try:
        with ctx.bmcs.open(host.bmc, deadline=ctx.run.deadline(seconds)) as bmc:
            return None if other_machine(ctx, host.bmc, bmc) else bmc.power()
    except BmcError as error:
        ctx.run.progress(f"{host.name}: its power state is unknown: {error.brief}")
        return None


def answers_ssh(ctx: Context, name: str) -> bool:
    try:
        connect(ctx, name, _GLANCE_SECONDS)
    except HostError as error:
        # A host on hold misses new keys. It has shown its host key before it refuses them.
        return error.fault is HostFault.AUTH and error.host == name
    return True


def _cut_power(ctx: Context, host: HostFacts) -> None:
    confirm = fence_edit(host, Fence.CONFIRMED)
    if host.bmc is None:
        raise _unproved(host.name, "it has no BMC", confirm)
    try:
        with ctx.bmcs.open(host.bmc, deadline=ctx.run.deadline(ctx.fleet.deadlines.power)) as bmc:
            refuse_other_machine(ctx, host.bmc, bmc)
            if bmc.power() is Power.ON and answers_ssh(ctx, host.name):
                raise PlanRefused(
                    "is not powered off, because it answers over SSH",
                    host=host.name,
                    next_step=undo_heal(ctx.fleet, host),
                )
            switch_off(ctx, host.name, bmc, soft=False)
    except BmcError as error:
        raise _unproved(host.name, error.brief, confirm) from error
    ctx.run.progress(f"{host.name}: fenced; its BMC reports power off")


def _require_off(ctx: Context, host: HostFacts) -> None:
    power = observe_power(ctx, host, ctx.fleet.deadlines.bmc)
    if power is Power.ON:
        raise _still_on(host)
    if power is None:
        raise _unproved(host.name, "no BMC reports its power state", fence_edit(host, Fence.CONFIRMED))


def _fence_leaver(ctx: Context, host: HostFacts) -> None:
    result = connect_or_fence(ctx, ctx.access(host.name))
    if not isinstance(result, FencedHost):
        raise PlanRefused("has just come back", host=host.name, next_step="run `pulumi up`, which moves its volumes")
    if not result.proven:
        raise _unproved(host.name, result.how, f"set `hosts.{host.name}.lost: true` in the inventory")


def _still_on(host: HostFacts) -> PlanRefused:
    return PlanRefused(
        "is not replaced, because its services may still accept writes",
        host=host.name,
        seen="its BMC reports power on",
        next_step=f"{fence_edit(host, Fence.BMC)}, so that the update cuts its power",
    )


def _unproved(host: str, seen: str, edit: str) -> PlanRefused:
    return PlanRefused(
        "is not replaced, because nothing proves that it is off",
        host=host,
        seen=seen,
        next_step=f"disconnect the power of {host}, then {edit}",
    )
