"""Progress of an update: what each host waits for, how long still, and what took longest. No I/O."""

import re
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from enum import StrEnum
from statistics import median

from metalswarm.cluster.fleet_plan import is_dropped, resources_above
from metalswarm.logs.update_log import Operation
from metalswarm.settings.spec import Fleet
from metalswarm.settings.validate import natural

Usual = Mapping[tuple[str, str], float]

# A resource begins as soon as the engine has stored the one before.
_MOMENT = 0.05

# The first resource of each host.
_LOWEST = "BootDevice"
_STACKS, _STACK_LINE = "DockerStacks", re.compile(r"stack ([\w.-]+): ")
# Resources that wait until the members of a cluster form a quorum, and the type of these members.
_BARRIERS = {"ConsulFormed": "ConsulMember", "SwarmFormed": "SwarmNode", "RingFormed": "ManagerNode"}


class Phase(StrEnum):
    RUNS = "runs"
    WAITS = "waits"
    DONE = "done"
    FAILED = "failed"


@dataclass(frozen=True)
class HostProgress:
    """Host, cluster or Docker stack in a running update.

    :ivar text: what it does or waits for, or its error.
    :ivar seconds: since its first operation.
    :ivar left: usual time until its last operation ends; None if unknown.
    """

    subject: str
    phase: Phase
    text: str
    seconds: float
    left: float | None = None


def usual_seconds(logs: Iterable[Iterable[Operation]]) -> Usual:
    """Return how long operations took, by type of the resource and action.

    :param logs: operations of earlier updates, and of the running one.
    """
    found: dict[tuple[str, str], list[float]] = {}
    for operation in (one for log in logs for one in log):
        if operation.ended and not operation.error:
            found.setdefault((operation.resource, operation.action), []).append(operation.seconds)
    return {key: median(seconds) for key, seconds in found.items()}


def follow_hosts(fleet: Fleet, operations: Sequence[Operation], usual: Usual, now: float) -> list[HostProgress]:
    """Return the progress of each host, cluster and Docker stack that the update has begun to change.

    :param now: seconds since 1970.
    """
    subjects: dict[str, list[Operation]] = {}
    for operation in operations:
        subjects.setdefault(operation.subject, []).append(operation)
    rows = [_progress(fleet, subjects[name], usual, now) for name in sorted(subjects, key=natural)]
    stacks = [row for operation in operations for row in _follow_stacks(operation, now)]
    # A cluster's line would repeat the last line of one of its stacks.
    return [*(row for row in rows if not _STACK_LINE.match(row.text.removeprefix(f"{_STACKS}: "))), *stacks]


def _follow_stacks(operation: Operation, now: float) -> Iterator[HostProgress]:
    """Yield a row named `cluster/stack` for each Docker stack of a deployment."""
    lines: dict[str, list[tuple[float, str]]] = {}
    for at, line in operation.progress if operation.resource == _STACKS else ():
        if match := _STACK_LINE.match(line):
            lines.setdefault(match[1], []).append((at, line[match.end() :]))
    for stack, own in sorted(lines.items()):
        (began, _), (at, text) = own[0], own[-1]
        phase = Phase.DONE if text == "released" else Phase.FAILED if text.startswith("failed: ") else Phase.RUNS
        seconds = (now if phase is Phase.RUNS else at) - began
        yield HostProgress(f"{operation.subject}/{stack}", phase, text.replace(f"for {stack}_", "for "), seconds)


def _progress(fleet: Fleet, operations: Sequence[Operation], usual: Usual, now: float) -> HostProgress:
    subject, began = operations[0].subject, operations[0].began
    last = {operation.urn: operation for operation in operations}.values()
    running = [operation for operation in last if operation.ended is None]
    current = max(running or last, key=lambda operation: operation.ended or operation.began)
    spec = fleet.hosts.get(subject)
    creates = resources_above(fleet, spec, current.resource) if spec and current.action == "create" else ()
    # A host that stays gets its resources again, from the lowest one that is deleted.
    again = spec is not None and current.action == "delete" and not is_dropped(fleet, spec, current.resource)
    if spec and again and current.resource == _LOWEST:
        creates = (_LOWEST, *resources_above(fleet, spec, _LOWEST))
    times = [usual.get((resource, "create")) for resource in creates]
    if again and not creates:
        times.append(None)
    if running:
        whole = usual.get((current.resource, current.action))
        times.append(None if whole is None else max(0, whole - (now - current.began)))
        doing = f"{current.action.removesuffix('e')}ing"
        said = current.progress[-1][1].removeprefix(f"{subject}: ") if current.progress else doing
        return HostProgress(subject, Phase.RUNS, f"{current.resource}: {said}", now - began, _sum(times))
    ended = max(operation.ended or 0 for operation in last) - began
    if failed := next((operation for operation in last if operation.error), None):
        error = failed.error.removeprefix(f"{subject}: ")
        return HostProgress(subject, Phase.FAILED, f"{failed.resource}: {error}", ended)
    if again:
        return HostProgress(subject, Phase.RUNS, f"{current.resource}: deleted, begins anew", now - began, _sum(times))
    if creates:
        return HostProgress(subject, Phase.WAITS, f"{creates[0]}: waits for other hosts", now - began, _sum(times))
    return HostProgress(subject, Phase.DONE, "", ended)


def _sum(times: Iterable[float | None]) -> float | None:
    known = [*times]
    return None if None in known else sum(time for time in known if time)


def longest_path(
    fleet: Fleet, operations: Iterable[Operation], needs: Mapping[str, Collection[str]]
) -> list[Operation]:
    """Return the operations that decided on the length of an update, from the first to the last.

    Each began when the one before ended: an operation on the same host, or on a resource that it needs.

    :param needs: URNs of the resources that each resource needs, by URN.
    """
    ended = left = sorted((one for one in operations if one.ended), key=lambda one: one.ended or 0)
    path: list[Operation] = []
    while left:
        now = left.pop()
        if below := _BARRIERS.get(now.resource):
            # It waits for hosts and does nothing itself. The last of them that began decides.
            hosts = {host.name for host in fleet.members(now.subject)} if now.subject in fleet.clusters else set()
            awaited = [one for one in ended if one.resource == below and one.subject in hosts]
            begun = [one for one in awaited if one.began < (now.ended or 0)]
            now = max(begun, key=lambda one: one.began, default=now)
        path.insert(0, now)
        needed = {now.urn, *_all_needs(now.urn, needs)}
        left = [
            one
            for one in ended
            if (one.ended or 0) <= now.began + _MOMENT
            and (one.subject == now.subject or one.urn in needed)
            and one not in path
        ]
    return path


def _all_needs(urn: str, needs: Mapping[str, Collection[str]]) -> set[str]:
    found: set[str] = set()
    left = [urn]
    while left:
        new = {*needs.get(left.pop(), ())} - found
        found |= new
        left += new
    return found


def what_took_longest(operation: Operation) -> tuple[str, float]:
    """Return the condition for which an operation waited longest, and the seconds. Empty for one without a wait."""
    ends = [at for at, _ in operation.progress[1:]] + [operation.ended or operation.began]
    waits: dict[str, float] = {}
    for (at, line), end in zip(operation.progress, ends, strict=False):
        if found := re.match(r"(?:stack \S+: )?(?:\S+: )?waiting (?:until|for) ([^(]+) \(", line):
            waits[found[1]] = waits.get(found[1], 0) + end - at
    return max(waits.items(), key=lambda wait: wait[1], default=("", 0.0))
