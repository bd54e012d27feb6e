"""Placement of services: nodes that may run their tasks, and the balance of replicas."""

import math
from collections import Counter
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace

from metalswarm.compose.services.volumes import with_volumes
from metalswarm.compose.syntax.constraints import ENGINE_LABELS, NODE_LABELS, Constraint, read_constraint
from metalswarm.settings.spec import Fleet, HostFacts, HostSpec, OnStuck

_ARCHITECTURES = {"x86_64": "amd64", "aarch64": "arm64"}

# Source: swarmkit, design/task_model.md: states in which a task still has its container.
ALIVE = ("starting", "running")
WITH_CONTAINER = ("preparing", *ALIVE)
"""States in which a task's host has its container, or is fetching the image for it."""


@dataclass(frozen=True)
class NodeCandidate:
    """Node that may run tasks.

    :ivar host: inventory name of its host.
    :ivar name: host name that its engine reports.
    :ivar open: accepts new tasks: the node is ready and active.
    :ivar labels: of the node.
    :ivar engine_labels: of its engine.
    :ivar cpus: billionths of a processor, as in the API.
    :ivar memory: bytes.
    :ivar keeps_tasks: the node is ready, and active or paused.
    """

    id: str
    host: str
    name: str
    role: str
    open: bool
    address: str = ""
    os: str = ""
    arch: str = ""
    labels: Mapping[str, str] = field(default_factory=dict)
    engine_labels: Mapping[str, str] = field(default_factory=dict)
    cpus: int = 0
    memory: int = 0
    keeps_tasks: bool = field(default=True, compare=False)

    def meets(self, constraint: Constraint) -> bool:
        """Return True if the node meets a placement constraint. No node meets one with an unknown key."""
        for prefix, labels in ((NODE_LABELS, self.labels), (ENGINE_LABELS, self.engine_labels)):
            if constraint.key.startswith(prefix):
                return constraint.accepts(labels.get(constraint.key.removeprefix(prefix), ""))
        known = {
            "node.id": self.id,
            "node.hostname": self.name,
            "node.ip": self.address,
            "node.role": self.role,
            "node.platform.os": self.os,
            "node.platform.arch": self.arch,
        }
        return constraint.key in known and constraint.accepts(known[constraint.key])


@dataclass(frozen=True)
class Service:
    """Service with its placement settings.

    :ivar replicas: wanted number; None for a global service or a job.
    :ivar platforms: (os, architecture) pairs of its image; empty means any.
    :ivar updating: an update or rollback is running or paused.
    :ivar is_endless: its tasks are meant to keep running, so Swarm also replaces one that ends with success.
    :ivar max_restarts: how often Swarm restarts a replica that has failed.
    """

    id: str
    name: str
    replicas: int | None
    constraints: tuple[str, ...] = ()
    platforms: tuple[tuple[str, str], ...] = ()
    labels: Mapping[str, str] = field(default_factory=dict)
    updating: bool = False
    is_endless: bool = False
    max_restarts: float = math.inf


def fits(service: Service, candidate: NodeCandidate) -> bool:
    """Return True if constraints and platform allow the service on this node. Resources and ports are ignored."""
    return all(candidate.meets(read_constraint(text)) for text in service.constraints) and _runs(
        service.platforms, candidate
    )


def only_here(services: Iterable[Service], candidates: Iterable[NodeCandidate], node: str) -> tuple[Service, ...]:
    """Return the replicated services that can run on `node` and on no other open node, by name.

    :param candidates: nodes of the swarm. Those that leave too must not be open.
    """
    known = tuple(candidates)
    here = next((candidate for candidate in known if candidate.id == node), None)
    if here is None:
        return ()
    others = [candidate for candidate in known if candidate.open and candidate.id != node]
    # A volume moves to another node before this one leaves.
    unbound = (replace(service, constraints=with_volumes(service.constraints)) for service in services)
    bound = [
        service
        for service in unbound
        if service.replicas and fits(service, here) and not any(fits(service, candidate) for candidate in others)
    ]
    return tuple(sorted(bound, key=lambda service: service.name))


def _runs(platforms: tuple[tuple[str, str], ...], candidate: NodeCandidate) -> bool:
    # Source: swarmkit, manager/scheduler/filter.go (PlatformFilter).
    if not platforms or not candidate.os:
        return True
    arch = _ARCHITECTURES.get(candidate.arch, candidate.arch)
    return any(
        (not system or system == candidate.os) and (not wanted or _ARCHITECTURES.get(wanted, wanted) == arch)
        for system, wanted in platforms
    )


# States of a task that no longer uses its node.
# Source: swarmkit, design/task_model.md; API reference, TaskState.
_FINISHED = frozenset({"complete", "failed", "shutdown", "rejected", "orphaned", "remove"})
# States of a task that has run on its node. A rejected or preparing task has not.
_AT_WORK = frozenset({"running", "complete", "failed", "shutdown", "orphaned", "remove"})


@dataclass(frozen=True)
class Task:
    """Task in the managers' list.

    :ivar service: ID.
    :ivar slot: number of the replica; 0 for a service without replicas.
    :ivar node: ID; empty if the task has no node.
    :ivar wanted: desired state.
    :ivar created: sortable timestamp.
    :ivar message: last message of the scheduler or the engine.
    :ivar changed: sortable time at which it has reached its state.
    :ivar run: of a job; see :func:`metalswarm.cluster.job.run_of`.
    """

    id: str
    service: str
    slot: int
    node: str
    state: str
    wanted: str
    created: str
    message: str = ""
    changed: str = field(default="", compare=False)
    run: str = ""


# Source: swarmkit, design/task_model.md: states in which a task has no node yet.
UNPLACED = ("new", "pending")
# Source: moby, daemon/cluster/executor/container/errors.go: the container ran and ended.
_EXITED = "task: non-zero exit"


def has_exited(task: Task) -> bool:
    """Return True if a task's container ran and ended with an error.

    Another service may be missing then. A container that never ran lacks an image, a program or a folder.
    """
    return task.state == "failed" and task.message.startswith(_EXITED)


def is_ending(task: Task) -> bool:
    return task.state in ALIVE and task.wanted in ("shutdown", "remove")


def cause_of(tasks: Iterable[Task], *, overcome: bool = False) -> str:
    """Return the error that keeps a service's tasks from running, in Swarm's words; empty if there is none.

    :param overcome: also count errors of replicas that have started since, for example after a rollback.
    """
    recent: list[Task] = []
    started: set[tuple[int, str]] = set()
    for task in sorted(tasks, key=lambda task: task.created, reverse=True):
        if task.state in ("running", "complete", "shutdown") and not overcome:
            started.add(place_of(task))
        elif place_of(task) not in started and task.message:
            recent.append(task)
    failed = [task for task in recent if task.state in ("rejected", "failed")]
    # Source: swarmkit, constraint_enforcer.go. The successor of such a task says why no other node takes it.
    unable = [task for task in failed if not (has_exited(task) or "no longer meets constraints" in task.message)]
    unplaced = [task for task in recent if task.state in UNPLACED]
    # A rejected task holds its port for a moment. So its successor reports a conflict, which is not the cause.
    return next((task.message for task in (*unable, *unplaced, *failed)), "")


def place_of(task: Task) -> tuple[int, str]:
    """Return what a task shares with its successors: the number of a replica, or the node of a global service."""
    return task.slot, "" if task.slot else task.node


@dataclass(frozen=True)
class Stuck:
    """Task, service or container that prevents a node from leaving.

    :ivar what: description for messages.
    :ivar homeless: no open node can run it.
    :ivar service: name of the service; empty for a container outside services.
    :ivar error: of its tasks; empty if they still run on the node, or start on another one.
    :ivar here: a task on the node.
    """

    what: str
    homeless: bool = False
    service: str = ""
    error: str = ""
    here: bool = False


def left_on(tasks: Iterable[Task], node: str, names: Mapping[str, str]) -> tuple[Stuck, ...]:
    """Return the unfinished tasks of a node. Leave out tasks that have not started and will not.

    Source: swarmkit, design/task_model.md: a delayed task waits in the state `ready`, also after its leader is gone.

    :param names: service names by ID.
    """
    left = [
        task
        for task in tasks
        if task.node == node
        and task.state not in _FINISHED
        and (task.wanted == "running" or task.state in ("starting", "running"))
    ]
    found = sorted((names.get(task.service, task.id), task.state) for task in left)
    return tuple(Stuck(f"{name} ({state})", service=name, here=True) for name, state in found)


def not_elsewhere(
    tasks: Iterable[Task], services: Iterable[Service], candidates: Sequence[NodeCandidate], node: str
) -> tuple[Stuck, ...]:
    """Return services whose replicas last ran on this node and do not run on another one yet.

    :param tasks: all tasks of the services, including finished ones.
    """
    known = {service.id: service for service in services if service.replicas is not None}
    slots: dict[tuple[str, int], list[Task]] = {}
    for task in tasks:
        if task.service in known and task.slot:
            slots.setdefault((task.service, task.slot), []).append(task)
    waiting: dict[str, list[Task]] = {}
    histories: dict[str, list[Task]] = {}
    for (service, _), history in slots.items():
        newest = sorted(history, key=lambda task: task.created, reverse=True)
        now = newest[0]
        if now.wanted != "running" or (now.state == "running" and now.node != node):
            continue
        at_work = next((task for task in newest if task.node and task.state in _AT_WORK), None)
        if at_work is not None and at_work.node == node and now.node != node:
            waiting.setdefault(service, []).append(now)
            histories.setdefault(service, []).extend(newest)
    return tuple(
        Stuck(
            _describe(known[service], found, cause_of(histories[service])),
            homeless=all(map(_finds_others_full, found))
            or not any(p.open and fits(known[service], p) for p in candidates),
            service=known[service].name,
            error=cause_of(histories[service]),
        )
        for service, found in sorted(waiting.items(), key=lambda item: known[item[0]].name)
    )


def _finds_others_full(task: Task) -> bool:
    """Return True if nodes fit, but have no room. Source: swarmkit, manager/scheduler/filter.go."""
    return any(reason in task.message for reason in ("port already in use", "max replicas per node", "insufficient"))


def stuck_policy(facts: HostFacts | None, cluster: str, remembered: OnStuck) -> OnStuck:
    """Return the `on_stuck` setting for a host: its own, that of its pool, or that of its previous pool.

    :param facts: the host's current settings.
    :param remembered: setting of its pool at the last update.
    """
    if facts is not None and facts.on_stuck is not None:
        return facts.on_stuck
    if isinstance(facts, HostSpec) and facts.cluster == cluster:
        return facts.pool_on_stuck
    return remembered


def is_forced(fleet: Fleet, host: str, cluster: str, remembered: OnStuck = OnStuck.WAIT) -> bool:
    """Return True if `on_stuck: force` applies to a host; see :func:`stuck_policy`."""
    return stuck_policy(fleet.facts(host), cluster, remembered) is OnStuck.FORCE


def _describe(service: Service, waiting: Sequence[Task], message: str) -> str:
    states = ", ".join(sorted({task.state for task in waiting}))
    count = f"{len(waiting)} of {service.replicas} replicas" if service.replicas != 1 else "its one replica"
    return f"{service.name}: {count} not running on another node ({states}{': ' + message if message else ''})"


# Service label. The value `false` excludes the service from rebalancing.
LABEL = "metalswarm.rebalance"

MONITOR_SECONDS = 5.0
"""Swarm's default monitoring time after each replaced task (API reference, UpdateConfig.Monitor)."""


def gaining(
    services: Iterable[Service], tasks: Iterable[Task], candidates: Iterable[NodeCandidate], joined: Collection[str]
) -> tuple[Service, ...]:
    """Return the replicated services that a forced update would balance better, by name.

    For these services a new node has at least two replicas fewer than another node. Skip services that are being
    updated or have the label `metalswarm.rebalance=false`.

    :param joined: hosts of the new nodes.
    """
    at_work: dict[str, Counter[str]] = {}
    for task in tasks:
        if task.wanted == "running" and task.state == "running":
            at_work.setdefault(task.service, Counter())[task.node] += 1
    known = tuple(candidates)
    found = []
    for service in services:
        if not service.replicas or service.updating or service.labels.get(LABEL) == "false":
            continue
        open_candidates = [candidate for candidate in known if candidate.open and fits(service, candidate)]
        counts = at_work.get(service.id, Counter())
        most = max((counts[candidate.id] for candidate in open_candidates), default=0)
        if any(counts[candidate.id] <= most - 2 for candidate in open_candidates if candidate.host in joined):
            found.append(service)
    return tuple(sorted(found, key=lambda service: service.name))


def update_seconds(replicas: int, *, parallelism: int, delay: float, monitor: float = 0.0) -> float:
    """Return the duration of an update of all replicas, without the time for stopping and starting tasks.

    :param parallelism: replicas at a time; 0 means all.
    :param delay: seconds between batches.
    :param monitor: seconds of monitoring after each batch; 0 means Swarm's default.
    """
    batches = math.ceil(replicas / parallelism) if parallelism else 1
    return batches * (delay + (monitor or MONITOR_SECONDS))
