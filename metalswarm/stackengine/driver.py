"""Settings of a container manager's node, and the rules for joining and leaving a ring. No I/O."""

import zlib
from collections.abc import Collection, Mapping
from dataclasses import dataclass, field

from metalswarm.cluster.verdict import Refuse, Wait
from metalswarm.settings.sections.artifact import Artifact


@dataclass(frozen=True)
class NodeSettings:
    """Settings of one node.

    :ivar key: the vendor's key.
    :ivar seed: address of the ring member to register with; None only for the founder of the ring.
    :ivar bind: address that the node listens on and announces.
    """

    key: str = field(repr=False)
    admin: bool
    seed: str | None
    bind: str
    artifact: Artifact


@dataclass(frozen=True)
class Running:
    """Settings found on a host.

    :ivar has_data: the node was started before.
    """

    admin: bool
    seed: str | None
    bind: str
    has_data: bool = False


@dataclass(frozen=True)
class RingNode:
    """Node in another node's list.

    :ivar active: seen recently.
    :ivar registered_with: name of the ring member that registered the node.
    """

    name: str
    address: str
    admin: bool
    active: bool
    registered_with: str


@dataclass(frozen=True)
class RingState:
    """Input for the decision how to start a node.

    :ivar admin: wanted as a ring member.
    :ivar running: current settings; None if not installed.
    :ivar reachable: addresses of the other ring members that answer, by name.
    :ivar recorded: names of ring members that were registered and never removed, without lost hosts.
    :ivar leaving: names in `reachable` that are no longer wanted in the ring.
    """

    host: str
    address: str
    admin: bool
    running: Running | None
    reachable: Mapping[str, str]
    recorded: frozenset[str]
    leaving: frozenset[str] = frozenset()


@dataclass(frozen=True)
class Start:
    """Start of a node.

    :ivar seed: address of the ring member to register with; None for the founder of the ring.
    """

    seed: str | None
    reason: str


def decide_seed(state: RingState) -> Start | Wait:
    """Decide which ring member the node registers with. A working setting is kept, which avoids restarts.

    A second ring is never founded while members of the first are recorded, even if none of them answers.
    """
    running = state.running
    settled = (
        running is not None and running.has_data and running.admin == state.admin and running.bind == state.address
    )
    if settled and running is not None and state.host in state.recorded and state.admin and running.seed is None:
        return Start(None, "stays in the ring that it founded")
    if settled and running is not None and running.seed in state.reachable.values() and running.seed is not None:
        return Start(running.seed, "keeps its ring member, which answers")
    if state.reachable:
        # Not with a member that is leaving the ring, because its registrations would be lost.
        names = sorted(state.reachable.keys() - state.leaving) or sorted(state.reachable)
        # The hash spreads nodes over the ring members and keeps each node with the same member.
        name = names[0] if state.admin else names[zlib.crc32(state.host.encode()) % len(names)]
        return Start(state.reachable[name], f"registering with {name}")
    others = sorted(state.recorded - {state.host})
    if settled and running is not None and state.host in state.recorded and running.seed is not None:
        return Start(running.seed, "was in the ring; no member answers now")
    if others:
        return Wait(f"no ring member answers ({', '.join(others)})")
    if not state.admin:
        return Wait("no ring member answers yet")
    return Start(None, "starting as the first manager node")


def is_outlived(
    host: str, running: Running | None, ring: Mapping[str, tuple[RingNode, ...]], *, recorded: Collection[str]
) -> bool:
    """Return True if the ring removed the node while it was offline. Its old data must then be deleted.

    :param ring: node lists of the ring members that answer, by member; if empty, the answer is False.
    :param recorded: ring members that were never removed. Their data is always kept.
    """
    if running is None or not running.has_data or not ring or host in recorded:
        return False
    return not any(node.name == host for nodes in ring.values() for node in nodes)


def missing_registrations(
    host: str, *, admin: bool, address: str, own: tuple[RingNode, ...], ring: Mapping[str, tuple[RingNode, ...]]
) -> list[str]:
    """Return the registrations that are still missing between the host and the ring members.

    :param own: nodes that the host knows.
    :param ring: node lists of the ring members that answer, by member.
    """
    missing = []
    known = {node.name: node for node in own}
    for name in sorted({host, *ring}):
        if name not in known or not known[name].active:
            missing.append(f"{host} does not see {name}")
    for name, nodes in sorted(ring.items()):
        seen = next((node for node in nodes if node.name == host), None)
        if seen is None:
            missing.append(f"{name} does not know {host}")
        elif not seen.active:
            missing.append(f"{name} reports {host} as inactive")
        elif (seen.admin, seen.address) != (admin, address):
            missing.append(f"{name} lists {host} as {'admin' if seen.admin else 'member'} at {seen.address}")
    return missing


def removal_waits_for(
    host: str, *, admin: bool, wanted: frozenset[str], nodes: tuple[RingNode, ...]
) -> Wait | Refuse | None:
    """Return the reason why a node may not be deregistered yet, or None.

    :param wanted: ring members from the settings, without hosts on hold or lost.
    :param nodes: node list of a ring member.
    """
    if not admin:
        return None
    others = wanted - {host}
    if not others:
        return Refuse(
            "it is the last ring member of the container manager, and the cluster still needs one",
            "add another host to `manager.nodes` of the cluster in the stack file; or set `manager.driver: none` there",
        )
    missing = sorted(others - {node.name for node in nodes if node.admin and node.active})
    return Wait(f"{', '.join(missing)} must be active in the ring first") if missing else None
