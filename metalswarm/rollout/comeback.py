"""The health check of a changed host, and its return to service."""

from collections.abc import Collection
from contextlib import suppress

from metalswarm.cluster.rollout_state.disrupt import DRAINED_NOTE
from metalswarm.cluster.rollout_state.trials import Layer
from metalswarm.consul.renew import renew_expired
from metalswarm.docker.api import DockerApi, EngineSilent, EngineUnready
from metalswarm.features.service import enter_service
from metalswarm.rollout.check import Unhealthy, await_container, await_restarts, await_tasks, may_collect_logs
from metalswarm.rollout.node import RolledNode
from metalswarm.rollout.note import DrainNote, read_drain, write_drain
from metalswarm.swarm.health.tasks import TaskHealth
from metalswarm.swarm.membership.drain import await_whole
from metalswarm.swarm.plan import LocalState
from metalswarm.swarm.redundancy.guard import await_started, await_successors


def check_and_return(node: RolledNode, *, served: bool, had_engine: bool) -> None:
    """Check a host after a change and reactivate it, unless another operation still changes it.

    :param served: it was in its swarm before the change.
    :param had_engine: its engine answered before the change.
    """
    slots, starts_engine = node.ctx.slots, node.layer is Layer.ENGINE and not had_engine
    with slots.guard(node.host):
        if slots.acts(node.host) > 1 or slots.has_stopped(node.host):
            return
        if served:
            _restore(node)
        elif not node.health.cluster or read_drain(node.health.ssh()) is None:  # else `finish` does it
            _check_alone(node, has_engine=had_engine or starts_engine)
            if starts_engine:
                _await_restarts(node)


def admit(node: RolledNode) -> None:
    """Check a reinstalled host."""
    if not node.health.cluster:
        _check_alone(node, has_engine=True)
        return
    with node.ctx.slots.guard(node.host):
        if read_drain(node.health.ssh()) is None:
            availability = node.ctx.fleet.hosts[node.host].availability.value
            services = node.ctx.slots.global_services.get(node.host, ())
            write_drain(node.health.ssh(), DrainNote(availability, node.layer.value, services))
        _restore(node)


def await_first_tasks(node: RolledNode, services: tuple[str, ...]) -> None:
    availability = node.ctx.fleet.hosts[node.host].availability.value
    if availability == "active" and node.health.learn():
        node.ask_manager("runs its services", lambda manager, view: _await_tasks(node, manager, services, ()))


def finish(node: RolledNode) -> None:
    """Check and reactivate the host if an earlier run left it unchecked or drained."""
    if node.host not in node.ctx.fleet.hosts or node.checked or node.ctx.slots.holds(node.host):
        return
    if not node.health.cluster:  # a member has a note of its drain
        node.recall_marks()
    unchecked = node.ctx.slots.trials.is_unchecked(node.host, node.layer)
    if not (node.health.cluster or unchecked or node.layer is Layer.ENGINE):
        return
    ssh = node.health.ssh()
    note = read_drain(ssh)
    if note is None or _has_left(node):
        if note:
            ssh.remove(DRAINED_NOTE)
        if unchecked:
            with node.ctx.slots.guard(node.host):
                _check_alone(node, has_engine=node.layer is Layer.ENGINE or node.health.learn() is not None)
        enter_service(node.ctx, node.access, node.health.cluster)
        return
    if not _may_await(node, note):
        return
    node.ctx.run.progress(f"{node.host}: left drained by an earlier run; reactivating")
    renew_expired(node.ctx, node.health.cluster, node.host)
    with node.ctx.slots.guard(node.host):
        _restore(node)


def _has_left(node: RolledNode) -> bool:
    """Return True if the drained node is in no swarm any more, also if the host does not know it yet."""
    local = node.health.learn() if node.health.cluster else None
    if not node.health.cluster or (local is not None and local.state is LocalState.INACTIVE):
        return True
    with node.health.manager() as found:
        return found is not None and node.health.node is not None and found[1].node(node.health.node) is None


def _may_await(node: RolledNode, note: DrainNote) -> bool:
    """Return True if the host can become healthy without another layer's operation. Its engine may be down."""
    if node.layer is Layer.ENGINE or note.by == node.layer:
        return True
    node.health.learn()
    return node.health.in_swarm


def _check_alone(node: RolledNode, *, has_engine: bool) -> None:
    """Check a host that was not drained."""
    if has_engine and node.ctx.fleet.hosts[node.host].purpose.has_docker:
        await_container(node.ctx, node.health.ssh())
    node.note_proven()


def _await_restarts(node: RolledNode) -> None:
    """Wait for the services of a node whose engine was down. The managers may be down too, and start later."""
    if node.health.cluster and node.ctx.fleet.hosts[node.host].availability.value == "active":
        node.health.learn()
        if id_ := node.health.node:
            with suppress(EngineSilent, EngineUnready), node.health.manager() as found:
                if found:
                    await_restarts(node.ctx, found[0], id_, host=node.host)


def _restore(node: RolledNode) -> None:
    """Wait until the host is back in its swarm, then check and reactivate it."""
    node.checked = True
    note = read_drain(node.health.ssh())
    node.health.await_back()
    if note is None:
        _check_alone(node, has_engine=True)
        return
    try:
        node.ask_manager("is active again", lambda manager, view: _reactivate(node, manager, note))
    except Unhealthy as error:
        later = note.by in (Layer.ENGINE, Layer.HOOK, Layer.INSTALL)
        if not later or node.layer in (note.by, Layer.INSTALL):
            raise
        # Pulumi repeats the operation that failed, which may repair the host. An error here would skip it.
        node.ctx.run.progress(f"{node.host}: stays out of service until its {note.by} step has run: {error.brief}")
        return
    node.health.ssh().remove(DRAINED_NOTE)
    enter_service(node.ctx, node.access, node.health.cluster)
    node.ask_manager("runs its services again", lambda manager, view: _await_whole(node, manager))
    if node.health.is_manager:
        node.health.await_reconnections()
    node.note_proven()


def _reactivate(node: RolledNode, manager: DockerApi, note: DrainNote) -> None:
    id_, active = node.health.node or "", note.availability == "active"
    ended = {task.id for task in manager.tasks(id_) if task.has_failed}
    # If the host's log server is a service, no other container starts while the host is drained.
    tasks_first = active and may_collect_logs(manager, note.services)
    try:
        if not tasks_first:
            await_container(node.ctx, node.health.ssh())
        node.set_availability(manager, note.availability)
        if active and node.layer is Layer.INSTALL:  # the installation may have repaired a replica
            await_started(node.ctx, node.health.cluster, manager, node.host)
        if active and note.services:
            _await_tasks(node, manager, note.services, ended)
        if tasks_first:
            await_container(node.ctx, node.health.ssh())
    except Unhealthy:
        # Unlike another drain, this keeps the tasks that do run.
        if (own := manager.node(id_)) and own.availability == "active":
            node.set_availability(manager, "pause")
        raise


def _await_tasks(node: RolledNode, manager: DockerApi, services: tuple[str, ...], ended: Collection[str]) -> None:
    await_started(node.ctx, node.health.cluster, manager, node.host, services)
    try:
        await_tasks(node.ctx, manager, node.health.node or "", services, ended=ended, host=node.host)
    except Unhealthy as error:
        if not node.is_forced():
            raise
        node.ctx.run.progress(f"{node.host}: accepted without its services (on_stuck: force): {error.seen}")


def _await_whole(node: RolledNode, manager: DockerApi) -> None:
    await_successors(node.ctx, node.health.cluster, manager, node.host, node.whole)
    deadline = node.ctx.run.deadline(node.ctx.fleet.deadlines.drain)
    what = "its services have all replicas"
    await_whole(
        manager, node.whole, health=TaskHealth(node.ctx), homeless=False, deadline=deadline, host=node.host, what=what
    )
