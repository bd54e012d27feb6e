"""Reading of a stack's settings. All problems are reported in one error."""

import dataclasses
import re
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from pathlib import Path
from typing import Any

from metalswarm.errors import SettingsError
from metalswarm.paths import is_file
from metalswarm.settings.checking.boot import resolve_boot, resolve_install, resolve_systems, with_boot_files
from metalswarm.settings.checking.checks import check, purpose_of
from metalswarm.settings.checking.exposure import has_public_address
from metalswarm.settings.checking.link_warnings import network_warnings
from metalswarm.settings.checking.links import resolve_network
from metalswarm.settings.models.backup_model import resolve_backup
from metalswarm.settings.models.features import feature_modules, feature_values, with_derived
from metalswarm.settings.models.hardware_model import resolve_ready
from metalswarm.settings.models.hooks import resolve_hooks
from metalswarm.settings.models.stack_model import ClusterModel, HostIntent, ManagerModel, PoolModel
from metalswarm.settings.models.tuning import PROFILES
from metalswarm.settings.problems import PROGRAM, Problems
from metalswarm.settings.reading.inventory import Inventory, read_inventory
from metalswarm.settings.reading.parse import Intent, check_text, read_intent, with_includes
from metalswarm.settings.reading.unapplied import without_unapplied
from metalswarm.settings.reading.yaml_files import StackLoader, read_yaml
from metalswarm.settings.secrets.seeds import with_seed
from metalswarm.settings.sections.artifact import Artifact
from metalswarm.settings.sections.consul_release import BUILT_IN
from metalswarm.settings.sections.private_network import PrivateNetwork
from metalswarm.settings.sections.renamed import Renamed
from metalswarm.settings.spec import (
    ClusterSpec,
    ConsulSpec,
    ContainerManagerSpec,
    Fleet,
    HostFacts,
    HostSpec,
    ManagerDriver,
    PortainerSpec,
    PowerState,
    Purpose,
)

# Source: Portainer's releases: the latest one with long-term support, in December 2026.
PORTAINER_VERSION = "2.45.3"


# Fields of the same name are copied, so that a new setting of a pool needs no line here.
_OF_POOL = [field.name for field in dataclasses.fields(HostSpec) if field.name in PoolModel.model_fields]
_OF_FACTS = [field.name for field in dataclasses.fields(HostFacts)]


Unencrypted = Callable[[], Collection[str]]
"""Returns the ids of the clusters that run without a private network, which they cannot get later."""


def resolve(intent: Intent, inventory: Inventory, owner: str, unencrypted: Unencrypted = tuple) -> Fleet:
    """Build the fleet from settings without problems."""
    members: dict[str | None, set[str]] = {name: set() for name in (None, *intent.clusters)}
    for pool in intent.pools.values():
        members[_checked(pool).cluster].update(_checked(pool).hosts)
    clusters = {
        name: _cluster(
            name, _checked(model), members[name], intent.seed_number, _is_exposed(name, intent, inventory), unencrypted
        )
        for name, model in intent.clusters.items()
    }
    hosts = {
        host.name: host
        for name, pool in intent.pools.items()
        for host in _hosts(name, _checked(pool), clusters, intent, inventory)
    }
    for name, cluster in clusters.items():
        backup = resolve_backup(_checked(intent.clusters[name]).backup, cluster, hosts)
        clusters[name] = dataclasses.replace(cluster, backup=backup)
    fleet = Fleet(
        owner=intent.renamed.owner(owner.rpartition("/")[0]) if intent.renamed else owner,
        hosts=hosts,
        clusters={cluster.id: cluster for cluster in clusters.values()},
        limits=_checked(intent.limits),
        deadlines=_checked(intent.deadlines),
        ready=resolve_ready(_checked(intent.ready)),
        docker=_checked(intent.docker),
        consul=intent.consul or (BUILT_IN if clusters else None),
        unmanaged={
            name: dataclasses.replace(facts, **_stack_settings(facts, intent.host(name)))
            for name, facts in inventory.facts.items()
            if name not in hosts
        },
        boot=tuple(resolve_boot(_checked(boot), inventory) for boot in intent.boot.values()),
        systems=resolve_systems(intent.systems) if intent.boot else {},
        registries=intent.registries,
        folder=intent.folder,
        seed_number=intent.seed_number,
        renamed=intent.renamed,
        blank_by_default=tuple(inventory.blank_by_default),
    )
    return with_derived(fleet)


def _is_exposed(name: str, intent: Intent, inventory: Inventory) -> bool:
    """Return True if a cluster has a public address, and no setting decides about its private network."""
    model = _checked(intent.clusters[name])
    # With `swarm.interface`, the user has chosen the swarm's network.
    if "private_network" in model.model_fields_set or model.swarm.interface:
        return False
    pools = (pool for pool in intent.pools.values() if pool and pool.cluster == name)
    hosts = ((inventory.facts[host].access, pool.network) for pool in pools for host in pool.hosts)
    return any(
        has_public_address(access, resolve_network(network, access, intent.boot.values()) if network else None)
        for access, network in hosts
    )


def _cluster(
    name: str, model: ClusterModel, members: set[str], seed_number: int, is_exposed: bool, unencrypted: Unencrypted
) -> ClusterSpec:
    lacks_tunnels = is_exposed and (model.id or name) in unencrypted()
    tunnels = PrivateNetwork() if is_exposed and not lacks_tunnels else model.private_network
    managers = tuple(model.managers)
    nodes = model.manager.nodes if model.manager.nodes is not None else model.managers
    servers = tuple(model.consul.servers if model.consul.servers is not None else managers)
    return ClusterSpec(
        id=model.id or name,
        name=name,
        managers=managers,
        workers=tuple(sorted(members - set(managers))),
        consul_servers=servers,
        container_managers=tuple(nodes) if model.manager.driver.on_hosts else (),
        swarm=dataclasses.replace(model.swarm, mtu=model.swarm.mtu or tunnels.mtu) if tunnels else model.swarm,
        consul=ConsulSpec(model.consul.datacenter or model.id or name),
        manager=_container_manager(model.manager, nodes[0]),
        identity=with_seed(model.identity, seed_number),
        override=tuple(sorted(model.override)),
        stacks=model.stacks,
        safe_updates=model.safe_updates,
        https=model.https,
        private_network=tunnels,
        lacks_private_network=lacks_tunnels,
        workloads=model.workloads.model_dump(mode="json", exclude_unset=True),
    )


def _container_manager(model: ManagerModel, host: str) -> ContainerManagerSpec:
    if model.driver is not ManagerDriver.PORTAINER:
        binary = Artifact(model.version or "", model.url or "", model.sha256, model.sha256_url)
        return ContainerManagerSpec(model.driver, model.key, binary if model.driver.on_hosts else None)
    portainer = PortainerSpec(host, model.version or PORTAINER_VERSION, model.password, model.registry or "")
    return ContainerManagerSpec(model.driver, model.key if "key" in model.model_fields_set else "", portainer=portainer)


def _hosts(
    pool_name: str, pool: PoolModel, clusters: dict[str, ClusterSpec], intent: Intent, inventory: Inventory
) -> Iterator[HostSpec]:
    cluster = clusters[pool.cluster] if pool.cluster else None
    tuning = _checked({**PROFILES, **intent.tuning}[pool.tuning]) if pool.tuning else None
    purpose = _checked(purpose_of(pool))
    shared = {name: getattr(pool, name) for name in _OF_POOL} | {
        "purpose": purpose,
        "cluster": cluster.id if cluster else None,
        "pool": pool_name,
        "max_unavailable": pool.max_unavailable or _checked(intent.limits).max_unavailable,
        "pool_on_stuck": pool.on_stuck,
        "reboot": pool.reboot or "",
        "upgrade": pool.upgrade or "",
        "ready": resolve_ready(_checked(intent.ready), pool.ready),
        "settings": {
            name: value
            for each in (_checked(intent.settings), pool.settings)
            for name, value in each.model_dump(exclude_none=True).items()
        },
        "daemon": tuning.daemon if tuning else {},
        "features": intent.features | feature_values(intent.clusters.get(pool.cluster or "")) | feature_values(pool),
    }
    for name in pool.hosts:
        facts, own = inventory.facts[name], intent.host(name)
        values = {
            **shared,
            **{field: getattr(facts, field) for field in _OF_FACTS},
            **_stack_settings(facts, own),
            **pool.chassis_of(own),
            "access": cluster.access_of(facts) if cluster else facts.access,
            "generation": max(pool.generation, own.generation),
            "is_manager": cluster is not None and name in cluster.managers,
            "is_consul_server": cluster is not None and name in cluster.consul_servers,
            "is_container_manager": cluster is not None and name in cluster.container_managers,
            "labels": {**pool.labels, **own.labels} if purpose is Purpose.SWARM else {},
            "hooks": resolve_hooks(intent.hooks, pool.hooks, own.hooks, tuning=tuning, joins=cluster is not None)
            if pool.power is PowerState.ON
            else {},
            "install": resolve_install(pool, own),
            "network": pool.network and resolve_network(pool.network, facts.access, intent.boot.values()),
        }
        yield HostSpec(**values)


def _stack_settings(facts: HostFacts, own: HostIntent) -> dict[str, Any]:
    """Return the settings of a host that the stack can add to its inventory entry."""
    return {
        "hold": own.hold or facts.hold,
        "evict": own.evict or facts.evict,
        "fence": own.fence or facts.fence,
        "on_stuck": own.on_stuck,
    }


def _checked[T](value: T | None) -> T:
    """Return a value that the checks have guaranteed."""
    if value is None:
        raise AssertionError("settings with problems were resolved")
    return value


FLEET_KEY = "metalswarm:fleet"
# A number without quotes that begins with a zero or a sign, or has a point at its end, an exponent or an underscore.
_OTHER_NOTATION = re.compile(rb"[\s\[{,:-](\+\d|0[0-9xob_]|\d+(\.(\d*0)?[\s,\]}]|_\d|\.?\d*[eE]))")
_STACK_FILE = ("config", "encryptedkey", "encryptionsalt", "environment", "secretsprovider")
"""Keys that Pulumi knows in a stack file. It ignores others, and removes them when it writes the file."""
# Every update looks for these, and to parse the file would take as long as to check its settings.
_TOP_LEVEL_KEY = re.compile(r"^([A-Za-z][\w.:-]*):(?!\S)", re.MULTILINE)


def load_fleet(
    document: Mapping[str, Any] | None,
    *,
    root: Path,
    owner: str,
    warnings: list[str] | None = None,
    stack: str = "",
    unencrypted: Unencrypted = tuple,
) -> Fleet:
    """Read the settings with their included files and inventories, and check everything.

    :param document: the value of `metalswarm:fleet`; None or empty if the stack file has none.
    :param root: the project's folder; paths in the document are relative to it.
    :param owner: `project/stack`, with the present names.
    :param warnings: a list to which probable mistakes are added. With it, settings that only an update must not
        apply are refused too.
    :param stack: the stack's present name, if `owner` comes from the state and may have an earlier one.
    :param unencrypted: called only for a cluster with a public address and without `private_network`.
    :raises SettingsError: with every problem found.
    """
    stack = stack or owner.rpartition("/")[2]
    if not document and not isinstance(document, list):
        raise SettingsError(
            [f"Pulumi.{stack}.yaml: config.{FLEET_KEY}: is missing; allowed: the fleet document, a map"],
            next_step="write the first configuration, with the addresses of your servers and BMCs. For example: "
            f"metalswarm init --stack {stack} r1-01=10.77.1.11,bmc=10.9.1.11. Secrets in the file stay there",
        )
    problems = Problems()
    if warnings is not None:
        problems.harms = problems
    if not isinstance(document, Mapping):
        problems.add(FLEET_KEY, "has the wrong type", "the fleet document, a map")
        problems.raise_if_any()
    document = _as_written(document, root / f"Pulumi.{stack}.yaml")
    merged = with_includes(document, root, problems)
    if any(isinstance(file, Mapping) for file in _named_inventory(merged)):
        problems.place = PROGRAM
    check_text(merged, problems)
    if problems.lines:
        # Without an included file, most other checks would fail too. Only the inventory is still checked.
        read_inventory(_named_inventory(document), root, problems)
        problems.raise_if_any()
    intent = with_boot_files(read_intent(without_unapplied(merged, problems.harms), problems), root, problems)
    _check_new_name(intent.renamed, stack, problems)
    if intent.inventory == []:
        problems.add("inventory", "is missing", "a list of inventory files")
    inventory = read_inventory(intent.inventory or [], root, problems)
    if intent.inventory and inventory.complete and not inventory.files:
        problems.add("inventory", "contains no hosts", "files with hosts: {<name>: ...}", value=intent.inventory)
    # If an inventory is unreadable, each reference to its hosts would add a useless problem.
    if inventory.complete and inventory.files:
        check(intent, inventory, problems)
        _check_unused_firewalls(intent, problems.harms)
    problems.raise_if_any()
    fleet = _with_roles(resolve(intent, inventory, owner, unencrypted), problems)
    if warnings is not None:
        warnings += network_warnings(intent, fleet)
    return fleet


def _check_unused_firewalls(intent: Intent, problems: Problems) -> None:
    """Refuse a firewall that all its hosts replace by a more specific one, because its restrictions would be lost."""
    replaced: dict[tuple[str, ...], dict[str, None]] = {}
    used = set()
    for name, pool in intent.pools.items():
        if pool and pool.hosts:
            cluster = pool.cluster or ""
            levels = {
                ("pools", name, "firewall"): feature_values(pool),
                ("clusters", cluster, "firewall"): feature_values(intent.clusters.get(cluster)),
                ("firewall",): intent.features,
            }
            given = [path for path, values in levels.items() if "firewall" in values]
            used.update(given[:1])
            for path in given[1:]:
                replaced.setdefault(path, {})[f"`{'.'.join(given[0])}`"] = None
    for path in sorted(replaced.keys() - used):
        edit = f"move the rules of `{'.'.join(path)}` to {', '.join(replaced[path])}, and remove it from {{file}}"
        problems.add(path, "applies to no host, because firewalls are not merged", "one that a host gets", edit=edit)


def _check_new_name(renamed: Renamed | None, stack: str, problems: Problems) -> None:
    """Refuse the setting in another stack's configuration, where it would claim the hosts of the renamed stack."""
    if renamed and renamed.new != stack:
        again = f". If you have renamed {renamed.new} to {stack}, set `renamed.new: {stack}` in {{file}} instead"
        edit = "remove `renamed` from {file}" + ("" if renamed.old == stack else again)
        problems.add(("renamed", "new"), "is not the name of this stack", stack, value=renamed.new, edit=edit)


Decrypt = Callable[[Mapping[str, Any], Path, Path], Mapping[str, Any]]
"""Takes the content of a stack file, its path and the project's folder. Returns the content with plain settings."""


def load_stack_file(
    path: Path, *, root: Path, owner: str, decrypt: Decrypt | None = None, unencrypted: Unencrypted = tuple
) -> Fleet:
    """Read a `Pulumi.<stack>.yaml` as :func:`load_fleet` does, without the Pulumi engine.

    :raises SettingsError: with every problem found.
    """
    problems = Problems()
    data = read_yaml(path, path.name, problems, StackLoader) or {}
    problems.raise_if_any()
    plain = decrypt(data, path, root) if decrypt else data
    return load_stack(plain, path.name, root=root, owner=owner, unencrypted=unencrypted)


def load_stack(
    data: Mapping[str, Any],
    name: str,
    *,
    root: Path,
    owner: str,
    warnings: list[str] | None = None,
    unencrypted: Unencrypted = tuple,
) -> Fleet:
    """Read the content of a `Pulumi.<stack>.yaml` as :func:`load_fleet` does.

    :param name: of the file.
    :raises SettingsError: with every problem found.
    """
    _refuse_ignored(data, name)
    document = fleet_of(data.get("config"))
    return load_fleet(document, root=root, owner=owner, warnings=warnings, unencrypted=unencrypted)


def refuse_ignored_keys(path: Path) -> None:
    """Refuse the keys of a stack file that Pulumi does not pass to the program, such as a misplaced `firewall`.

    :raises SettingsError: with each of them.
    """
    text = path.read_text(encoding="utf-8-sig", errors="replace") if is_file(path) else ""
    _refuse_ignored(_TOP_LEVEL_KEY.findall(text), path.name)


def _refuse_ignored(keys: Iterable[str], file: str) -> None:
    problems = Problems()
    for key in keys:
        if key not in _STACK_FILE:
            edit = f"move `{key}` below `{FLEET_KEY}`"
            allowed = f"settings below config.{FLEET_KEY}"
            problems.add(str(key), "would be ignored by Pulumi", allowed, file=file, edit=edit)
    problems.raise_if_any()


def _as_written(document: Mapping[str, Any], path: Path) -> Mapping[str, Any]:
    """Return the same settings with the notation of numbers that Pulumi has converted.

    :param path: of the stack file. The document may be from another place.
    """
    # To read the file takes as long as to check its settings, and most have no such number.
    if not is_file(path) or not _OTHER_NOTATION.search(path.read_bytes()):
        return document
    problems = Problems()
    config = (read_yaml(path, path.name, problems, StackLoader) or {}).get("config")
    written = fleet_of(config) if not problems.lines else None
    return written if isinstance(written, Mapping) and written == document else document


def fleet_of(config: Any) -> Any:
    """Return the settings in a stack's configuration. Pulumi adds the project's name to a key without one."""
    given = config if isinstance(config, Mapping) else {}
    return given.get(FLEET_KEY, given.get("fleet"))


def _named_inventory(document: Mapping[str, Any]) -> list[str | Mapping[str, Any]]:
    files = document.get("inventory")
    return [file for file in files if isinstance(file, str | Mapping)] if isinstance(files, list) else []


def _with_roles(fleet: Fleet, problems: Problems) -> Fleet:
    """Give the features that have `roles.py` to their hosts."""
    for module in feature_modules("roles").values():
        fleet = module.assign_roles(fleet, problems)
    return fleet
