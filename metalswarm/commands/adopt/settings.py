"""Settings for a running swarm, made from its observed state."""

import shlex
from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from metalswarm.commands.adopt.observe import ClusterState, ConsulState, HostState
from metalswarm.commands.adopt.refusals import refuse_foreign, refuse_names, refuse_other_cluster
from metalswarm.compose.syntax.names import HTTPS, PORTAINER, WORKLOADS
from metalswarm.docker.limits import with_limits
from metalswarm.model.labels import KEYS_LABEL
from metalswarm.settings.access import with_port
from metalswarm.settings.checking.exposure import is_public
from metalswarm.settings.checking.networks import overlays, parse_address
from metalswarm.settings.codec import encode
from metalswarm.settings.reading.unapplied import UNKNOWN
from metalswarm.settings.secrets.seeds import split_number
from metalswarm.settings.sections.consul_release import BUILT_IN
from metalswarm.settings.sections.docker import DockerSpec
from metalswarm.settings.sections.swarm import SwarmSpec
from metalswarm.settings.spec import HostFacts
from metalswarm.settings.values.identifiers import serial_key, uuid_key

# Keys of daemon.json that may contain a login. They are not copied into the settings.
_PRIVATE = ("log-opts", "proxies", "http-proxy", "https-proxy", "cluster-store-opts", "runtimes")
_KEYS_OF_STACKS = {HTTPS: "https", PORTAINER: "manager", WORKLOADS: "workloads"}


def docker_part(state: ClusterState, notes: list[str]) -> dict[str, Any]:
    """Return package, version and daemon.json if they are the same on all hosts."""
    looked = [host for host in state.hosts if not host.unreached]
    packages = {host.engine.package for host in looked if host.engine.package}
    versions = {host.engine.version for host in looked if host.engine.package}
    part: dict[str, Any] = {}
    if len(packages) == 1:
        part["package"] = packages.pop()
    elif looked:
        found = ", ".join(sorted(packages)) or "no known package"
        notes.append(f"docker.package: the hosts have {found}; set it before you remove `engine: keep`")
    if len(versions) == 1:
        part["version"] = versions.pop().partition(":")[2] or next(iter({h.engine.version for h in looked}))
    elif versions:
        notes.append(f"docker.version: the hosts have {', '.join(sorted(versions))}; no version is changed")
    if daemon := _daemon(looked, notes):
        part["daemon"] = daemon
    kept = {host.kept_images for host in looked if host.engine.ours}
    if kept and kept != {DockerSpec().keep_images}:
        part["keep_images"] = "all" if None in kept else max(filter(None, kept))
    return part


def _daemon(hosts: Sequence[HostState], notes: list[str]) -> dict[str, Any] | str:
    """Return `docker.daemon`. An update rewrites the file of a managed engine, so a missing key must stop it."""
    daemons, is_managed = [dict(host.engine.daemon) for host in hosts], any(host.engine.ours for host in hosts)
    if any(one != daemons[0] for one in daemons):
        notes.append("docker.daemon: daemon.json differs between hosts; set it before you remove `engine: keep`")
        return UNKNOWN if is_managed else {}
    daemon = daemons[0] if daemons else {}
    public = {key: value for key, value in daemon.items() if not _is_private(key, value)}
    if hidden := sorted(
        key for key, value in daemon.items() if with_limits(public).get(key) != value and key not in public
    ):
        notes.append(
            f"docker.daemon: {', '.join(hidden)} may contain a login, so it is not copied into the configuration"
        )
    return public | dict.fromkeys(hidden if is_managed else (), UNKNOWN)


def _unknown_part(state: ClusterState) -> dict[str, Any]:
    """Return the keys of a cluster that its hosts and services show, but not their values.

    Without them, an update would remove Docker stacks, delete older backups and close ports.
    """
    keys = {key for host in state.hosts for key in host.keys} | {_KEYS_OF_STACKS.get(name) for name in state.stacks}
    if state.stacks:
        keys |= {"backup", "closed_ports"}  # their exceptions for volumes and containers
    stacks = dict.fromkeys(sorted(state.stacks - _KEYS_OF_STACKS.keys()), UNKNOWN)
    return dict.fromkeys(sorted(filter(None, keys)), UNKNOWN) | ({"stacks": stacks} if stacks else {})


def _without_backups(state: ClusterState, notes: list[str]) -> dict[str, Any]:
    """Return the setting of a cluster that has turned its backups off. Earlier releases had none by default."""
    looked = [host for host in state.hosts if not host.unreached]
    if not looked or any("backup" in host.keys or not host.has_defaults for host in looked):
        return {}
    notes.append("backup.volumes: the hosts take no backups; remove `none` to get them every hour")
    return {"backup": {"volumes": "none"}}


def swarm_part(state: ClusterState, notes: list[str]) -> dict[str, Any]:
    """Return the fixed settings of the swarm and the API port, without defaults."""
    swarm, usual = state.swarm, SwarmSpec()
    part: dict[str, Any] = {}
    if swarm.pools and swarm.pools[0] != usual.address_pool:
        part["address_pool"] = swarm.pools[0]
    if len(swarm.pools) > 1:
        notes.append(f"swarm.address_pool: the swarm has several pools: {', '.join(swarm.pools)}")
    if swarm.subnet_size != usual.subnet_size:
        part["subnet_size"] = swarm.subnet_size
    if swarm.data_path_port != usual.data_path_port:
        part["data_path_port"] = swarm.data_path_port
    port = next((host.engine.port for host in state.hosts if host.engine.port), usual.port)
    if port != usual.port:
        part["port"] = port
    return part


def consul_part(
    state: ClusterState, cluster: str, url: str, fill_in: list[str]
) -> tuple[dict[str, Any], dict[str, Any]]:
    """Return the settings of the Consul binary and of the cluster's Consul."""
    installed = [(host.node.name, host.consul) for host in state.hosts if host.consul is not None]
    if installed:
        return _own_consul(installed, url, fill_in)
    if foreign := [host.node.name for host in state.hosts if host.foreign_consul]:
        fill_in.append(f"Consul on {', '.join(foreign)}: stop and remove that agent before `pulumi up`")
    return {}, {"datacenter": cluster}


def _own_consul(
    seen: list[tuple[str, ConsulState]], url: str, fill_in: list[str]
) -> tuple[dict[str, Any], dict[str, Any]]:
    first = seen[0][1]
    settings = {"datacenter": first.datacenter, "servers": [name for name, consul in seen if consul.server]}
    if not url and first.sha256 in (BUILT_IN.sha256, BUILT_IN.sha256_arm64):
        return {}, settings
    # The digest proves that the vendor's archive is the right one.
    if not url and first.archive:
        url = BUILT_IN.url.replace(BUILT_IN.version, first.version)
    if not url:
        fill_in.append("consul.url: add the URL of the program whose SHA-256 is in the stack file")
    return {"version": first.version, **({"url": url} if url else {}), "sha256": first.sha256}, settings


def manager_part(state: ClusterState, url: str, fill_in: list[str], secrets: list[str]) -> dict[str, Any]:
    """Return the settings of an existing container manager."""
    seen = [(host.node.name, host.manager) for host in state.hosts if host.manager is not None]
    if not seen:
        return {}
    secrets.append("manager-default")
    if not url:
        fill_in.append("manager.url of the cluster: add the URL of the program whose SHA-256 is in the stack file")
    return {
        "driver": "stackengine",
        "nodes": [name for name, manager in seen if manager.admin],
        **({"url": url} if url else {}),
        "sha256": seen[0][1].sha256,
    }


def pools_part(
    state: ClusterState, cluster: str, known: Mapping[str, HostFacts]
) -> tuple[dict[str, Any], dict[str, dict[str, Any]]]:
    """Group equal hosts into pools, and return the settings of single hosts beside them."""
    pools: dict[str, Any] = {}
    own: dict[str, dict[str, Any]] = {}
    is_ours = {host.node.name: host.engine.ours for host in state.hosts if not host.unreached}
    for host in state.hosts:
        name, availability = host.node.name, host.node.availability or "active"
        generation = _generation(host, known.get(name))
        # A host that could not be observed gets the value of the others.
        keep = not is_ours.get(name, any(is_ours.values()))
        parts = ["managers" if host.node.manager else "workers", *([availability] if availability != "active" else [])]
        if not keep and not all(is_ours.values()):
            parts.append("managed")
        pool = pools.setdefault(
            "-".join(parts),
            {
                "cluster": cluster,
                "hosts": [],
                **({"engine": "keep"} if keep else {}),
                **({"availability": availability} if availability != "active" else {}),
            },
        )
        pool["hosts"].append(name)
        labels = _labels(host)
        mine = {**({"generation": generation} if generation else {}), **({"labels": labels} if labels else {})}
        if mine:
            own[name] = mine
    return pools, own


def _generation(host: HostState, known: HostFacts | None) -> int:
    """Return the generation in the ownership marker; 0 without a BMC, because the host cannot be reinstalled."""
    if host.marker is None or known is None or known.bmc is None:
        return 0
    return host.marker.generation


def _labels(host: HostState) -> dict[str, str]:
    """Return the labels that came from Metalswarm's settings. Other labels stay on the node."""
    keys = [key for key in host.node.labels.get(KEYS_LABEL, "").split(",") if key]
    return {key: host.node.labels[key] for key in keys if key in host.node.labels}


def _is_private(key: str, value: Any) -> bool:
    return key in _PRIVATE or "@" in str(value)


def inventory_of(state: ClusterState, spec: AdoptOptions, fill_in: list[str], notes: list[str]) -> dict[str, Any]:
    """Return the inventory, and add missing values to `fill_in` and `notes`."""
    ssh: dict[str, Any] = {"user": spec.user, "key": spec.key}
    if spec.port != 22:
        ssh["port"] = spec.port
    if spec.jump:
        ssh["jump"] = spec.jump
    inventory: dict[str, Any] = {"defaults": {"ssh": ssh}}
    if spec.jump:
        inventory["jumps"] = {spec.jump: dict(spec.jump_entry)}
    # Virtual machines and some boards have serial numbers that are not unique.
    serials = Counter(serial_key(host.serial) for host in state.hosts)
    uuids = Counter(uuid_key(host.uuid) for host in state.hosts)
    hosts: dict[str, Any] = {}
    for host in state.hosts:
        entry = _entry(host, spec.known.get(host.node.name))
        if (key := serial_key(host.serial)) and serials[key] == 1:
            entry["serial"] = host.serial
        if (key := uuid_key(host.uuid)) and uuids[key] == 1:
            entry["uuid"] = host.uuid
        if host.macs:
            entry["macs"] = list(host.macs)
        if host.host_key:
            entry["host_key"] = host.host_key
        if host.unreached:
            entry["hold"] = "unreachable during metalswarm adopt"
            notes.append(f"{host.node.name}: {host.node.state} in the swarm, and unreachable: {host.unreached}")
            fill_in.append(f"hosts.{host.node.name}: correct its SSH access and BMC, then remove hold")
            if not entry["address"]:
                fill_in.append(f"hosts.{host.node.name}.address: add it; the managers do not know it")
        hosts[host.node.name] = entry
    blind = [name for name, entry in hosts.items() if entry["bmc"] == "none"]
    if blind:
        fill_in.append(f"bmc of {', '.join(blind)}: replace `none`, so that Metalswarm can switch power and reinstall")
    inventory["hosts"] = hosts
    return inventory


def _entry(host: HostState, known: HostFacts | None) -> dict[str, Any]:
    entry: dict[str, Any] = {"address": host.address or host.node.address, "bmc": _bmc(known)}
    if known is not None and known.rack:
        entry["rack"] = known.rack
    return entry


def _bmc(known: HostFacts | None) -> str | Mapping[str, Any]:
    if known is None or known.bmc is None:
        return "none"
    # The host's entry already has name, serial number and UUID.
    named = ("host", "serial", "uuid")
    return {key: value for key, value in encode(known.bmc).items() if key not in named}


@dataclass(frozen=True)
class AdoptOptions:
    """Names for the new settings, and facts that the hosts cannot provide.

    :ivar owner: `project/stack` that takes over.
    :ivar cluster: its name; empty uses the one in the hosts' certificates, else `main`.
    :ivar user, port, key, jump: the SSH login; key and jump host by name.
    :ivar jump_entry: the jump host's inventory entry.
    :ivar known: facts from existing inventories, such as BMCs and racks.
    :ivar consul_url, manager_url: download URLs for a cluster that Metalswarm created.
    """

    owner: str
    cluster: str = ""
    user: str = "root"
    port: int = 22
    key: str = "default"
    jump: str = ""
    jump_entry: Mapping[str, Any] = field(default_factory=dict)
    known: Mapping[str, HostFacts] = field(default_factory=dict)
    consul_url: str = ""
    manager_url: str = ""


@dataclass(frozen=True)
class Adopted:
    """The new settings.

    :ivar inventory_file: path relative to the project's folder.
    :ivar inventory: content of that file.
    :ivar fleet: the value of `metalswarm:fleet`.
    :ivar ours: the cluster belonged to this stack before, so its seed is needed.
    :ivar secrets: names of further secrets to set.
    :ivar fill_in: one line for each value that the user must add.
    :ivar notes: one line for each remark.
    """

    inventory_file: str
    inventory: Mapping[str, Any]
    fleet: Mapping[str, Any]
    ours: bool
    secrets: tuple[str, ...] = ()
    fill_in: tuple[str, ...] = ()
    notes: tuple[str, ...] = ()


def adopted(state: ClusterState, spec: AdoptOptions) -> Adopted:
    """Return settings whose first update changes nothing on the running swarm.

    :raises PlanRefused: a host belongs to another stack, or its name is not valid in the settings.
    """
    refuse_foreign(state.hosts, spec.owner)
    refuse_names(state.hosts, lambda *words: _typed(spec, *words))
    ours = any(host.marker is not None and host.marker.owner == spec.owner for host in state.hosts)
    cluster = spec.cluster or next((host.engine.cluster for host in state.hosts if host.engine.cluster), "main")
    refuse_other_cluster(state.hosts, cluster)
    fill_in: list[str] = []
    notes: list[str] = []
    known = [spec.known[host.node.name] for host in state.hosts if host.node.name in spec.known]
    secrets = sorted({f"bmc-{facts.bmc.credentials}" for facts in known if facts.bmc})
    inventory = inventory_of(state, spec, fill_in, notes)
    file = f"inventory/{cluster}.yaml"
    fleet: dict[str, Any] = {"inventory": [file]}
    # A destroy would stop every service of the swarm, so the user must allow it first.
    fleet["limits"] = {"destroy": "refuse"}
    if ours:
        notes.append(
            "hooks and host settings, such as networks and SSH keys, are not rebuilt. Hosts keep what they have"
        )
    fleet["docker"] = docker_part(state, notes)
    artifact, consul = consul_part(state, cluster, spec.consul_url, fill_in)
    if artifact:
        fleet["consul"] = artifact
    managers = [host.node.name for host in state.hosts if host.node.manager]
    entry: dict[str, Any] = {"managers": managers, "consul": consul}
    swarm = swarm_part(state, notes)
    if swarm:
        entry["swarm"] = swarm
    ingress = overlays(SwarmSpec(**swarm), {})["ingress"]
    if any(
        (address := parse_address(host.address or host.node.address)) and address in ingress for host in state.hosts
    ):
        entry["override"] = ["networks"]
    manager = manager_part(state, spec.manager_url, fill_in, secrets)
    if manager:
        entry["manager"] = manager
    ca, seed_number = split_number(max((host.engine.ca for host in state.hosts if host.engine.ours), default=1))
    if seed_number > 1:
        fleet["seed_number"] = seed_number
        fill_in.append(f"seed_number: store all {seed_number} seeds of the old stack")
    if ca > 1:
        entry["identity"] = {"ca": ca, "gossip": UNKNOWN, "acl": UNKNOWN}
    if len(managers) % 2 == 0:
        fill_in.append(
            f"clusters.{cluster}.managers: {len(managers)} managers are not allowed; promote or demote one by hand, "
            "then run `metalswarm adopt` again"
        )
    if _is_public_without_tunnels(state, inventory):
        entry["private_network"] = False  # a running swarm cannot get one
    fleet["clusters"] = {cluster: entry | _unknown_part(state) | _without_backups(state, notes)}
    if UNKNOWN in str(fleet):
        fill_in.append(f"replace each {UNKNOWN} in the stack file by its former value. No update runs before that")
    fleet["pools"], own = pools_part(state, cluster, spec.known)
    if own:
        fleet["hosts"] = own
    return Adopted(file, inventory, fleet, ours, tuple(secrets), tuple(fill_in), tuple(notes))


def _typed(spec: AdoptOptions, address: str, *commands: str) -> str:
    """Return the line that runs commands as root on a host that no stack has yet."""
    port = "" if spec.port == 22 else f"-p {spec.port} "
    jump = spec.jump_entry
    through = f"-J {jump['user']}@{with_port(jump['address'], jump['port'])} " if jump else ""
    root = "" if spec.user == "root" else "sudo "
    return f"`ssh {port}{through}{spec.user}@{address} {shlex.quote(' && '.join(root + each for each in commands))}`"


def _is_public_without_tunnels(state: ClusterState, inventory: Mapping[str, Any]) -> bool:
    has_tunnels = any("private_network" in host.keys for host in state.hosts)
    addresses = (host["address"] for host in inventory["hosts"].values())
    return not has_tunnels and any(map(is_public, filter(None, addresses)))
