"""Reasons against switching a server by hand, and the services that it takes down. No I/O."""

from collections.abc import Iterator
from dataclasses import dataclass

from metalswarm.cluster.quorum import majority
from metalswarm.model.snapshot import Snapshot


@dataclass(frozen=True)
class System:
    """State of the system on a server, as seen over SSH.

    :ivar owner: the stack that has claimed the system; empty if none has, or if that could not be read.
    :ivar unread: why its ownership marker could not be read; empty if the system has answered.
    :ivar silent: the server is off or hung. False if the cause may be elsewhere, such as a jump host.
    :ivar doubtful: it may belong to somebody else: another host key, a damaged marker, or no way to ask from here.
    """

    owner: str = ""
    unread: str = ""
    silent: bool = False
    doubtful: bool = False


@dataclass(frozen=True)
class Group:
    """The Swarm managers or the Consul servers of a cluster.

    :ivar title: such as "Swarm managers of blue".
    :ivar voters: names or IDs of the members that vote; empty if no leader answers.
    :ivar healthy: voters that the leader reaches.
    :ivar unread: why no leader answers.
    :ivar reachable: another host of the cluster answers over SSH, so this workstation is not cut off.
    """

    title: str
    voters: frozenset[str] = frozenset()
    healthy: frozenset[str] = frozenset()
    unread: str = ""
    reachable: bool = False


def owner_objection(system: System, *, owner: str, in_state: bool) -> str:
    """Return why the server may belong to another stack, or an empty string.

    :param in_state: this stack manages the server. That decides if its system cannot be asked.
    """
    if system.owner not in ("", owner):
        return f"it belongs to the stack {system.owner}"
    if system.doubtful:
        return f"its owner is unknown: {system.unread}"
    if system.unread and not in_state:
        return f"its owner is unknown: this stack does not manage it, and {system.unread}"
    return ""


def quorum_objection(host: str, system: System, group: Group) -> str:
    """Return why the group may lose its quorum without the host, or an empty string."""
    if not group.voters:
        if system.silent and group.reachable:
            return ""  # the quorum is lost already, and a power cycle of the hung host may restore it
        return f"it is unknown whether the {group.title} keep their quorum without it: {group.unread}"
    left, needed = len(group.healthy - {host}), majority(len(group.voters))
    if host in group.healthy and left < needed:
        return f"the {group.title} would lose their quorum: {left} of {len(group.voters)} would remain, {needed} needed"
    return ""


def describe_outages(host: str, swarm: Snapshot) -> Iterator[str]:
    """Yield a line for each service that runs on the host."""
    own = {node.id for node in swarm.nodes if node.host == host}
    others = [node for node in swarm.nodes if node.open and node.id not in own]
    has_manager = any(node.wanted_role == "manager" and node.id not in own for node in swarm.nodes)
    for name, service in sorted(swarm.by_name.items()):
        running = [task for task in swarm.tasks_of(name) if task.is_serving]
        here = sum(task.node in own for task in running)
        if not here:
            continue
        if here < len(running):
            yield f"{name} loses {here} of {len(running)} running tasks"
        elif service.replicas and has_manager and any(service.fits(node) for node in others):
            yield f"{name} GOES DOWN until Swarm starts it on another host"
        else:
            yield f"{name} GOES DOWN until {host} is back"
