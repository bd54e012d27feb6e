"""Proposals for hosts that a program defines, as edits that the user makes. No I/O."""

import json
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass
from typing import Any

from metalswarm.commands.proposals.draft import Draft
from metalswarm.commands.proposals.servers import Server
from metalswarm.settings.problems import Problems
from metalswarm.settings.reading.parse import read_intent
from metalswarm.settings.spec import Fleet, HostSpec, Purpose


def program_draft(fleet: Fleet, servers: Mapping[str, Server], data: Mapping[str, int]) -> Draft:
    """Return a draft for the settings of the last update. The arguments are those of :class:`Draft`."""
    pools: dict[str, Any] = {}
    for host in fleet.hosts.values():
        pool = pools.setdefault(host.pool, {"purpose": host.purpose.value, "generation": host.generation, "hosts": []})
        pool["generation"] = min(pool["generation"], host.generation)
        pool["hosts"].append(host.name)
    clusters = {
        one.name: {
            "managers": list(one.managers),
            "consul": {"servers": list(one.consul_servers)},
            "manager": {"nodes": list(one.container_managers)} if one.container_managers else {},
        }
        for one in fleet.clusters.values()
    }
    intent = read_intent({"pools": pools, "clusters": clusters}, Problems())
    return Draft(fleet, intent, servers, data=data, floors={host.pool: host.ready for host in fleet.hosts.values()})


@dataclass(frozen=True)
class Program:
    """A program with hosts.

    :ivar swarms: names of the clusters that are a `Swarm`. The others consist of the four components.
    """

    draft: Draft
    swarms: Collection[str]

    def advice(self) -> str:
        """Return the edits as the last lines of a command."""
        head = "next: make these edits in the program. Then run `pulumi preview` and `pulumi up`"
        return "\n  ".join([head, *self._edits()])

    def _edits(self) -> Iterator[str]:
        """Yield the edits that make the changes of the draft."""
        hosts = self.draft.fleet.hosts
        for pool, names in self.draft.pools.items():
            for name in names:
                if hosts[name].pool != pool:
                    yield from self._move(hosts[name], pool)
        for (section, name, *keys), value in self.draft.more.items():
            if section == "limits":
                yield f"stack file: set `limits.{name}: {json.dumps(value)}` under `metalswarm:fleet`"
                continue
            if section == "clusters":
                yield self._roles(name, keys, value)
                continue
            cluster, shown = self._cluster(hosts[name]), json.dumps(value) if isinstance(value, str) else value
            if cluster in self.swarms:
                yield f'Swarm {cluster}: add `"{keys[0]}": {shown}` to {name} in `hosts`'
            else:
                yield f"DockerHost {name}: set `{keys[0]}={shown}`"

    def new_host(self, pool: str) -> str:
        """Return the edit that gives a pool a server that the program does not have."""
        peer = next(host for host in self.draft.fleet.hosts.values() if host.pool == pool)
        if self._cluster(peer) in self.swarms:
            return f"in the program, add each new server to {self._lists(peer)}"
        lists = f", and add it to {self._lists(peer)}" if peer.cluster else ""
        return f"in the program, create a DockerHost like {peer.name} for each new server{lists}"

    def _cluster(self, host: HostSpec) -> str:
        return self.draft.fleet.clusters[host.cluster].name if host.cluster else ""

    def _lists(self, host: HostSpec) -> str:
        """Name the arguments that list the workers of a host's pool."""
        if (cluster := self._cluster(host)) in self.swarms:
            return f"`hosts` of Swarm {cluster} (and the pool {host.pool}, if it has `pools`)"
        return f"`workers` of SwarmCluster {cluster} and `clients` of its ConsulCluster"

    def _move(self, host: HostSpec, pool: str) -> Iterator[str]:
        name = host.name
        peer = next((one for one in self.draft.fleet.hosts.values() if one.pool == pool), None)
        joins = peer if host.purpose is Purpose.FREE else None
        if host.cluster:
            yield f"remove {name} from {self._lists(host)}"
        if self._cluster(host) in self.swarms:
            return
        like = f", with the same pool settings as {peer.name}" if peer else ""
        if self._cluster(joins) in self.swarms if joins else not host.bmc:
            yield f"remove DockerHost {name}"
        elif joins:
            generation = self.draft.pool(pool).generation
            install = f", generation={generation}" if generation != host.generation else ""
            yield f'DockerHost {name}: remove `power`, and set `pool="{pool}"{install}`{like}'
        else:
            yield f'DockerHost {name}: set `pool="{pool}", power="off"`{like}'
        if joins and joins.cluster:
            yield f"add {name} to {self._lists(joins)}"

    def _roles(self, cluster: str, keys: list[str], hosts: list[str]) -> str:
        names = ", ".join(hosts)
        if cluster in self.swarms:
            return f"Swarm {cluster}: set `{'.'.join(keys)}` to {names}{', if it is given' if keys[1:] else ''}"
        return {
            "managers": f"SwarmCluster {cluster}: set `managers` to {names}; its other hosts are `workers`",
            "consul": f"ConsulCluster of {cluster}: set `servers` to {names}; its other hosts are `clients`",
            "backup": f"SwarmCluster {cluster}: set `backup.volumes.to` to {names}",
            "manager": f"StackEngine of {cluster}: set `managers` to {names}",
        }[keys[0]]
