"""Edited pools and managers of a stack, from which the changed values of its settings follow. No I/O."""

from collections import Counter
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from metalswarm.bmc.interface import Health
from metalswarm.commands.proposals.servers import (
    ANY,
    Kind,
    Server,
    choose_joining,
    choose_leaving,
    describe_joining,
    lacks,
)
from metalswarm.errors import InputError
from metalswarm.settings.checking.checks import purpose_of
from metalswarm.settings.models.hardware_model import ReadyModel, resolve_ready
from metalswarm.settings.models.stack_model import PoolModel
from metalswarm.settings.reading.parse import Intent
from metalswarm.settings.spec import ClusterSpec, Fleet, HostSpec, Purpose, ReadyFloors

# Names for a pool that is added for hosts that leave another one.
_SPARE = ("spare", "free", "unused")


@dataclass
class Draft:
    """Settings that are being edited.

    :ivar fleet: the settings before.
    :ivar intent: the same as the user has written them.
    :ivar servers: all hosts in pools, by name.
    :ivar faulty: hosts that no pool gets, because they do not answer or have another fault.
    :ivar answering: hosts that are reachable and stay in service, whatever their cluster reports about them.
    :ivar hardware: state of each host's hardware health, as far as it was read.
    :ivar data: number of volumes and writable bind mounts on each host.
    :ivar floors: requirements of the pools for which `intent` does not have them.
    :ivar pools: hosts of each pool, as edited.
    :ivar more: other changed values, by path.
    """

    fleet: Fleet
    intent: Intent
    servers: Mapping[str, Server]
    faulty: Collection[str] = ()
    data: Mapping[str, int] = field(default_factory=dict)
    hardware: Mapping[str, str] = field(default_factory=dict)
    floors: Mapping[str, ReadyFloors] = field(default_factory=dict)
    pools: dict[str, list[str]] = field(init=False)
    more: dict[tuple[str, ...], Any] = field(default_factory=dict)
    answering: Collection[str] = ()

    def __post_init__(self) -> None:
        self.pools = {name: list(pool.hosts) for name, pool in self.intent.pools.items() if pool}

    @property
    def changes(self) -> dict[tuple[str, ...], Any]:
        """The changed values, by path."""
        found: dict[tuple[str, ...], Any] = {}
        for name, hosts in self.pools.items():
            if not (pool := self.intent.pools.get(name)):
                found["pools", name] = {"purpose": "free", "hosts": hosts}
            elif hosts != pool.hosts:
                found["pools", name, "hosts"] = hosts
        return found | self.more

    @property
    def _free(self) -> list[str]:
        """Pools whose hosts are free."""
        return [name for name, pool in self.intent.pools.items() if pool and purpose_of(pool) is Purpose.FREE]

    def pool(self, name: str) -> PoolModel:
        """Return a pool whose size can change.

        :raises InputError: there is none of this name, or its hosts are free.
        """
        allowed = [one for one in self.intent.pools if one not in self._free]
        found = self.intent.pools.get(name)
        if found is None or name not in allowed:
            what = "has only free hosts" if found else "is no pool in the configuration"
            raise InputError([f"POOL = {name}: {what}; allowed: {', '.join(allowed) or 'none'}"])
        return found

    def in_service(self, pool: str) -> list[HostSpec]:
        """Return the hosts of a pool without those on hold, or lost."""
        hosts = [self.fleet.hosts[name] for name in self.pools[pool]]
        return [host for host in hosts if not (host.hold or host.lost)]

    def free_servers(self, name: str, kind: Kind = ANY) -> dict[str, str]:
        """Return the free hosts, and why a pool cannot get them; empty for those that it can."""
        pool = self.pool(name)
        ready = self.floors.get(name) or resolve_ready(self.intent.ready or ReadyModel(), pool.ready)
        found = [self.servers[host] for name in self._free for host in self.pools[name]]
        return {one.host.name: self._kept(one.host) or lacks(one, ready, kind) for one in found}

    def _kept(self, host: HostSpec) -> str:
        """Return why a free host stays free; empty if it need not."""
        reasons = {
            "it is on hold": host.hold,
            "it is lost": host.lost,
            "it is protected": host.protected,
            "it has a fault": host.name in self.faulty,
            "its hardware health is critical": self.hardware.get(host.name) == Health.CRITICAL,
        }
        return next((reason for reason, applies in reasons.items() if applies), "")

    def grow(
        self, name: str, number: int, kind: Kind = ANY, *, racks: Mapping[str | None, float] | None = None
    ) -> list[Server]:
        """Move free servers into a pool.

        :param racks: number of hosts in each rack that should be apart; default: those of the pool.
        :returns: fewer than `number` if no more fit.
        """
        fitting = [self.servers[host] for host, why in self.free_servers(name, kind).items() if not why]
        racks = Counter(host.rack for host in self.in_service(name)) if racks is None else racks
        warned = {host for host, health in self.hardware.items() if health == Health.WARNING}
        chosen = choose_joining(fitting, number, racks=racks, generation=self.pool(name).generation, last=warned)
        for server in chosen:
            next(hosts for hosts in self.pools.values() if server.host.name in hosts).remove(server.host.name)
            self.pools[name].append(server.host.name)
        return chosen

    def describe(self, joining: Sequence[Server], pool: str) -> list[str]:
        """Return lines, as in a preview, about servers that join a pool."""
        warned = [one.host.name for one in joining if self.hardware.get(one.host.name) == Health.WARNING]
        return describe_joining(joining, pool, self.pool(pool).generation) + [
            f"{name}: has a hardware warning, but no healthy server is free. `metalswarm doctor {name}` names the part"
            for name in warned
        ]

    def shrink(self, name: str, number: int) -> list[HostSpec]:
        """Move hosts of a pool into one with free hosts. Managers, and what else its cluster names, stay.

        :returns: fewer than `number` if the others must stay.
        """
        needed = {host for cluster in self.fleet.clusters.values() for host in _named(cluster)}
        chosen = choose_leaving(self.in_service(name), number, needed=needed, data=self.data)
        for host in chosen:
            self.release(host)
        return chosen

    def release(self, host: HostSpec) -> str:
        """Move a host into a pool with free hosts, and return that pool."""
        to = next(name for name in (*self._free, *_SPARE) if name in self._free or name not in self.intent.pools)
        self.pools[host.pool].remove(host.name)
        self.pools.setdefault(to, []).append(host.name)
        return to

    def replace_manager(self, cluster: ClusterSpec, old: str, new: str) -> None:
        """Name another host wherever the settings of a cluster name a manager."""
        model = self.intent.clusters[cluster.name]
        assert model is not None
        lists = {
            ("managers",): model.managers,
            ("consul", "servers"): model.consul.servers,
            ("manager", "nodes"): model.manager.nodes,
        }
        for keys, names in lists.items():
            path = ("clusters", cluster.name, *keys)
            now = self.more.get(path, names)
            if now and old in now:
                self.more[path] = [new if name == old else name for name in now if name != new]

    def named_hosts(self, cluster: ClusterSpec) -> set[str]:
        """Return the hosts in those lists of a cluster that :meth:`replace_manager` has edited."""
        paths = (path for path in self.more if path[:2] == ("clusters", cluster.name) and path[2] != "backup")
        return {name for path in paths for name in self.more[path]}

    def manager_racks(self, cluster: ClusterSpec, dead: HostSpec) -> dict[str | None, float]:
        """Return the number of managers in each rack, for the choice of a new one.

        The rack of the dead manager is better than one with another manager, and worse than any other.
        """
        managers = self.more.get(("clusters", cluster.name, "managers"), cluster.managers)
        racks = Counter(self.fleet.hosts[name].rack for name in managers if name != dead.name)
        return {**racks, dead.rack: racks[dead.rack] + 0.5}


def _named(cluster: ClusterSpec) -> set[str]:
    """Return the hosts that the settings of a cluster name besides its pools."""
    portainer = cluster.manager.portainer
    named = {*cluster.managers, *cluster.consul_servers, *cluster.container_managers}
    if (backups := cluster.backup.volumes) and not backups.chosen:
        named.update(backups.keepers)
    return named | ({portainer.host} if portainer else set())
