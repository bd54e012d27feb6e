"""Checks between the parts of the settings: hosts and pools, pools and clusters, ports and networks."""

import ipaddress
import re
from collections import Counter, defaultdict
from collections.abc import Iterable, Mapping, Sequence

from metalswarm.settings.checking.boot import boot_method_of, check_boot
from metalswarm.settings.checking.daemon import check_daemon
from metalswarm.settings.models.hooks import HookModel
from metalswarm.settings.models.stack_model import OVERRIDES, ClusterModel, PoolModel
from metalswarm.settings.models.tuning import HOOK as TUNING
from metalswarm.settings.models.tuning import PROFILES
from metalswarm.settings.models.workloads_model import WorkloadsModel
from metalswarm.settings.problems import REMOVE, Problems
from metalswarm.settings.reading.inventory import Inventory
from metalswarm.settings.reading.parse import Intent
from metalswarm.settings.sections.installation import BootMethod
from metalswarm.settings.spec import (
    Availability,
    EngineRule,
    HostFacts,
    LastingBoot,
    ManagerDriver,
    Moment,
    OnLeave,
    PowerRestore,
    PowerState,
    Purpose,
)
from metalswarm.settings.values.keys import Path, is_given, texts_in

_VOTERS = (1, 3, 5, 7)

# Ports on a swarm's managers that Metalswarm, Docker or Consul use.
_TAKEN = {
    2376: "the engine",
    2377: "swarm control",
    7946: "swarm gossip",
    8300: "Consul RPC",
    8301: "Consul gossip",
    8302: "Consul WAN gossip",
    8500: "Consul HTTP",
    8501: "Consul HTTPS",
    8502: "Consul gRPC",
    8503: "Consul gRPC",
    8600: "Consul DNS",
}
_TAKEN_BY_DRIVER = {
    ManagerDriver.STACKENGINE: {8000: "StackEngine", 8001: "StackEngine", 8002: "StackEngine", 8443: "StackEngine"},
    ManagerDriver.PORTAINER: {9443: "Portainer"},
}
_OTHER_WAY = "or a Compose file in `stacks`"


def check(intent: Intent, inventory: Inventory, problems: Problems) -> None:
    """Add the problems between parts that are valid by themselves."""
    for name in intent.hosts:
        if name not in inventory.files:
            problems.unknown(("hosts", name), name, inventory.files, "host in the inventory")
        _check_evict(name, intent, inventory, problems)
    check_daemon(intent, problems)
    _check_hooks(intent, problems)
    check_boot(intent, inventory, problems)
    pool_of: dict[str, str] = {}
    pools_of: defaultdict[str | None, dict[str, PoolModel]] = defaultdict(dict)
    for name, pool in intent.pools.items():
        if pool:
            _check_pool(name, pool, intent, problems)
            _check_kept(("pools", name, "engine"), pool, intent, problems)
            if pool.availability is not Availability.ACTIVE:
                _refuse_outside_swarm(("pools", name, "availability"), pool, problems, pool.availability.value)
            _check_pool_hosts(name, pool, pool_of, intent, inventory, problems)
            pools_of[pool.cluster][name] = pool
    ids: dict[str, str] = {}
    unsure = any(pool is None for pool in intent.pools.values())
    for name, cluster in intent.clusters.items():
        if cluster:
            _check_cluster(name, cluster, pools_of[name], inventory, problems, unsure=unsure)
            if ids.setdefault(cluster.id or name, name) != name:
                path: Path = ("clusters", name, *(["id"] if cluster.id else []))
                problems.add(path, f"has the id of cluster {ids[cluster.id or name]}", "one id for each cluster")


def purpose_of(pool: PoolModel) -> Purpose | None:
    """Return the pool's purpose; a pool with a cluster has the purpose swarm by default."""
    return pool.purpose or (Purpose.SWARM if pool.cluster else None)


def _check_evict(name: str, intent: Intent, inventory: Inventory, problems: Problems) -> None:
    own, facts = intent.host(name), inventory.facts.get(name)
    if own.hold and facts and facts.lost:
        problems.add(("hosts", name), "is both on hold and, in the inventory, lost", "one of the two")
    if own.evict and not (own.hold or (facts and facts.hold)):
        problems.add(("hosts", name, "evict"), "needs a hold", "hold: <reason> in the same entry", value=True)
    if own.fence and not (own.evict or (facts and facts.evict)):
        problems.add(
            ("hosts", name, "fence"), "needs an eviction", "evict: true in the same entry", value=own.fence.value
        )


def _check_hooks(intent: Intent, problems: Problems) -> None:
    pools = {host: pool for pool in intent.pools.values() if pool for host in pool.hosts}
    owners: list[tuple[Path, Mapping[str, HookModel | None], PoolModel | None]] = [((), intent.hooks, None)]
    owners += [(("pools", name), pool.hooks, pool) for name, pool in intent.pools.items() if pool]
    owners += [(("hosts", name), host.hooks, pools.get(name)) for name, host in intent.hosts.items() if host]
    for path, hooks, pool in owners:
        joins = pool is None or purpose_of(pool) in (Purpose.SWARM, None)
        removable = {**intent.hooks, **(pool.hooks if pool and path[0] == "hosts" else {})}
        if TUNING in hooks:
            problems.add((*path, "hooks", TUNING), "is the name of the hook for tuning profiles", "another name")
        for name, hook in hooks.items():
            if hook is None and name not in removable:
                problems.unknown((*path, "hooks"), name, removable, "hook to remove")
            if hook and hook.moment is Moment.JOIN and not joins:
                problems.add((*path, "hooks", name, "after"), "needs a cluster", "ready", value="join")
    known = {**PROFILES, **intent.tuning}
    for name, pool in intent.pools.items():
        if pool and pool.tuning and pool.tuning not in known:
            problems.unknown(("pools", name, "tuning"), pool.tuning, known, "tuning profile")


def _check_pool(name: str, pool: PoolModel, intent: Intent, problems: Problems) -> None:
    path: Path = ("pools", name)
    purpose = purpose_of(pool)
    if purpose is None:
        problems.add((*path, "purpose"), "is missing", "free, ready, docker or swarm")
    elif purpose is Purpose.SWARM and not pool.cluster:
        problems.add(
            (*path, "cluster"), "is missing, and a swarm pool needs it", ", ".join(intent.clusters) or "a cluster"
        )
    elif purpose is not Purpose.SWARM and pool.cluster:
        problems.add(
            (*path, "cluster"), f"cannot be combined with purpose {purpose}", "purpose swarm", value=pool.cluster
        )
    elif pool.cluster and pool.cluster not in intent.clusters:
        problems.unknown((*path, "cluster"), pool.cluster, intent.clusters, "cluster")
    for key, wanted in (("hooks", any(pool.hooks.values())), ("tuning", pool.tuning)):
        if wanted and pool.power is PowerState.OFF:
            problems.add((*path, key), "needs hosts that are on", "power: on")
    if pool.power is PowerState.OFF and purpose not in (Purpose.FREE, None):
        problems.add(
            (*path, "power"), f"cannot be combined with purpose {purpose}", "off for purpose free only", value="off"
        )
    if "on_stuck" in pool.model_fields_set:
        _refuse_outside_swarm((*path, "on_stuck"), pool, problems)
    if pool.reboot and pool.power is PowerState.OFF:
        problems.add((*path, "reboot"), "cannot be combined with power: off", "hosts that are on", value=pool.reboot)
    if pool.labels and purpose not in (Purpose.SWARM, None):
        problems.add(
            (*path, "labels"), f"are node labels and have no effect for purpose {purpose}", "purpose swarm", edit=REMOVE
        )


def _refuse_outside_swarm(path: Path, pool: PoolModel, problems: Problems, value: object = ...) -> None:
    if (purpose := purpose_of(pool)) not in (Purpose.SWARM, None):
        what = f"applies to swarm nodes and has no effect for purpose {purpose}"
        problems.add(path, what, "purpose swarm", value=value, edit=REMOVE)


def _check_kept(path: Path, pool: PoolModel, intent: Intent, problems: Problems) -> None:
    """Check `engine: keep`, which needs an existing engine. A reinstalled host has none."""
    if pool.engine is not EngineRule.KEEP:
        return
    if (purpose := purpose_of(pool)) and not purpose.has_docker:
        problems.add(path, f"has no effect for purpose {purpose}", "purpose docker or swarm", value="keep", edit=REMOVE)
    if pool.generation or any(intent.host(host).generation for host in pool.hosts):
        what = "does not work with a generation, because a reinstalled host has no engine to keep"
        problems.add(path, what, "generation 0 for every host of the pool, or engine: managed", value="keep")


def _check_pool_hosts(
    name: str, pool: PoolModel, pool_of: dict[str, str], intent: Intent, inventory: Inventory, problems: Problems
) -> None:
    given: set[str] = set()
    for at, host in enumerate(pool.hosts):
        path: Path = ("pools", name, "hosts", at)
        other_pool = pool_of.setdefault(host, name)
        if host not in inventory.files:
            problems.unknown(path, host, inventory.files, "host in the inventory")
        elif other_pool != name:
            problems.add(path, f"is already in pool {other_pool}", "one pool for each host", value=host)
        elif host in given:
            problems.add(path, "is given twice", "each host once", value=host, edit=REMOVE)
        else:
            _check_metal(path, host, pool, intent, inventory, problems)
        given.add(host)


def _check_metal(
    path: Path, host: str, pool: PoolModel, intent: Intent, inventory: Inventory, problems: Problems
) -> None:
    """Check the settings that need a BMC or an installation."""
    facts, own = inventory.facts.get(host), intent.host(host)
    generation, chassis = max(pool.generation, own.generation), pool.chassis_of(own)
    if facts and not facts.bmc:
        if all(intent.boot.values()) and boot_method_of(facts.access, intent) is not BootMethod.SSH:
            for what in (*([f"generation: {generation}"] if generation else []), *_leaving_by(pool, OnLeave.REINSTALL)):
                allowed = "a host with a BMC, or `boot: {host: here, method: ssh}`"
                problems.add(path, f"has no BMC, which {what} needs", allowed, value=host)
        asked = ["power: off"] if pool.power is PowerState.OFF else []
        asked += _leaving_by(pool, OnLeave.OFF)
        asked += [f"{key}: {value}" for key, value in chassis.items() if value not in (None, LastingBoot.DEFAULT)]
        for what in asked:
            problems.add(path, f"has no BMC, which {what} needs", "a host with a BMC", value=host)
    if pool.power is PowerState.OFF and chassis["power_restore"] is PowerRestore.ON:
        problems.add(
            path, "has power: off, but power_restore: on would start it", "power_restore: off or previous", value=host
        )
    if generation == 0:
        for setting in _leaving_by(pool, OnLeave.REINSTALL):
            what = f"has {setting}, but hosts with generation 0 are never installed"
            problems.add(path, what, "generation 1 or more", value=host)


def _leaving_by(pool: PoolModel, action: OnLeave) -> list[str]:
    """Return the settings of a pool that ask for this action."""
    return [f"{key}: {action}" for key in ("on_leave", "on_destroy") if getattr(pool, key) is action]


def _check_cluster(
    name: str,
    cluster: ClusterModel,
    pools: Mapping[str, PoolModel],
    inventory: Inventory,
    problems: Problems,
    *,
    unsure: bool,
) -> None:
    """Check a cluster with its pools.

    :param unsure: an invalid pool may belong to the cluster.
    """
    path: Path = ("clusters", name)
    members = {host for pool in pools.values() for host in pool.hosts}
    if not pools and not unsure:
        problems.add(path, "has no pool", f"at least one pool with cluster: {name}")
    voters: dict[Path, Sequence[str] | None] = {
        (*path, "managers"): cluster.managers,
        (*path, "consul", "servers"): cluster.consul.servers,
        (*path, "manager", "nodes"): cluster.manager.nodes,
    }
    for where, hosts in voters.items():
        if hosts is None:
            continue
        # The override `voters` applies to Swarm and Consul only.
        waived = "voters" in cluster.override and len(hosts) > 0 and where[-1] != "nodes"
        if where[-1] == "nodes" and cluster.manager.driver is ManagerDriver.PORTAINER:
            if len(hosts) != 1:
                problems.add(where, f"names {len(hosts)} hosts", "one host, which holds its data", value=list(hosts))
        elif len(hosts) not in _VOTERS and not waived:
            problems.add(where, _voters(len(hosts)), "an odd number: 1, 3, 5 or 7", value=list(hosts))
        for host, times in Counter(hosts).items():
            at = (*where, hosts.index(host))
            if times > 1:
                problems.add(at, "is given twice", "each host once", value=host, edit=REMOVE)
            if host not in inventory.files:
                problems.unknown(at, host, inventory.files, "host in the inventory")
            elif host not in members and pools and not unsure:
                problems.add(at, f"is in no swarm pool of {name}", f"a host of {', '.join(sorted(pools))}", value=host)
    if cluster.manager.driver is ManagerDriver.PORTAINER and "portainer" in cluster.stacks:
        what = "is the name of the container manager's stack"
        problems.add((*path, "stacks", "portainer"), what, "another name, or no driver: portainer")
    _check_overrides((*path, "override"), cluster.override, problems)
    _check_network(name, cluster, members, inventory, problems)
    _check_workloads((*path, "workloads"), cluster.workloads, problems)
    if cluster.workloads.services and "workloads" in cluster.stacks:
        problems.add((*path, "stacks", "workloads"), "is the name of the stack of `workloads`", "another name")


def _voters(number: int) -> str:
    if number == 0:
        return "is empty"
    if number % 2 == 0:
        failures = (number - 1) // 2
        return f"{number} tolerate {failures or 'no'} {'failures' if failures > 1 else 'failure'}, like {number - 1}"
    return f"{number} slow down every write"


def ports_in_use(driver: ManagerDriver, data_path_port: int, hosts: Iterable[HostFacts]) -> dict[int, str]:
    """Return the ports in use on the hosts of a cluster, with their users. That of the Docker API is not among them."""
    taken = {**_TAKEN, **_TAKEN_BY_DRIVER.get(driver, {}), data_path_port: "swarm data"}
    return {**taken, **{host.access.port: f"SSH of {host.name}" for host in hosts}}


def _check_network(
    name: str, cluster: ClusterModel, members: set[str], inventory: Inventory, problems: Problems
) -> None:
    """Check the swarm's addresses and ports."""
    path: Path = ("clusters", name, "swarm")
    swarm = cluster.swarm
    pool = ipaddress.IPv4Network(swarm.address_pool)
    if swarm.subnet_size < pool.prefixlen:
        problems.add(
            (*path, "subnet_size"),
            f"is larger than the whole pool {pool}",
            f"{pool.prefixlen} to 29",
            value=swarm.subnet_size,
        )
    hosts = [inventory.facts[host] for host in sorted(members) if host in inventory.facts]
    # The default pool is Docker's own. Only an explicit one is checked against the hosts, and no invalid one.
    given = "swarm" in cluster.model_fields_set and is_given(problems.document, (*path, "address_pool"))
    inside = [host for host in hosts if ipaddress.ip_address(host.access.address) in pool]
    if inside and given:
        problems.add(
            (*path, "address_pool"),
            f"contains the address of {inside[0].name} ({inside[0].access.address})",
            "a network without hosts",
            value=swarm.address_pool,
        )
    taken = ports_in_use(cluster.manager.driver, swarm.data_path_port, hosts)
    if swarm.port in taken:
        problems.add((*path, "port"), f"is the port of {taken[swarm.port]}", "a free port, like 2475", value=swarm.port)
    if swarm.data_path_port in _TAKEN:
        problems.add(
            (*path, "data_path_port"),
            f"is the port of {_TAKEN[swarm.data_path_port]}",
            "a free port, like 4789",
            value=swarm.data_path_port,
        )
    for host in hosts:
        if host.access.port in _TAKEN:
            problems.add(
                ("hosts", host.name, "ssh", "port"),
                f"is the port of {_TAKEN[host.access.port]}",
                "another port",
                value=host.access.port,
                file=inventory.files[host.name],
            )


def _check_overrides(path: Path, given: Sequence[str], problems: Problems) -> None:
    """Add a line for every unknown or repeated rule."""
    for at, name in enumerate(given):
        if name not in OVERRIDES:
            problems.unknown((*path, at), name, OVERRIDES, "rule")
        elif name in given[:at]:
            problems.add((*path, at), "is given twice", "each rule once", value=name, edit=REMOVE)


def _check_workloads(path: Path, workloads: WorkloadsModel, problems: Problems) -> None:
    """Refuse what only Compose files can express. All other values reach the containers as they are written.

    :param path: of the workloads in the document.
    """
    for place, text in texts_in(workloads.model_dump(exclude_unset=True).get("services", {})):
        at = (*path, "services", *place)
        # The value may be a password.
        if re.search(r"\$\$[\w{]", text):
            problems.add(at, "has $$, which is one $ only in Compose files", f"one $, {_OTHER_WAY}")
        elif "environment" in place[1:2] and re.search(r"\$\{\w", text):
            problems.add(at, "has a variable, which only Compose files replace", f"the value itself, {_OTHER_WAY}")
