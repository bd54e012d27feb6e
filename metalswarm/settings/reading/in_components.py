"""Fleet document of a program with the components DockerHost, ConsulCluster, SwarmCluster and StackEngine."""

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, fields
from enum import StrEnum
from typing import Any

from metalswarm.errors import SettingsError
from metalswarm.settings.models.inventory_model import HostModel
from metalswarm.settings.models.stack_model import HostIntent, PoolModel
from metalswarm.settings.sections.swarm import SwarmSpec


class Kind(StrEnum):
    SWARM = "Swarm"
    DOCKER_HOST = "DockerHost"
    CONSUL_CLUSTER = "ConsulCluster"
    SWARM_CLUSTER = "SwarmCluster"
    STACKENGINE = "StackEngine"


@dataclass(frozen=True)
class Declared:
    """A component of the program.

    :ivar arguments: plain values, with names in place of other components.
    :ivar protected: refuse the removal of its hosts.
    """

    kind: Kind
    name: str
    arguments: Mapping[str, Any]
    protected: bool = False

    def __str__(self) -> str:
        return f"{self.kind} {self.name}"


# The inventory has `hold` and `evict` too.
_OF_HOST = HostIntent.model_fields.keys() - HostModel.model_fields.keys()
_OF_POOL = PoolModel.model_fields.keys() - _OF_HOST - {"cluster", "hosts", "purpose"}
_OF_SWARM = {field.name for field in fields(SwarmSpec)}


def components_document(components: Sequence[Declared]) -> dict[str, Any]:
    """Return the components as one fleet document. The values of their settings are checked when it is loaded.

    :raises SettingsError: the components do not fit together.
    """
    counted = Counter(map(str, components))
    problems = [f"{one}: is defined twice; allowed: each name once" for one, times in counted.items() if times > 1]
    problems += [line for one in components for line in _unknown_arguments(one)]
    hosts, consuls, swarms, engines = (
        {one.name: one for one in components if one.kind is kind}
        for kind in (Kind.DOCKER_HOST, Kind.CONSUL_CLUSTER, Kind.SWARM_CLUSTER, Kind.STACKENGINE)
    )
    used = {swarm.arguments["consul"] for swarm in swarms.values()}
    problems += [
        f"{consul}: belongs to no swarm; allowed: a ConsulCluster that is the argument `consul` of a SwarmCluster"
        for name, consul in consuls.items()
        if name not in used
    ]
    clusters: dict[str, Any] = {}
    cluster_of: dict[str, str] = {}
    protected = {name for name, host in hosts.items() if host.protected}
    for name, swarm in swarms.items():
        consul = consuls[swarm.arguments["consul"]]
        on_top = [one for one in engines.values() if one.arguments["swarm"] == name]
        members = _members(swarm, consul, problems)
        for host in members:
            if cluster_of.setdefault(host, name) != name:
                problems.append(f"{swarm}: {host} is already in {cluster_of[host]}; allowed: one swarm for each host")
        if any(one.protected for one in (consul, swarm, *on_top)):
            protected.update(members)
        clusters[name] = _cluster(swarm, consul, on_top, problems)
    pools = _pools(hosts.values(), cluster_of, problems)
    if problems:
        raise SettingsError(problems, next_step="correct the arguments in the program")
    entries = {name: _without(host.arguments, {"pool", *_OF_HOST, *_OF_POOL}) for name, host in hosts.items()}
    entries = {name: {**entry, "protected": True} if name in protected else entry for name, entry in entries.items()}
    return {
        "inventory": [{"defaults": {"bmc": {"credentials": "default"}}, "hosts": entries}],
        "hosts": {name: own for name, host in hosts.items() if (own := _only(host.arguments, _OF_HOST))},
        "clusters": clusters,
        "pools": pools,
    }


def _unknown_arguments(one: Declared) -> list[str]:
    """Name the arguments that the document would lose, or report among the keys of only one of its sections."""
    if one.kind is Kind.DOCKER_HOST:
        known = sorted({"pool", *HostModel.model_fields, *_OF_HOST, *_OF_POOL})
        return [
            f"{one}: {key}: unknown argument; allowed: {', '.join(known)}" for key in one.arguments if key not in known
        ]
    reserved = {Kind.SWARM_CLUSTER: ("swarm",), Kind.STACKENGINE: ("driver", "nodes")}.get(one.kind, ())
    return [
        f"{one}: {key}: unknown argument; allowed: the arguments in its documentation"
        for key in reserved
        if key in one.arguments
    ]


def _members(swarm: Declared, consul: Declared, problems: list[str]) -> list[str]:
    """Return the hosts of a swarm, which must be those of its Consul cluster."""
    nodes = [*swarm.arguments["managers"], *swarm.arguments["workers"]]
    agents = [*consul.arguments["servers"], *consul.arguments["clients"]]
    for one, own, other, others in ((swarm, nodes, consul, agents), (consul, agents, swarm, nodes)):
        known = set(others)
        for host, times in Counter(own).items():
            if times > 1:
                problems.append(f"{one}: {host} is given twice; allowed: one role for each host")
            if host not in known:
                problems.append(f"{one}: {host} is not in {other}; allowed: the same hosts in both")
    return nodes


def _cluster(swarm: Declared, consul: Declared, engines: Sequence[Declared], problems: list[str]) -> dict[str, Any]:
    """Return an entry of `clusters`."""
    cluster = _without(swarm.arguments, {"workers", *_OF_SWARM})
    cluster["consul"] = _without(consul.arguments, {"clients"})
    cluster["swarm"] = _only(swarm.arguments, _OF_SWARM)
    for engine in engines:
        if "manager" in cluster:
            problems.append(f"{engine}: {swarm} already has a container manager; allowed: one for each swarm")
        own = _without(engine.arguments, {"managers", "swarm"})
        cluster["manager"] = {**own, "driver": "stackengine", "nodes": engine.arguments["managers"]}
    return cluster


def _pools(hosts: Iterable[Declared], cluster_of: Mapping[str, str], problems: list[str]) -> dict[str, Any]:
    """Group the hosts. With a pool for each, `max_unavailable` would let all of them restart at the same time."""
    pools: dict[str, Any] = {}
    for host in hosts:
        settings = _only(host.arguments, _OF_POOL)
        if cluster := cluster_of.get(host.name):
            settings["cluster"] = usual = cluster
        else:
            settings["purpose"], usual = ("free", "spare") if settings.get("power") == "off" else ("docker", "docker")
        name = str(host.arguments.get("pool") or usual)
        pool = pools.setdefault(name, {**settings, "hosts": []})
        keys = sorted(key for key in {*pool, *settings} - {"hosts"} if pool.get(key) != settings.get(key))
        if keys:
            key, first = keys[0], pool["hosts"][0]
            problems.append(
                f"{host}: {key} = {settings.get(key, 'none')}, but {first} in the same pool {name} has "
                f"{pool.get(key, 'none')}; allowed: the same value, or another `pool`"
            )
        pool["hosts"].append(host.name)
    return pools


def _only(arguments: Mapping[str, Any], keys: set[str]) -> dict[str, Any]:
    return {key: value for key, value in arguments.items() if key in keys}


def _without(arguments: Mapping[str, Any], keys: set[str]) -> dict[str, Any]:
    return {key: value for key, value in arguments.items() if key not in keys}
