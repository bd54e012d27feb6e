"""First settings of a new stack. They leave every server's system and disks as they are."""

from collections import Counter
from collections.abc import Collection, Mapping, Sequence
from enum import IntEnum
from typing import Any

from metalswarm.settings.checking.networks import free_address_pool, parse_address
from metalswarm.settings.spec import HostFacts
from metalswarm.settings.validate import natural

_MANAGERS = 3


class Fitness(IntEnum):
    """Suitability of a host as a manager, by what a list of servers says. The lowest suits best."""

    MANAGER = 0
    MEMBER = 1
    """It belongs to a swarm or runs Docker, in no particular role."""
    SERVER = 2
    WORKER = 3
    UNKNOWN = 4
    OTHER_WORK = 5
    NO_SERVER = 6
    """It is listed as a workstation or as part of a network fabric."""
    DEVICE = 7
    """It has the name or the group of a switch, a PDU or the like."""


def worst_manager(listed: Collection[Fitness]) -> Fitness:
    """Return the worst fitness that a manager may have among the hosts of a list."""
    # No list of words finds all devices, but a list that names its servers has told them apart.
    if {Fitness.MEMBER, Fitness.SERVER, Fitness.WORKER}.intersection(listed):
        return Fitness.WORKER
    # If all have the name of a device, it means something else there.
    return max(min(listed, default=Fitness.UNKNOWN), Fitness.OTHER_WORK)


def first_fleet(
    inventory: Sequence[str], hosts: Collection[HostFacts], cluster: str, fitness: Mapping[str, Fitness] | None = None
) -> dict[str, Any]:
    """Return the value of `metalswarm:fleet`.

    :param inventory: inventory files, relative to the project's folder.
    :param hosts: hosts in these files.
    :param cluster: name of the cluster that the hosts form; empty for none.
    :param fitness: by host; default: unknown.
    """
    names = sorted((host.name for host in hosts), key=natural)
    if not cluster:
        return {"inventory": list(inventory), "pools": {"new": {"purpose": "ready", "hosts": names}}}
    managers = _choose_managers(hosts, fitness or {})
    workers = [name for name in names if name not in managers]
    pools = {"managers": {"cluster": cluster, "hosts": managers}}
    if workers:
        pools["workers"] = {"cluster": cluster, "hosts": workers}
    addresses = (parse_address(host.access.address) for host in hosts)
    entry: dict[str, Any] = {
        "managers": managers,
        "swarm": {"address_pool": free_address_pool(filter(None, addresses))},
    }
    return {
        "inventory": list(inventory),
        "clusters": {cluster: entry},
        "pools": pools,
    }


def _choose_managers(hosts: Collection[HostFacts], fitness: Mapping[str, Fitness]) -> list[str]:
    """Choose the three fittest hosts, in different racks, or one of fewer than three. Hosts on hold come last."""
    fit = {host.name: fitness.get(host.name, Fitness.UNKNOWN) for host in hosts}
    worst = worst_manager(fit.values())
    hosts = [host for host in hosts if fit[host.name] <= worst]
    chosen: list[HostFacts] = []
    while len(chosen) < (_MANAGERS if len(hosts) >= _MANAGERS else 1):
        racks = Counter(host.rack for host in chosen)
        left = [host for host in hosts if host not in chosen]
        chosen.append(min(left, key=lambda one: (bool(one.hold), fit[one.name], racks[one.rack], natural(one.name))))
    return sorted((host.name for host in chosen), key=natural)
