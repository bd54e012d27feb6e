"""Placement of services: tasks that keep a node from leaving, and the balance of replicas."""

from collections import Counter
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass

from metalswarm.model.constraints import with_volumes
from metalswarm.model.labels import REBALANCE_LABEL
from metalswarm.model.node import Node
from metalswarm.model.service import Service
from metalswarm.model.task import ALIVE, Task, cause_of
from metalswarm.settings.spec import Fleet, HostFacts, HostSpec, OnStuck


def only_here(services: Iterable[Service], candidates: Iterable[Node], node: str) -> tuple[Service, ...]:
    """Return the replicated services that can run on `node` and on no other open node, by name.

    :param candidates: nodes of the swarm. Those that leave too must not be open.
    """
    known = tuple(candidates)
    here = next((candidate for candidate in known if candidate.id == node), None)
    if here is None:
        return ()
    others = [candidate for candidate in known if candidate.open and candidate.id != node]
    # A volume moves to another node before this one leaves.
    unbound = (service.with_constraints(with_volumes(service.constraints)) for service in services)
    bound = [
        service
        for service in unbound
        if service.replicas and service.fits(here) and not any(service.fits(candidate) for candidate in others)
    ]
    return tuple(sorted(bound, key=lambda service: service.name))


# States of a task that has run on its node. A rejected or preparing task has not.
_AT_WORK = frozenset({"running", "complete", "failed", "shutdown", "orphaned", "remove"})


@dataclass(frozen=True)
class Stuck:
    """Task, service or container that prevents a node from leaving.

    :ivar what: description for messages.
    :ivar homeless: no open node can run it.
    :ivar service: name of the service; empty for a container outside services.
    :ivar error: of its tasks; empty if they still run on the node, or start on another one.
    :ivar here: a task on the node.
    :ivar container: name of a container outside services.
    """

    what: str
    homeless: bool = False
    service: str = ""
    error: str = ""
    here: bool = False
    container: str = ""


def left_on(tasks: Iterable[Task], node: str, names: Mapping[str, str]) -> tuple[Stuck, ...]:
    """Return the unfinished tasks of a node. Leave out tasks that have not started and will not.

    Source: swarmkit, design/task_model.md: a delayed task waits in the state `ready`, also after its leader is gone.

    :param names: service names by ID.
    """
    left = [
        task
        for task in tasks
        if task.node == node and not task.has_ended and (task.wanted == "running" or task.state in ALIVE)
    ]
    found = sorted((names.get(task.service, task.id), task.state) for task in left)
    return tuple(Stuck(f"{name} ({state})", service=name, here=True) for name, state in found)


def not_elsewhere(
    tasks: Iterable[Task], services: Iterable[Service], candidates: Sequence[Node], node: str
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
            or not any(p.open and known[service].fits(p) for p in candidates),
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


MONITOR_SECONDS = 5.0
"""Swarm's default monitoring time after each replaced task (API reference, UpdateConfig.Monitor)."""


def gaining(
    services: Iterable[Service], tasks: Iterable[Task], candidates: Iterable[Node], joined: Collection[str]
) -> tuple[Service, ...]:
    """Return the replicated services that a forced update would balance better, by name.

    For these services a new node has at least two replicas fewer than another node. Skip services that are being
    updated or have the label `metalswarm.rebalance=false`.

    :param joined: hosts of the new nodes.
    """
    at_work: dict[str, Counter[str]] = {}
    for task in tasks:
        if task.is_serving:
            at_work.setdefault(task.service, Counter())[task.node] += 1
    known = tuple(candidates)
    found = []
    for service in services:
        is_busy = service.is_updating or service.is_paused
        if not service.replicas or is_busy or service.labels.get(REBALANCE_LABEL) == "false":
            continue
        open_candidates = [candidate for candidate in known if candidate.open and service.fits(candidate)]
        counts = at_work.get(service.id, Counter())
        most = max((counts[candidate.id] for candidate in open_candidates), default=0)
        if any(counts[candidate.id] <= most - 2 for candidate in open_candidates if candidate.host in joined):
            found.append(service)
    return tuple(sorted(found, key=lambda service: service.name))
