"""The rollout slot of a host that is reinstalled.

The slot is taken before the old resources are deleted, and released when the last new one exists. A reinstall consists
of many operations of the engine, and the slot outlasts each of them.
"""

from __future__ import annotations

from contextlib import AbstractContextManager, nullcontext
from typing import TYPE_CHECKING, Any

from metalswarm.cluster.fleet_plan import is_dropped, last_resource, was_in_service
from metalswarm.errors import Cancelled, MetalError
from metalswarm.rollout.state.trials import Layer
from metalswarm.runtime.provider.process import process
from metalswarm.settings.spec import Moment, Purpose

if TYPE_CHECKING:
    from metalswarm.context import Context

__all__ = ["await_replacement", "note_failure", "note_made", "under_way"]


def await_replacement(link: str, props: dict[str, Any]) -> None:
    """Wait for a rollout slot before the first resource of a reinstalled host is deleted.

    A host that moves to another cluster or leaves the stack needs no slot. Nor does the deletion of a resource that the
    settings no longer ask for: the host stays in service, and no new resource would release the slot. A host that was
    never in service interrupts nothing, and others of a new cluster may wait for it.

    :param link: type of the resource to delete.
    :param props: outputs of the resource to delete.
    :raises WaveStopped: an earlier host of the wave failed.
    """
    host, assignment = str(props["host"]), _assignment(props)
    if host in process.reinstalling or not assignment:
        return
    ctx = process.ctx(str(props["owner"]))
    spec = ctx.fleet.hosts.get(host)
    if spec is None or assignment != spec.assignment or is_dropped(ctx.fleet, spec, link):
        return
    # Such a hook stands right above `HostReady`.
    after_ready = link == "Hook" and props.get("moment", Moment.READY) == Moment.READY
    if not was_in_service(spec, "HostReady" if after_ready else link):
        return
    from metalswarm.rollout.rolling import await_host

    with ctx.slots.guard(host):
        if host not in process.reinstalling:
            await_host(ctx, host, process.preview.reinstalled())
            process.reinstalling.add(host)


def under_way(props: dict[str, Any]) -> AbstractContextManager[None]:
    """Register the operation while the block runs, because other hosts may wait for its result."""
    if "host" not in props or "owner" not in props or not process.is_open():
        return nullcontext()
    return process.ctx(str(props["owner"])).slots.under_way(str(props["host"]))


def note_made(link: str, props: dict[str, Any]) -> None:
    """Check a new or reinstalled host when it is complete, and release its rollout slot when its last resource exists.

    :raises ClusterError: the host is not healthy.
    """
    if "host" not in props or not process.is_open():
        return
    host, ctx = str(props["host"]), process.ctx(str(props["owner"]))
    spec = ctx.fleet.hosts.get(host)
    is_last = spec is None or link == last_resource(ctx.fleet, spec)
    if spec:
        # Its services may need what the hooks set up.
        hooks = [name for name, hook in spec.hooks.items() if hook.moment is Moment.JOIN and spec.purpose.has_docker]
        if props.get("hook") == hooks[-1] if hooks else is_last:
            from metalswarm.rollout.rolling import check_joined, check_reinstalled

            check = check_reinstalled if ctx.slots.trials.is_unchecked(host, Layer.INSTALL) else check_joined
            check(ctx, host)
    if is_last and host in process.reinstalling:
        process.reinstalling.discard(host)
        ctx.slots.done(host)


def note_failure(props: dict[str, Any], error: BaseException) -> None:
    """Record a failed operation, so that no other host waits for this one or its cluster."""
    if isinstance(error, Cancelled) or "owner" not in props or not process.is_open():
        return
    ctx = process.ctx(str(props["owner"]))
    why, cure = (error.brief, error.next_step) if isinstance(error, MetalError) else (str(error), "")
    for host in _concerned(ctx, props):
        ctx.slots.fail(host, why, cure)
        if host in process.reinstalling:
            ctx.slots.stop(host, why, cure)


def _concerned(ctx: Context, props: dict[str, Any]) -> list[str]:
    if "host" in props:
        return [str(props["host"])]
    # A failed barrier also stops the hosts that depend on it, and the engine does not report these.
    cluster = str(props.get("cluster", ""))
    return [
        host for host in tuple(process.reinstalling) if (spec := ctx.fleet.hosts.get(host)) and spec.cluster == cluster
    ]


def _assignment(props: dict[str, Any]) -> str:
    """Return the cluster or purpose of the resource's host, or an empty string if the resource does not show it."""
    if "authority" in props:
        return str(props["authority"]) or Purpose.DOCKER.value
    return str(props.get("cluster") or props.get("assignment") or "")
