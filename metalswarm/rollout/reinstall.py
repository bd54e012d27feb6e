"""The rollout slot of a host that is reinstalled.

The slot is taken before the old resources are deleted, and released when the last new one exists. A reinstall consists
of many operations of the engine, and the slot outlasts each of them.
"""

from collections.abc import Collection
from dataclasses import replace
from typing import Any

from metalswarm.cluster.fleet_plan import is_dropped, last_resource, was_in_service
from metalswarm.cluster.rollout_state.plan import Neighbours, keepers_in_turn, slot_of
from metalswarm.cluster.rollout_state.slots import RolloutSlots
from metalswarm.cluster.rollout_state.trials import Layer
from metalswarm.context import Context
from metalswarm.errors import Cancelled, MetalError
from metalswarm.rollout import rolling
from metalswarm.rollout.comeback import await_first_tasks
from metalswarm.rollout.node import RolledNode
from metalswarm.rollout.plan import edits_of
from metalswarm.rollout.slots import await_slot, read_neighbours
from metalswarm.rollout.unchecked import end_trial, sync_marks
from metalswarm.settings.spec import Moment, Purpose
from metalswarm.swarm.managers import ReachableManagers
from metalswarm.swarm.supervision.steady import read_steady
from metalswarm.wait import Pending

# Time in which a manager begins its reinstallation, unless it waits for another host.
_VOTER_SECONDS = 30.0


def await_replacement(ctx: Context, link: str, props: dict[str, Any], reinstalled: Collection[str]) -> None:
    """Wait for a rollout slot before the first resource of a reinstalled host is deleted.

    A host that moves to another cluster or leaves the stack needs no slot. Nor does the deletion of a resource that the
    settings no longer ask for: the host stays in service, and no new resource would release the slot. A host that was
    never in service interrupts nothing, and others of a new cluster may wait for it.

    :param link: type of the resource to delete.
    :param props: outputs of the resource to delete.
    :raises WaveStopped: an earlier host of the wave failed.
    """
    host, assignment = str(props["host"]), assignment_of(props)
    if host in ctx.slots.reinstalling:
        return
    spec = ctx.fleet.hosts.get(host)
    if spec is None or assignment != spec.assignment or is_dropped(ctx.fleet, spec, link):
        return
    # Such a hook stands right above `HostReady`.
    after_ready = link == "Hook" and props.get("moment", Moment.READY) == Moment.READY
    if not was_in_service(spec, "HostReady" if after_ready else link):
        return
    with ctx.slots.guard(host):
        if host not in ctx.slots.reinstalling:
            await_host(ctx, host, reinstalled)
            ctx.slots.reinstalling[host] = spec.cluster


def note_made(ctx: Context, link: str, props: dict[str, Any]) -> None:
    """Check a new or reinstalled host when it is complete, and release its rollout slot when its last resource exists.

    :raises ClusterError: the host is not healthy.
    """
    if "host" not in props:
        return
    host = str(props["host"])
    spec = ctx.fleet.hosts.get(host)
    is_last = spec is None or link == last_resource(ctx.fleet, spec)
    if spec:
        # Its services may need what the hooks set up.
        hooks = [name for name, hook in spec.hooks.items() if hook.moment is Moment.JOIN and spec.purpose.has_docker]
        if props.get("hook") == hooks[-1] if hooks else is_last:
            sync_marks(ctx, host)
            check = check_reinstalled if ctx.slots.trials.is_unchecked(host, Layer.INSTALL) else check_joined
            check(ctx, host)
    if is_last and host in ctx.slots.reinstalling:
        ctx.slots.reinstalling.pop(host, None)
        ctx.slots.done(host)


def note_failure(slots: RolloutSlots, props: dict[str, Any], error: BaseException) -> None:
    """Record a failed operation, so that no other host waits for this one or its cluster."""
    if isinstance(error, Cancelled):
        return
    why, cure = (error.brief, error.next_step) if isinstance(error, MetalError) else (str(error), "")
    for host in _concerned(slots, props):
        slots.fail(host, why, cure)
        if host in slots.reinstalling:
            slots.stop(host, why, cure)


def await_host(ctx: Context, host: str, reinstalled: Collection[str] = ()) -> None:
    """Take the rollout slot of a host that will be reinstalled. It is released when the new system is complete.

    :param reinstalled: all hosts that this update reinstalls.
    :raises WaveStopped: an earlier host is not healthy.
    :raises ClusterError: no free slot in time.
    """
    slot = slot_of(ctx.fleet, host)
    if slot is None:
        return
    cluster = ctx.fleet.hosts[host].cluster
    managers = ReachableManagers(ctx, cluster) if cluster else None
    # A worker may need the voters to join again. They cannot wait for its trial, so the trial is left to them.
    mates = ctx.fleet.members(cluster) if cluster and slot.voters else ()
    workers = frozenset(one.name for one in mates if not (one.is_manager or one.is_consul_server))
    voters = [name for name in reinstalled if not slot.voters and (one := slot_of(ctx.fleet, name)) and one.voters]
    patience = ctx.run.deadline(_VOTER_SECONDS)

    def look() -> Neighbours | Pending:
        if voters and not (patience.passed or ctx.slots.trials.has_begun(Layer.INSTALL)):
            return Pending(f"{', '.join(voters)} may be reinstalled first")
        if managers is None:
            return Neighbours()
        with managers.open(None) as found:
            if found is None:  # the removal from the swarm waits for a leader itself
                return Neighbours()
            manager, view = found
            steady = {id_ for node in view.incarnations_of(host) for id_ in read_steady(manager, node.id)}
            services = [service for service in manager.services() if service.id in steady and service.is_global]
            ctx.slots.global_services[host] = tuple(service.id for service in services)
            return read_neighbours(ctx, host, manager, view)

    sync_marks(ctx, host)
    edits, keepers = edits_of(ctx.fleet, host, Layer.INSTALL), keepers_in_turn(ctx.fleet, reinstalled).get(host)
    await_slot(ctx, replace(slot, edits=edits, dependents=workers, keepers=keepers), look)
    sync_marks(ctx, host)


def check_reinstalled(ctx: Context, host: str) -> None:
    """Run the health check of a host whose new system is complete.

    :raises ClusterError: it is not healthy.
    """
    if ctx.fleet.hosts[host].purpose.has_docker:
        with rolling.rolling(ctx, host, ctx.access(host), Layer.INSTALL):
            ctx.run.progress(f"{host}: checking the new system")
    end_trial(ctx, host, list(Layer), proven=True)


def check_joined(ctx: Context, host: str) -> None:
    """Wait until a new node runs the global services that worked on other nodes when it joined.

    :raises ClusterError: it does not.
    """
    if services := ctx.slots.global_services.get(host):
        await_first_tasks(RolledNode(ctx, host, ctx.access(host), Layer.SWARM), services)


def _concerned(slots: RolloutSlots, props: dict[str, Any]) -> list[str]:
    if "host" in props:
        return [str(props["host"])]
    # A failed barrier also stops the hosts that depend on it, and the engine does not report these.
    cluster = str(props.get("cluster", ""))
    return [host for host, its_cluster in slots.reinstalling.copy().items() if its_cluster == cluster]


def assignment_of(props: dict[str, Any]) -> str:
    """Return the cluster or purpose of the resource's host, or an empty string if the resource does not show it."""
    if "authority" in props:
        return str(props["authority"]) or Purpose.DOCKER.value
    return str(props.get("cluster") or props.get("assignment") or "")
