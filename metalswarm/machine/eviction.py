"""The power of a host that others replace. A silent host may only be cut off, and still serve its clients."""

from __future__ import annotations

from metalswarm.bmc.interface import Power
from metalswarm.cluster.eviction import fence_edit, newly_fenced, undo_heal
from metalswarm.context import Context, FencedHost
from metalswarm.errors import BmcError, HostError, HostFault, PlanRefused
from metalswarm.machine.fencing import connect_or_fence
from metalswarm.machine.identity import other_machine, refuse_other_machine
from metalswarm.machine.power import switch_off
from metalswarm.settings.fencing import Fence
from metalswarm.settings.spec import Fleet, HostFacts

# For questions to a host that is expected to be dead.
_GLANCE_SECONDS = 5.0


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


def refuse_running(ctx: Context, name: str) -> None:
    """Refuse to replace an evicted host whose BMC reports power on, unless the configuration lets it be cut."""
    host = ctx.fleet.facts(name)
    if host is None or not host.evict:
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
        ctx.ssh.connect(ctx.access(name), deadline=ctx.run.deadline(_GLANCE_SECONDS), auth_grace=0)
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
