"""The drain of a host before a change, and its return if the change does not begin."""

from collections.abc import Collection

from metalswarm.actions import Action, Verb
from metalswarm.cluster.rollout_state.disrupt import DRAINED_NOTE, Restart
from metalswarm.cluster.rollout_state.trials import Layer
from metalswarm.docker.api import DockerApi
from metalswarm.errors import MetalError
from metalswarm.features.service import enter_service, leave_service
from metalswarm.rollout.check import await_container
from metalswarm.rollout.handover import hand_over, keeping_others_in_service, must_hand_over
from metalswarm.rollout.node import RolledNode
from metalswarm.rollout.note import DrainNote, read_drain, write_drain
from metalswarm.swarm.health.tasks import TaskHealth
from metalswarm.swarm.image_supply.prefetch import images_before_drain
from metalswarm.swarm.membership.autolock import remember_key
from metalswarm.swarm.membership.drain import (
    WorkLeft,
    await_empty,
    await_moved_replicas,
    await_whole,
    drain_replaced,
    services_whole_on,
)
from metalswarm.swarm.redundancy.guard import ReplicaGuard
from metalswarm.swarm.state import View
from metalswarm.swarm.supervision.scheduled import await_runs_on
from metalswarm.swarm.supervision.steady import read_steady
from metalswarm.swarm.tasks.dependents import dependents_of
from metalswarm.volumes.updating.guard import before_drain


def prepare_drain(node: RolledNode) -> None:
    """Make sure that the host's services keep their data and find their images. Nothing stops."""
    ctx, cluster, host = node.ctx, node.health.cluster, node.host

    def prepare(manager: DockerApi, view: View) -> None:
        before_drain(ctx, cluster, host, view.swarm)
        if own := view.node(node.health.node):
            images_before_drain(ctx, cluster, manager, own.id, host=host)

    node.ask_manager("has the volumes and images of its services in place", prepare)


def drain(node: RolledNode, why: str) -> None:
    """Wait until the host's services run elsewhere, and another manager leads the swarm."""
    ctx, health = node.ctx, node.health
    ctx.run.progress(f"{node.host}: draining: {why}")
    ctx.run.record(Action(Verb.DRAIN, node.host))
    node.ask_manager("is drained", lambda manager, view: _drain_by(node, manager, view))
    if health.is_manager and node.layer in (Layer.ENGINE, Layer.SYSTEM):
        node.ask_manager("can be unlocked", lambda manager, view: remember_key(ctx, manager, view))
        node.ask_manager("does not lead the swarm", lambda _, view: _step_down(node, view, why))


def _step_down(node: RolledNode, view: View, why: str) -> None:
    def stop_engine(_: DockerApi, now: View) -> None:
        node.start_engine = hand_over(node.ctx, node.health, now, leave_stopped=isinstance(why, Restart))

    if must_hand_over(view, node.health.node):
        with keeping_others_in_service(node.ctx, node.health.cluster, node.host):
            node.ask_manager("has handed over the lead", stop_engine)  # a manager may have failed during the wait


def undrain(node: RolledNode) -> None:
    """Return a host to service that has not got its change. It stays out if another change needs that."""
    may_serve = node.health.in_swarm and (node.was_active or not node.was_unchecked)
    if not may_serve or not (node.drained_here or node.ctx.slots.acts(node.host) == 1):
        return
    try:
        if note := read_drain(node.health.ssh()):
            if not node.drained_here:  # an update from another workstation may have broken it
                await_container(node.ctx, node.health.ssh())
            node.ask_manager("is active again", lambda manager, _: node.set_availability(manager, note.availability))
            if node.drained_here or not node.was_unchecked:  # an earlier note still asks for a health check
                node.health.ssh().remove(DRAINED_NOTE)
            enter_service(node.ctx, node.access, node.health.cluster)
            node.ctx.run.progress(f"{node.host}: not changed, and in service again")
    except MetalError as error:  # the caller raises the error that has caused all this
        node.ctx.run.progress(f"{node.host}: may stay drained until the next update: {error.brief}")


def _drain_by(node: RolledNode, manager: DockerApi, view: View) -> None:
    ssh, own = node.health.ssh(), view.node(node.health.node)
    if own is None:
        return
    steady = read_steady(manager, own.id)
    whole = tuple(service for service in services_whole_on(manager, own.id) if service in steady)
    earlier = read_drain(ssh)  # of another operation or an earlier run
    note = earlier or DrainNote(own.availability, node.layer.value, tuple(sorted(steady)))
    if earlier is None:
        write_drain(ssh, note)
        node.drained_here = True
    node.was_active |= own.availability == "active"
    node.whole = whole or node.whole
    leave_service(node.ctx, node.access, node.health.cluster)  # after the note, by which the next run finds the host
    try:
        # Services that an earlier change broke must not hold up its repair.
        _empty(node, manager, own.id, whole, steady if node.was_unchecked else {*steady, *note.services})
    except WorkLeft as stuck:
        if not node.is_forced():
            raise
        node.ctx.run.progress(f"{node.host}: continuing with tasks still running (on_stuck: force): {stuck.seen}")
        node.set_availability(manager, "drain")


def _empty(node: RolledNode, manager: DockerApi, id_: str, whole: tuple[str, ...], steady: Collection[str]) -> None:
    ctx, cluster, host = node.ctx, node.health.cluster, node.host
    if not node.is_forced():
        ReplicaGuard(ctx, cluster, manager, host).await_catch_up()
    await_runs_on(ctx, cluster, manager, id_)
    deadline = ctx.run.deadline(ctx.fleet.deadlines.drain)
    drain_replaced(
        ctx, cluster, manager, id_, lambda: node.set_availability(manager, "drain"), deadline=deadline, host=host
    )
    # An application may not start without its database. The check after the change waits for both.
    dependents = dependents_of(id_, manager.services(), manager.nodes())
    steady, whole = {*steady} - dependents, tuple(service for service in whole if service not in dependents)
    if not node.is_forced():
        await_moved_replicas(ctx, cluster, manager, id_, steady=steady, deadline=deadline, host=host)
    # A drain does not move containers outside services. They stop and start with the engine.
    health, what = TaskHealth(ctx), "its services run on other nodes"
    await_empty(manager, None, id_, health=health, returns=True, steady=steady, deadline=deadline, host=host)
    await_whole(manager, whole, health=health, homeless=True, deadline=deadline, host=host, what=what)
