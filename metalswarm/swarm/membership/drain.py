"""Draining of swarm nodes, and reactivation if a removal is stopped."""

import shlex
from collections.abc import Callable, Collection, Iterator, Sequence
from contextlib import contextmanager

from metalswarm.advice import on_host, restart_docker
from metalswarm.consul.register import SERF_CHECK
from metalswarm.context import Context
from metalswarm.docker.api import DockerApi
from metalswarm.errors import ClusterError
from metalswarm.locks import cluster_lock
from metalswarm.model.labels import DRAINED_LABEL
from metalswarm.model.task import cause_of
from metalswarm.settings.spec import OnStuck
from metalswarm.swarm.health.state import task_in
from metalswarm.swarm.health.tasks import TaskHealth
from metalswarm.swarm.membership.needed import refuse_needed, returns
from metalswarm.swarm.membership.nodes import change
from metalswarm.swarm.record import ReachedRecord
from metalswarm.swarm.redundancy.guard import Awaited, ReplicaGuard, await_replicas
from metalswarm.swarm.redundancy.observe import read_redundancy
from metalswarm.swarm.spec import NodeSpec
from metalswarm.swarm.state import observe_view
from metalswarm.swarm.supervision.advice import advise, read_swarm
from metalswarm.swarm.supervision.steady import read_replicas
from metalswarm.swarm.tasks.forced_update import replace_tasks
from metalswarm.swarm.tasks.placement import Stuck, is_forced, left_on, not_elsewhere, stuck_policy
from metalswarm.swarm.tasks.replicas import Replicas
from metalswarm.wait import Deadline, Pending, wait_until

_SHOWN = 10


class WorkLeft(ClusterError):
    """At the deadline, a drained node still had tasks, or its services lacked replicas on other nodes."""


def drain(manager: DockerApi, node: str, *, deadline: Deadline, host: str) -> None:
    """Drain a node, and save its previous availability in a node label."""
    found = manager.node(node)
    if found is None or found.drained:
        return
    labels = {**found.labels, DRAINED_LABEL: found.availability}
    change(manager, node, {"Availability": "drain", "Labels": labels}, deadline=deadline, host=host)


def undrain(manager: DockerApi, node: str, *, deadline: Deadline, host: str) -> str:
    """Restore the availability from before :func:`drain`, and return it.

    Do not change a node that was drained by hand.
    """
    found = manager.node(node)
    if found is None or DRAINED_LABEL not in found.labels:
        return found.availability if found is not None else "gone"
    before = found.labels[DRAINED_LABEL]
    labels = {key: value for key, value in found.labels.items() if key != DRAINED_LABEL}
    change(manager, node, {"Availability": before, "Labels": labels}, deadline=deadline, host=host)
    return before


def await_empty(
    manager: DockerApi,
    own: DockerApi | None,
    node: str,
    *,
    health: TaskHealth,
    returns: bool,
    deadline: Deadline,
    host: str,
    steady: Collection[str] | None = None,
) -> None:
    """Wait until a drained node is empty and its services run on other nodes.

    :param manager: API of a manager of the swarm.
    :param own: API of the node's own engine, which also lists containers outside services.
    :param returns: the node will rejoin after a reinstallation, so services without another node wait for it.
    :param steady: IDs of the services that worked before the drain; the others only have to stop. None for all.
    :raises WorkLeft: not in time; names the services with the scheduler's reason, and the containers.
    :raises EngineSilent: the manager stopped answering, or is no manager any more. Call this again with another one.
    """
    reported: set[str] = set()
    stuck: list[Stuck] = []
    keep = "" if returns else f". To keep {host}, put it back into its pool, then run `pulumi up --refresh`"

    def probe() -> bool | Pending:
        nonlocal stuck
        stuck = [*_tasks(manager, node, steady, health), *_containers(own)]
        for one in [one for one in stuck if one.homeless and returns]:
            stuck.remove(one)
            if one.what not in reported:
                reported.add(one.what)
                deadline.run.progress(f"{host}: {one.what}; no other node can run it, so it waits for this node")
        return Pending(_shown(stuck)) if stuck else True

    wait_until(
        "the node is empty and its services run on other nodes",
        probe,
        deadline=deadline,
        fail=lambda late, seen: WorkLeft(
            f"not empty after {deadline}",
            tried=["set the node's availability to drain"],
            seen=seen,
            next_step=f"{_release(manager, stuck, host)}; or set `hosts.{host}.on_stuck: force` in the stack file, "
            f"which ends what runs there{keep}",
        ),
        interval=0.5,
        host=host,
    )


def await_moved_replicas(
    ctx: Context,
    cluster: str,
    manager: DockerApi,
    node: str,
    *,
    deadline: Deadline,
    host: str,
    steady: Collection[str] | None = None,
) -> None:
    """Wait while services with a minimum replace the replicas of a drained node. :func:`await_empty` judges the result.

    :param deadline: of the drain. A replica that is starting by then has the deadline `move` to copy its data.
    """
    health = TaskHealth(ctx)

    def awaited() -> Awaited:
        counts = (count for count in read_redundancy(ctx, cluster, manager) if count.service.replicas)
        moving = {count.service.name: count for count in counts if count.under_way or not deadline.passed}
        tasks = _tasks(manager, node, steady, health) if moving else []
        tasks = [task for task in tasks if task.service in moving and not task.homeless]
        return Awaited([moving[name] for name in sorted({task.service for task in tasks})], _shown(tasks))

    await_replicas(ctx, cluster, "its replicas are healthy on other nodes", awaited, host=host)


def _release(manager: DockerApi, stuck: Sequence[Stuck], host: str) -> str:
    """Return what lets a node become empty, and its services run elsewhere."""
    if containers := [one.container for one in stuck if one.container]:
        return f"run {on_host(host, f'docker stop {shlex.join(containers)}')}"
    if waiting := next((one for one in stuck if one.error), None):
        return advise(read_swarm(manager), waiting.service, waiting.error)
    if any(one.here for one in stuck):
        return restart_docker(host)
    return "run the same command again, which waits until the replicas have started"


def _tasks(manager: DockerApi, node: str, steady: Collection[str] | None, health: TaskHealth) -> list[Stuck]:
    own = manager.tasks(node)
    if not own:
        return []
    services = manager.services()
    left = left_on(own, node, {service.id: service.name for service in services})
    ids = {task.service for task in own} & {one.id for one in services if steady is None or one.id in steady}
    moved = not_elsewhere(health.supervise(manager, manager.service_tasks(ids)), services, manager.nodes(), node)
    return [*left, *moved]


def _containers(own: DockerApi | None) -> list[Stuck]:
    """Return the containers outside services. A drain does not move them (docker/docs#5800)."""
    if own is None:
        return []
    plain = [one for one in own.containers() if not task_in(one)]
    names = sorted(str((one.get("Names") or [one["Id"][:12]])[0]).removeprefix("/") for one in plain)
    return [Stuck(f"container {name} (not part of a service)", container=name) for name in names]


def _shown(stuck: Sequence[Stuck]) -> str:
    more = f" and {len(stuck) - _SHOWN} more" if len(stuck) > _SHOWN else ""
    return "; ".join(one.what for one in stuck[:_SHOWN]) + more


def take_work(ctx: Context, spec: NodeSpec, manager: DockerApi, node: str, *, deadline: Deadline) -> None:
    """Drain the node, unless a service can run on no other node.

    :raises PlanRefused: with these services; nothing was changed.
    :raises WorkLeft: the node has the last replica of a service, and `on_stuck` is wait or stop.
    """

    def empty() -> None:
        refuse_needed(ctx, spec.cluster, spec.host, manager, node)
        drain(manager, node, deadline=ctx.run.deadline(ctx.fleet.deadlines.swarm), host=spec.host)

    with _following_policy(ctx, spec, manager, node):
        drain_replaced(ctx, spec.cluster, manager, node, empty, deadline=deadline, host=spec.host)
        return
    empty()  # on_stuck: force


def await_parting(
    ctx: Context, spec: NodeSpec, manager: DockerApi, own: DockerApi | None, node: str, *, deadline: Deadline
) -> None:
    """Wait until the drained node is empty. At the deadline, follow the setting `on_stuck`.

    :param own: API of the node's own engine.
    :raises WorkLeft: the node is not empty, and `on_stuck` is wait or stop. With stop, the node is active again.
    """
    if not is_forced(ctx.fleet, spec.host, spec.cluster, spec.on_stuck):
        await_moved_replicas(ctx, spec.cluster, manager, node, deadline=deadline, host=spec.host)
    with _following_policy(ctx, spec, manager, node):
        await_empty(
            manager,
            own,
            node,
            health=TaskHealth(ctx),
            returns=returns(ctx, spec.cluster, spec.host),
            deadline=deadline,
            host=spec.host,
        )


@contextmanager
def _following_policy(ctx: Context, spec: NodeSpec, manager: DockerApi, node: str) -> Iterator[None]:
    """Suppress :class:`WorkLeft` if `on_stuck` is force. Else complete it."""
    try:
        yield
    except WorkLeft as stuck:
        policy = stuck_policy(ctx.fleet.facts(spec.host), spec.cluster, spec.on_stuck)
        if policy is OnStuck.FORCE:
            ctx.run.progress(f"{spec.host}: leaving with tasks still running (on_stuck: force): {stuck.seen}")
            return
        if policy is OnStuck.STOP:
            deadline = ctx.run.deadline(ctx.fleet.deadlines.swarm)
            after = undrain(manager, node, deadline=deadline, host=spec.host)
            stuck.what = f"removal stopped: {stuck.what}"
            stuck.tried = (*stuck.tried, f"set its availability to {after} again (on_stuck: stop)")
        else:
            stuck.tried = (*stuck.tried, "the next run waits again (on_stuck: wait)")
        raise


def drain_replaced(
    ctx: Context,
    cluster: str,
    manager: DockerApi,
    node: str,
    drain: Callable[[], None],
    *,
    deadline: Deadline,
    host: str,
) -> None:
    """Drain a node as soon as every global service, and each with several replicas, also runs on another node.

    If all replicas of a service are on this node, Swarm first places them again. A service with a minimum needs that
    many healthy replicas on other nodes.

    :param drain: sets the availability of the node.
    :raises WorkLeft: not in time; names the services. The node is not drained.
    """
    placed: set[str] = set()
    last: list[Replicas] = []
    guard, health = ReplicaGuard(ctx, cluster, manager, host), TaskHealth(ctx)

    def probe() -> bool | Pending:
        nonlocal last
        # One at a time, because two nodes in parallel could each count on the other one for their services.
        with cluster_lock("drain", cluster, host=host, deadline=deadline):
            if pending := guard.obstacle():
                return pending
            found = read_replicas(manager, node, health)
            changing = {name for each in found for name in each.closed if ctx.slots.holds(name)}
            closed = {name for each in found if not each.others for name in each.closed}
            # After a restart of the leader, nodes are unknown until they report to it or count as down.
            if closed and any(other.unheard for other in manager.nodes()):
                changing |= closed
            updates = {service: _update_state(manager, service) for service in placed}
            last = [each for each in found if each.are_last(changing) and updates.get(each.service.id) != "completed"]
            # Swarm may put a new task on this node too. If the drain ends it, Swarm takes the update for failed.
            if not last and "updating" in updates.values() and deadline.remaining > _LAST_PROBE_SECONDS:
                return Pending("Swarm is still placing replicas")
            if not last:
                drain()
                return True
            crowded = {each.service.id for each in last if each.can_move} - placed
            # A new leader would begin with the other replicas too, before the first ones run again.
            if crowded and not _leader_changes(ctx, cluster, manager, host):
                placed.update(crowded)
                _place_again(ctx, manager, node, crowded, host=host)
        return Pending("; ".join(f"{each.service.name} runs on no other node" for each in last))

    def late(what: str, seen: str) -> WorkLeft:
        if guard.needed:
            return WorkLeft(f"not drained: {what}", seen=seen, next_step=guard.next_step)
        stuck = [Stuck(seen, service=each.service.name, error=_cause(manager, each.service.id)) for each in last]
        return WorkLeft(
            f"not drained: {what}",
            seen="; ".join(f"{one.service}: {one.error}" if one.error else one.what for one in stuck),
            next_step=f"{_release(manager, stuck, host)}; or set `hosts.{host}.on_stuck: force` in the stack file, "
            "which interrupts these services",
        )

    wait_until("its services also run on another node", probe, deadline=deadline, fail=late, host=host)


# Time in which a replica starts on another node. Other hosts wait meanwhile.
_MOVE_SECONDS = 30.0
_LAST_PROBE_SECONDS = 10.0


def _place_again(ctx: Context, manager: DockerApi, node: str, services: Collection[str], *, host: str) -> None:
    """Let Swarm place the replicas of services again. Wait until it has done so.

    Swarm may choose the same node, if no other one has room.
    """
    for service in filter(None, map(manager.service, services)):
        ctx.run.progress(f"{host}: all replicas of {service.name} run here; placing them again")
        replace_tasks(manager, service)

    def moved() -> bool | Pending:
        found = [each.service for each in read_replicas(manager, node) if each.service.id in services]
        left = [service.name for service in found if _update_state(manager, service.id) in ("", "updating")]
        return Pending(f"not yet: {', '.join(left)}", last=False) if left else True

    wait_until("replicas run on another node", moved, deadline=ctx.run.deadline(_MOVE_SECONDS), host=host)


def _update_state(manager: DockerApi, id_: str) -> str:
    service = manager.service(id_)
    return service.update_state if service else ""


def _leader_changes(ctx: Context, cluster: str, manager: DockerApi, host: str) -> bool:
    """Return True if the leader of the swarm is another host that is being changed."""
    spec = ctx.fleet.clusters.get(cluster)
    leaders = [node for node in observe_view(manager).nodes if node.leader]
    others = [name for name in (spec.managers if spec else ()) if name != host and ctx.slots.holds(name)]
    return any(node.is_of(name) for node in leaders for name in others)


def _cause(manager: DockerApi, service: str) -> str:
    return cause_of(manager.service_tasks([service]))


def await_failed(ctx: Context, record: ReachedRecord | None, host: str) -> None:
    """Wait until Consul also reports the host as down. Used for a dead manager whose power could not be switched off.

    :raises ClusterError: not within :attr:`Deadlines.down`.
    """
    if record is None:
        return
    deadline = ctx.run.deadline(ctx.fleet.deadlines.down)

    def probe() -> bool | Pending:
        return record.checks(host).get(SERF_CHECK) != "passing" or Pending("Consul reports it as alive (passing)")

    wait_until(
        "Consul reports it as down",
        probe,
        deadline=deadline,
        next_step=f"switch {host} off by hand; or, if it never returns, set `hosts.{host}.lost: true` in the "
        "inventory, which gives up its data",
        host=host,
    )


def services_whole_on(manager: DockerApi, node: str) -> tuple[str, ...]:
    """Return the IDs of the services that run on a node, except replicated ones that lack replicas."""
    here = {task.service for task in manager.tasks(node) if task.is_serving and task.service}
    return tuple(sorted(service for service in here if _lacks(manager, service, tolerated=False) is None))


def await_whole(
    manager: DockerApi,
    services: Collection[str],
    *,
    health: TaskHealth,
    homeless: bool,
    deadline: Deadline,
    host: str,
    what: str,
) -> None:
    """Wait until the services have all their replicas. Ignore services that were removed meanwhile.

    :param homeless: also count replicas that no other node can run, because they wait for this node.
    :raises WorkLeft: not in time; names the services.
    :raises EngineSilent: see :func:`await_empty`.
    """
    lacking: list[Stuck] = []

    def probe() -> bool | Pending:
        nonlocal lacking
        lacking = [found for service in services if (found := _lacks(manager, service, health, tolerated=homeless))]
        return Pending("; ".join(one.what for one in lacking)) if lacking else True

    wait_until(
        what,
        probe,
        deadline=deadline,
        fail=lambda late, seen: WorkLeft(late, seen=seen, next_step=_release(manager, lacking, host)),
        host=host,
    )


def _lacks(manager: DockerApi, id_: str, health: TaskHealth | None = None, *, tolerated: bool) -> Stuck | None:
    """Return the missing replicas of a service. None if it is complete, not replicated, or removed."""
    service = manager.service(id_)
    if service is None or service.mode != "replicated":
        return None
    tasks = manager.running_tasks(id_)
    serving = [task for task in tasks if task.is_serving]
    working = sum(task.state == "running" for task in (health.supervise(manager, serving) if health else serving))
    if working + sum(tolerated and task.is_homeless for task in tasks) >= service.scale:
        return None
    seen, error = f"{service.name}: {working} of {service.scale} run", _cause(manager, id_)
    return Stuck(f"{seen}: {error}" if error else seen, service=service.name, error=error)
