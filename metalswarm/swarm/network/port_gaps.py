"""The ingress ports of a service that a node does not serve as it should. No I/O.

A connection decides whether a port is open. Docker's rules tell only what a connection cannot: which tasks are behind
the port, and the state of a port that gives no answer, because it is UDP or because its tasks do not listen.
"""

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Self

from metalswarm.cluster.preview import names_in_short
from metalswarm.model.service import Service
from metalswarm.model.task import Task
from metalswarm.swarm.network.forwarding import Answer, Forwarding, Listener

_CLOSED = "{ports} closed"
_UNEXPLAINED = {
    Answer.REFUSED: "{ports} forwarded by Docker, but refusing connections",
    Answer.SILENT: "{ports} not answering",
    Answer.TAKEN: "{ports} answered by a program outside Docker",
    None: "{ports} impossible to check with a connection, and not found in Docker's rules",
}


@dataclass(frozen=True)
class Gap:
    """A port that a node does not serve as its service says.

    :ivar what: a clause about the node, with `{ports}` in it.
    :ivar is_local: it concerns a task on this very node, so it is no delay of Swarm's gossip.
    :ivar is_explained: Docker certainly does not forward the port to the right tasks.
    """

    host: str
    port: str
    what: str
    is_local: bool
    is_explained: bool = True


@dataclass(frozen=True)
class Published:
    """The ingress ports of a service.

    :ivar tasks: those that should get connections.
    :ivar listening: the ports for which every task has a socket, so that no task refuses them.
    """

    ports: Sequence[str]
    tasks: Sequence[Task]
    listening: frozenset[str]

    @classmethod
    def of(cls, service: Service, tasks: Sequence[Task], listeners: Collection[Listener]) -> Self:
        ports, sockets = service.ingress_targets, [_sockets_of(task, listeners) for task in tasks]
        listening = (port for port, target in ports.items() if tasks and all(target in own for own in sockets))
        return cls([*ports], tasks, frozenset(listening))

    def to_try(self, seen: Forwarding) -> list[str]:
        """Return the ports to connect to. A task receives a datagram as data, so UDP is tried only in doubt."""
        return [port for port in sorted(self.listening) if port.endswith("/tcp") or not _is_forwarded(port, seen)]


def find_gaps(
    host: str, node: str, seen: Forwarding, answers: Mapping[str, Answer], service: Published
) -> Iterator[Gap]:
    """Compare a node with one service.

    :param node: ID of the host's node.
    :param answers: of all ports that were tried on this node.
    """
    if _contradicts(seen, answers):
        seen = replace(seen, backends=None)
    for port in dict.fromkeys([*service.ports, *(seen.backends or ())]) if service.tasks else ():
        behind = (seen.backends or {}).get(port, frozenset())
        reached = [task for task in service.tasks if task.address() in behind]
        if port in service.ports:
            what, wrong = _judge(port, answers.get(port), seen, service.tasks, reached)
        elif reached and _is_forwarded(port, seen):
            what, wrong = "{ports} no longer published, but still open", reached
        else:
            continue
        if what:
            yield Gap(host, port, what, any(task.node == node for task in wrong), is_explained=bool(wrong))


def _contradicts(seen: Forwarding, answers: Mapping[str, Answer]) -> bool:
    """Return True if a port is open that the rules do not show. They then mean something else than they seem to."""
    return any(answer is Answer.ACCEPTED and not (seen.backends or {}).get(port) for port, answer in answers.items())


def _judge(
    port: str, answer: Answer | None, seen: Forwarding, tasks: Sequence[Task], reached: Sequence[Task]
) -> tuple[str, Sequence[Task]]:
    """Return the fault of a published port, if any, and the tasks to which Docker certainly does not forward it.

    :param reached: those of the tasks that the rules show behind the port.
    """
    is_forwarded = _is_forwarded(port, seen)
    if answer is Answer.TAKEN and not is_forwarded:
        return _UNEXPLAINED[answer], ()
    if seen.backends is not None and len(reached) < len(tasks):
        some = f"{{ports}} forwarded to only {len(reached)} of {len(tasks)} tasks"
        what = some if reached or answer is Answer.ACCEPTED else _CLOSED
        return what, [task for task in tasks if task not in reached]
    if answer is Answer.REFUSED and not is_forwarded:
        return _CLOSED, tasks
    return "" if _seems_open(port, answer, is_forwarded=is_forwarded) else _UNEXPLAINED[answer], ()


def describe_gaps(gaps: Collection[Gap]) -> str:
    """Describe the gaps of one service, such as `port 81/tcp is closed on n1, n2`."""
    ports_of_hosts: dict[tuple[str, str], list[str]] = {}
    for gap in gaps:
        ports_of_hosts.setdefault((gap.what, gap.host), []).append(gap.port)
    hosts_of_texts: dict[str, list[str]] = {}
    for (what, host), ports in ports_of_hosts.items():
        subject = f"ports {names_in_short(ports)} are" if len(ports) > 1 else f"port {ports[0]} is"
        hosts_of_texts.setdefault(what.format(ports=subject), []).append(host)
    return "; ".join(f"{text} on {names_in_short(sorted(hosts))}" for text, hosts in hosts_of_texts.items())


def _seems_open(port: str, answer: Answer | None, *, is_forwarded: bool) -> bool:
    if answer is None:
        return is_forwarded
    return answer is not Answer.REFUSED and (answer is not Answer.SILENT or port.endswith("/udp"))


def _is_forwarded(port: str, seen: Forwarding) -> bool:
    return port in seen.entering and bool((seen.backends or {}).get(port))


def _sockets_of(task: Task, listeners: Collection[Listener]) -> set[str]:
    """Return the ports on which a task listens in the ingress network."""
    container, addresses = task.container_id, ("0.0.0.0", "*", task.address())  # noqa: S104
    return {each.port for each in listeners if each.container == container and each.address in addresses}
