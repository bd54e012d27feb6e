"""Choice of the servers that join or leave a pool. No I/O."""

from collections import Counter, defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass

from metalswarm.cluster.preview import names_in_short, sentence
from metalswarm.host.hardware import MEASURED
from metalswarm.settings.sections.requirements import spell_size
from metalswarm.settings.spec import Fleet, HostSpec, ReadyFloors
from metalswarm.settings.validate import natural
from metalswarm.settings.values.fields import size_of
from metalswarm.stored.host_records import HostRecord
from metalswarm.stored.state import State


@dataclass(frozen=True)
class Server:
    """Host with what earlier updates have seen of it.

    :ivar installed: generation of its system; 0 for none.
    :ivar cpus: 0 if unknown.
    :ivar memory: bytes; 0 if unknown.
    """

    host: HostSpec
    installed: int = 0
    cpus: int = 0
    memory: int = 0


def known_servers(fleet: Fleet, state: State, records: Mapping[str, HostRecord]) -> dict[str, Server]:
    """Return all hosts in pools with what is known of them.

    :param records: of earlier updates, by host. The state has no hardware of a host that is free.
    """
    installed = {boot["host"]: int(boot.get("installed", 0)) for boot in state.outputs("BootDevice")}
    hardware = {ready["host"]: ready["report"]["hardware"] for ready in state.outputs("HostReady") if "report" in ready}
    found = {}
    for name, host in fleet.hosts.items():
        entry = records.get(name, HostRecord(0))
        known = hardware.get(name) or entry.hardware
        memory = size_of(known["memory"]) if known.get("memory") else 0
        found[name] = Server(host, max(installed.get(name, 0), entry.installed), int(known.get("cpus", 0)), memory)
    return found


@dataclass(frozen=True)
class Kind:
    """Least hardware of a server, as a user asks for it.

    :ivar memory: bytes.
    """

    cpus: int = 0
    memory: int = 0


ANY = Kind()


def lacks(server: Server, ready: ReadyFloors, kind: Kind = ANY) -> str:
    """Return why a server does not fit into a pool; empty if it does.

    :param ready: requirements of the pool. A server of unknown hardware may meet them: the update examines it.
    :param kind: a server of unknown hardware does not meet this.
    """
    return next(_shortfalls(server, ready, kind), "")


def _shortfalls(server: Server, ready: ReadyFloors, kind: Kind) -> Iterator[str]:
    if (kind.cpus and not server.cpus) or (kind.memory and not server.memory):
        yield "its hardware is unknown"
    for seen, shown, least, more in (
        (server.cpus, f"{server.cpus} processors", max(kind.cpus, ready.cpus), ready.expect.cpus),
        (server.memory, f"{spell_size(server.memory)} of memory", max(kind.memory, ready.memory), ready.expect.memory),
    ):
        if seen and (seen < least or (more and not more.fits(seen, within=MEASURED))):
            yield f"it has {shown}"


def choose_joining(
    free: Iterable[Server],
    number: int,
    *,
    racks: Mapping[str | None, float],
    generation: int,
    last: Collection[str] = (),
) -> list[Server]:
    """Choose servers for a pool: from the emptiest racks, then those that keep their system.

    :param free: servers that fit.
    :param racks: number of hosts in each rack that should be apart.
    :param generation: of the pool. A server with an older system is installed again.
    :param last: hosts that are chosen only if no others are left.
    :returns: fewer than `number` if there are no more.
    """
    load = defaultdict[str | None, float](float, racks)
    left = sorted(free, key=lambda server: natural(server.host.name))
    chosen: list[Server] = []
    while left and len(chosen) < number:
        best = min(left, key=lambda one: (one.host.name in last, load[one.host.rack], one.installed < generation))
        left.remove(best)
        chosen.append(best)
        load[best.host.rack] += 1
    return chosen


def choose_leaving(
    pool: Sequence[HostSpec], number: int, *, needed: Collection[str], data: Mapping[str, int]
) -> list[HostSpec]:
    """Choose hosts that leave a pool: those with the least data, from the racks with the most of its hosts.

    :param pool: without hosts on hold, which cannot leave.
    :param needed: hosts that must stay.
    :param data: number of volumes and writable bind mounts on each host.
    :returns: fewer than `number` if there are no more.
    """
    racks = Counter(host.rack for host in pool)
    left = [host for host in pool if host.name not in needed and not host.protected]
    chosen: list[HostSpec] = []
    while left and len(chosen) < number:
        best = max(left, key=lambda host: (-data.get(host.name, 0), racks[host.rack], natural(host.name)))
        left.remove(best)
        chosen.append(best)
        racks[best.rack] -= 1
    return chosen


def describe_joining(servers: Sequence[Server], pool: str, generation: int) -> list[str]:
    """Return lines, as in a preview, about servers that join a pool.

    :param generation: of the pool.
    """
    # Without `blank`, the disks of an unknown server are never erased.
    older = [server for server in servers if server.installed < generation]
    new = [server.host.name for server in older if server.installed or server.host.blank]
    erased = [f"{names_in_short(new)}: WILL BE INSTALLED, the disks are erased"] if new else []
    joins = [f"{pool}: {sentence([server.host.name for server in servers], 'joins')}"] if servers else []
    return [*erased, *joins]
