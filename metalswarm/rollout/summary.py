"""Summary of a preview: everything that an update will do to a host, what cannot be undone first."""

from collections.abc import Collection, Iterator, Mapping
from dataclasses import replace
from typing import Any

from metalswarm.actions import Step, Verb, on_hosts
from metalswarm.cluster.eviction import describe_fencing, newly_fenced
from metalswarm.cluster.fleet_plan import FleetPlan, dissolved, is_dropped, last_resource
from metalswarm.cluster.preview import names_in_short, sentence, summarise
from metalswarm.cluster.quorum import Member
from metalswarm.compose.previews.changes import StacksUpdate
from metalswarm.docker.spec import PROXY_BOOLEANS, EngineSpec
from metalswarm.docker.store import CONTAINERD_ROOT, may_use_containerd
from metalswarm.features.plan import FEATURES
from metalswarm.grouping import grouped
from metalswarm.machine.plan import DeleteReason, DiskLoss
from metalswarm.rollout.change import Change, Installed, Operation
from metalswarm.rollout.disks import Erased, describe_disks, describe_kept_systems, erased_hosts, unfinished_hosts
from metalswarm.rollout.hook_commands import hook_commands, with_wanted_hooks
from metalswarm.rollout.leavers import (
    describe_deleted_cluster,
    describe_fenced,
    describe_leavers,
    describe_stopped_engines,
    find_leavers,
    managed_engines,
)
from metalswarm.rollout.restarts import describe_restarts, plan_restarts
from metalswarm.rollout.services import describe_each, describe_losses, with_registered
from metalswarm.rollout.unfinished import Built, describe_due, describe_repairs
from metalswarm.settings.sections.fencing import Fence
from metalswarm.settings.spec import EngineRule, Fleet, HostSpec
from metalswarm.stored.volume_records import Known
from metalswarm.volumes.previews.announce import describe_limits, describe_new_volumes
from metalswarm.volumes.previews.preview import VolumesUpdate

# Of updates that change no host by themselves.
_EFFECTS = {
    "labels": "labels; services may move",
    "servers": "list of Consul servers",
    "https": "access to the HTTPS certificates in Consul",
    "identity": "keys and certificates",
    "not_after": "new certificate",
    "cpus": "required CPUs",
    "no_forwarding": "IP forwarding is switched on again",
    "runtime_exposed": "containerd and runc are excluded from unattended-upgrades",
}

# Types of a last resource that stand on a Docker Engine, from the bottom up.
_WITH_ENGINE = ("DockerEngine", "SwarmNode", "ManagerNode")

IMPLIED = frozenset(
    {"admin", "assignment", "authority", "begun", "cluster", "consul", "datacenter", "engine", "generation"}
    | {"membership", "parent_id", "pending", "power", "registered", "rejoin", "role", "server", "servers"}
    | {"state"}
)
"""Inputs and outputs that change because a host joins, leaves, or changes its role or power, which other lines say."""

# The RHEL family does not have this package, and the systems that have it come without SELinux.
_DEBIAN_PACKAGE = "docker.io"


def summarise_fleet(
    old: FleetPlan,
    new: FleetPlan,
    changes: Collection[Change],
    installed: Mapping[str, Installed],
    stacks: Mapping[str, StacksUpdate] | None = None,
    contents: Mapping[str, str] | None = None,
    volumes: Mapping[str, Known] | None = None,
    built: Built | None = None,
    claimed: Mapping[str, str] | None = None,
) -> tuple[Step, ...]:
    """Describe an update in the order of its risks.

    :param changes: of all resources of hosts, as the engine has found them.
    :param installed: system of each host.
    :param stacks: Docker stacks of each cluster.
    :param contents: what the last update has seen in each cluster.
    :param volumes: the data on the hosts of each cluster.
    :param claimed: for new hosts that another stack has in a pool too, the name of its stack file.
    """
    summary = _Summary(
        old, new, changes, installed, stacks or {}, contents or {}, volumes or {}, built or Built(), claimed or {}
    )
    return tuple(summary.lines())


class _Summary:
    def __init__(
        self,
        old: FleetPlan,
        new: FleetPlan,
        changes: Collection[Change],
        installed: Mapping[str, Installed],
        stacks: Mapping[str, StacksUpdate],
        contents: Mapping[str, str],
        volumes: Mapping[str, Known],
        built: Built,
        claimed: Mapping[str, str],
    ) -> None:
        self._stacks = dict(with_registered(old, new, stacks))
        self._plans, self._installed = (old, new), installed
        self._old, self._new = old.fleet, new.fleet
        self._reinstalled = {change.host for change in changes if change.disks is not DiskLoss.NONE}
        self._changes = sorted(with_wanted_hooks(changes, new.fleet, self._reinstalled), key=lambda change: change.host)
        self._contents, self._known, self._built = contents, volumes, built
        self._claimed = claimed
        self._drained = {change.host for change in self._changes if change.disrupts or self._drains(change)}
        self._leaving = find_leavers(DeleteReason.REMOVED, old.fleet, new.fleet, built)
        self._repairs = [
            *describe_repairs(old.fleet, new.fleet, self._changes, built),
            *describe_each(new.fleet, self._stacks, StacksUpdate.repetitions),
        ]
        self._named: set[str] = set()

    def lines(self) -> Iterator[Step]:
        # An unfinished update may have done these already.
        doubted = {action for line in self._repairs for action in line.may}
        return (line.doubting(doubted) for line in self._lines())

    def _lines(self) -> Iterator[Step]:
        erased = erased_hosts(self._new, self._changes, self._installed, self._leaving.erased)
        new_systems = {host for hosts in erased for host in hosts}
        yield from self._disks(erased)
        yield from self._deleted_clusters()
        yield from self._fencing()
        yield from self._volumes(new_systems)
        yield from describe_losses(*self._plans, self._stacks, self._built)
        yield from (line for feature in FEATURES for line in feature.describe_outages(self._new, self._stacks))
        for name, cluster in self._new.clusters.items():
            yield from (line.about([name], f"{cluster.name}: {line}") for line in self._members(name))
        yield from self._ingress()
        yield from self._rejoins()
        yield from self._leavers()
        yield from describe_due(self._old, self._new, self._built, self._leaving.switched_off)
        yield from self._restarts()
        yield from self._repairs
        yield from self._guarded_replicas()
        yield from self._removed()
        yield from self._taken_engines()
        yield from self._first_engines(new_systems)
        yield from describe_adaptations(self._new, self._changes)
        yield from self._power()
        yield from self._unreachable_leavers()
        yield from describe_each(self._new, self._stacks, StacksUpdate.additions)
        for feature in FEATURES:
            yield from feature.describe_services(self._old, self._new, self._stacks)
        yield from self._boot_services()
        yield from self._rest()
        yield from map(Step, describe_kept_systems(self._old, self._new, self._changes, self._installed))

    def _disks(self, erased: Erased) -> Iterator[Step]:
        killed = {one.host for one in self._built.killed if one.kind == "BootDevice"} | self._leaving.begun
        for line in describe_disks(self._new, erased, self._changes, self._installed, killed, self._claimed):
            self._name(action.subject for action in line.may)
            yield line

    def _deleted_clusters(self) -> Iterator[Step]:
        for cluster in dissolved(self._old, self._new):
            yield describe_deleted_cluster(cluster.id, cluster.name, self._name(cluster.hosts))
            if known := self._contents.get(cluster.id):
                yield Step(known)

    def _fencing(self) -> Iterator[Step]:
        self._name(host.name for fence in Fence for host in newly_fenced(self._old, self._new, fence))
        yield from describe_fencing(self._old, self._new)

    def _boot_services(self) -> Iterator[Step]:
        was, will = ({f"{boot.place} ({boot.interface})": None for boot in of.boot} for of in (self._old, self._new))
        yield from (Step(f"the boot service is removed from {place}") for place in was if place not in will)

    def _volumes(self, erased: Collection[str]) -> Iterator[Step]:
        repaired = self._repaired_by(Verb.DRAIN)
        # A node that is replaced leaves its swarm first, also if its disks stay.
        gone = self._hosts_with("SwarmNode", Operation.REPLACE).union(erased)
        killed = bool(self._built.killed)
        unrecorded = self._hosts_with("BootDevice", Operation.CREATE).intersection(erased)
        yield from describe_limits(self._new)
        yield from describe_new_volumes(
            self._new, self._stacks, self._known, {*self._new.clusters} - {*self._old.clusters}
        )
        late = self._built.overdue(self._old, self._new)
        behind = self._nodes_behind()
        for name, cluster in self._new.clusters.items():
            if name in self._old.clusters:
                known = self._known.get(name, Known())
                overdue = sorted({*late.get(name, ()), *behind.intersection(self._old.clusters[name].hosts)})
                update = VolumesUpdate(
                    replace(self._old, limits=self._plans[0].written.limits),  # a used consent tells of a restore
                    self._new,
                    name,
                    self._stacks[name],
                    known,
                    gone,
                    self._drained,
                    repaired,
                    overdue,
                    killed,
                    unrecorded,
                )
                yield from (line.about([name], f"{cluster.name}: {line}") for line in update.lines())

    def _nodes_behind(self) -> set[str]:
        """Return the hosts whose swarm node may differ from the settings of the last update."""
        changing = self._hosts_with("SwarmNode", *Operation)
        unedited = {host for host in changing if self._old.hosts.get(host) == self._new.hosts.get(host)}
        return unedited | self._built.outdated_nodes(self._old) | self._repaired_by(Verb.LEAVE)

    def _members(self, name: str) -> tuple[Step, ...]:
        """Compare with the resources that exist, not with what the last update intended."""
        reinstalled = {change.host for change in self._changes if change.disks is DiskLoss.REINSTALL}
        unfinished = self._hosts_with("SwarmNode", Operation.CREATE)
        old, new = self._plans
        before = old.membership(name) if name in self._old.clusters else None
        after = new.membership(name)
        was = {
            host: replace(member, generation=0)
            for host, member in self._as_built(name, before.members if before else {}, after.members).items()
            if host not in unfinished
        }
        will = {
            host: replace(member, generation=int(host in reinstalled and host in was))
            for host, member in after.members.items()
        }
        self._name(host for host in {*was, *will} if _says(was.get(host), will.get(host)))
        present = replace(after, members=was, birth=before.birth) if before and was else None
        return summarise(present, replace(after, members=will))

    def _as_built(
        self, cluster: str, before: Mapping[str, Member], after: Mapping[str, Member]
    ) -> Mapping[str, Member]:
        """Correct the members of the last update by its resources, in case that it did not finish."""
        if self._built.stored is None or not before:
            return before
        nodes, agents = (
            {one.host: one.props for one in self._built.of(kind) if one.props["cluster"] == cluster}
            for kind in ("SwarmNode", "ConsulMember")
        )
        found = {host: member for host, member in before.items() if host in after or host in agents}
        for host in nodes.keys() & agents.keys() & {*before, *after}:
            roles = {"manager": nodes[host]["role"] == "manager", "consul_server": bool(agents[host].get("server"))}
            found[host] = replace(before.get(host) or after[host], **roles)
        return found

    def _ingress(self) -> Iterator[Step]:
        for name, cluster in self._new.clusters.items():
            if name in self._old.clusters and self._old.clusters[name].swarm.mtu != cluster.swarm.mtu:
                mtu = f"MTU {cluster.swarm.mtu}" if cluster.swarm.mtu else "the default MTU"
                yield Step(
                    f"{cluster.name}: the ingress network is created again with {mtu}; "
                    "this is refused while a service publishes a port through it"
                )

    def _rejoins(self) -> Iterator[Step]:
        """Name the members that follow a voter whose data is abandoned (`override: [last]`)."""
        if hosts := self._name(change.host for change in self._changes if "rejoin" in change.keys):
            text = f"{sentence(hosts, 'may leave and join again')}, if the only manager or Consul server is reinstalled"
            yield Step(text, may=on_hosts(hosts, Verb.LEAVE, Verb.JOIN, Verb.DRAIN, Verb.RESTART_CONSUL))

    def _leavers(self) -> Iterator[Step]:
        gone = self._gone()
        self._name(gone.difference(self._leaving.erased))
        return describe_leavers(self._leaving, gone)

    def _restarts(self) -> Iterator[Step]:
        restarts = plan_restarts(self._new, self._changes, self._drains)
        self._name(host for restart in restarts for host in restart.hosts)
        return describe_restarts(self._new, restarts)

    def _guarded_replicas(self) -> Iterator[Step]:
        """Name the minimums of the clusters in which a replica may stop with its host."""
        changed = self._hosts_with("SwarmNode", Operation.UPDATE, Operation.REPLACE) | self._repaired_by(Verb.DRAIN)
        for name, cluster in self._new.clusters.items():
            members = {*self._old.clusters[name].hosts} if name in self._old.clusters else set()
            if members & {*self._drained, *changed, *self._reinstalled} or members - {*cluster.hosts}:
                yield from (Step(f"{cluster.name}: {line}") for line in self._stacks[name].guarded_hosts())

    def _power(self) -> Iterator[Step]:
        certain = {change.host: change.power for change in self._changes if change.power}
        unknown = {change.host: change.first_power for change in self._changes if change.first_power}
        for state, verb in (("off", Verb.POWER_OFF), ("on", Verb.POWER_ON)):
            if hosts := self._name(host for host, wanted in certain.items() if wanted == state):
                yield Step(sentence(hosts, f"is switched {state}"), on_hosts(hosts, verb))
            if hosts := sorted(host for host, wanted in unknown.items() if wanted == state and host not in certain):
                yield Step(sentence(hosts, f"may be switched {state}"), may=on_hosts(hosts, verb))

    def _unreachable_leavers(self) -> Iterator[Step]:
        off = {*self._leaving.switched_off, *self._leaving.erased, *self._leaving.untouched, *self._reinstalled}
        off |= {change.host for change in self._changes if change.power == "off"}
        return describe_fenced(
            name for name, host in self._old.hosts.items() if name not in off and self._is_fenced(host)
        )

    def _is_fenced(self, was: HostSpec) -> bool:
        """Return True if a host leaves its swarm, for which it has to answer or be off."""
        will, facts = self._new.hosts.get(was.name), self._new.facts(was.name)
        has_bmc = facts is not None and facts.bmc is not None  # fencing uses the present inventory
        return bool(was.cluster and has_bmc and (will is None or (will.cluster != was.cluster and not will.hold)))

    def _removed(self) -> Iterator[Step]:
        """Name the software that ends on hosts that stay."""
        both = [
            (name, last_resource(self._old, self._old.hosts[name]), last_resource(self._new, host))
            for name, host in self._new.hosts.items()
            if name in self._old.hosts
        ]
        stopped = [name for name, was, will in both if was in _WITH_ENGINE and will not in _WITH_ENGINE]
        gone = self._gone() - self._leaving.untouched
        stopped += [name for name in gone if self._old.hosts[name].purpose.has_docker]
        kept = {name: host.engine is EngineRule.KEEP for name, host in self._old.hosts.items()}
        kept |= {engine.host: bool(engine.props.get("keep")) for engine in self._built.of("DockerEngine")}
        managed = self._name(name for name in stopped if not kept[name])
        again = (change.host for change in self._changes if change.disks is DiskLoss.REINSTALL)
        yield from describe_stopped_engines(managed, {*self._leaving.erased, *again})
        if hosts := self._name(name for name, was, will in both if (was, will) == _WITH_ENGINE[-2:][::-1]):
            yield Step(f"{names_in_short(hosts)}: the container manager is removed")

    def _taken_engines(self) -> Iterator[Step]:
        """Name the hosts that get an engine. One may run containers already, and gets new certificates."""
        made = self._hosts_with("DockerEngine", Operation.CREATE, Operation.REPLACE)
        made -= {*self._reinstalled, *(change.host for change in self._changes if change.power)}
        made -= unfinished_hosts(self._changes, self._installed)
        managed = made & managed_engines(self._new)
        had = {name for name, spec in self._old.hosts.items() if spec.purpose.has_docker}
        for hosts, what in ((managed - had, "is installed, or restarts"), (managed & had, "restarts,")):
            if hosts:
                text = f"{names_in_short(sorted(hosts))}: Docker Engine {what} if it runs already"
                yield Step(text, may=on_hosts(sorted(hosts), Verb.STOP_ENGINE, Verb.RESTART_ENGINE))

    def _first_engines(self, new_systems: set[str]) -> Iterator[Step]:
        """Name the hosts that get their first engine together with a new system."""
        had = {name for name, spec in self._old.hosts.items() if spec.purpose.has_docker}
        if hosts := sorted((new_systems & managed_engines(self._new)) - had):
            yield Step(f"{names_in_short(hosts)}: Docker Engine is installed")

    def _rest(self) -> Iterator[Step]:
        new = self._name(name for name in self._new.hosts if name not in self._old.hosts and name not in self._named)
        if new:
            yield Step(sentence(new, "is added to this stack"))
        again = self._name(
            change.host
            for change in self._changes
            if not change.hook and change.host not in self._named and change.operation is not Operation.UPDATE
        )
        if again:
            yield Step(sentence(again, "continues where the last update stopped"))
        yield from self._settings()
        for keys, hosts in self._updates(but=again).items():
            changed = ", ".join(_EFFECTS.get(key, key) for key in keys)
            yield Step(f"{sentence(self._name(hosts), 'is updated in place')} ({changed})")
        yield from self._hooks()
        repaired = {action.subject for line in self._repairs for action in line.may}
        untouched = len(self._new.hosts.keys() - self._named - repaired)
        if self._named and untouched:
            yield Step(f"{untouched} other {'host is' if untouched == 1 else 'hosts are'} not touched")

    def _settings(self) -> Iterator[Step]:
        found: dict[Step, list[str]] = {}
        for change in self._changes:
            # When a host's chain is replaced, the engine also asks about the resources that it will only delete.
            if (host := self._new.hosts.get(change.host)) and is_dropped(self._new, host, change.resource):
                continue
            for setting in change.settings:
                found.setdefault(setting, []).append(change.host)
        for setting, hosts in sorted(found.items()):
            yield setting.about(hosts, f"{setting}: {names_in_short(self._name(hosts))}")

    def _updates(self, *, but: Collection[str]) -> dict[tuple[str, ...], list[str]]:
        """Return the hosts by the changed inputs and drifted outputs that no other line names."""
        told = {(change.host, key) for change in self._changes for key in change.explained}
        left: dict[str, set[str]] = {}
        for change in self._changes:
            if not change.hook and change.host not in but:
                implied = IMPLIED if change.host in self._named else frozenset()
                left.setdefault(change.host, set()).update(
                    key for key in change.keys if (change.host, key) not in told and key not in implied
                )
        return grouped((tuple(sorted(keys)), host) for host, keys in left.items() if keys)

    def _hooks(self) -> Iterator[Step]:
        """Name the commands of hooks and where they run. Those that drain a host are named already."""
        commands = hook_commands(self._old, self._new, self._changes, self._built, self._drains)
        for command, hosts in sorted(commands.items()):
            yield command.on(self._name(hosts))

    def _drains(self, change: Change) -> bool:
        """Return True if a hook drains its host first, because the host is in a swarm and keeps its system."""
        hook = change.hook
        if not (hook and hook.new.drain and hook.runs(change.keys, replaced=change.operation is Operation.REPLACE)):
            return False
        before = self._old.hosts.get(change.host)
        return bool(before and before.cluster) and change.host not in self._reinstalled

    def _hosts_with(self, resource: str, *operations: Operation) -> set[str]:
        return {
            change.host for change in self._changes if change.resource == resource and change.operation in operations
        }

    def _repaired_by(self, verb: Verb) -> set[str]:
        return {action.subject for line in self._repairs for action in line.may if action.verb is verb}

    def _gone(self) -> set[str]:
        return self._old.hosts.keys() - self._new.hosts.keys()

    def _name(self, hosts: Any) -> list[str]:
        """Note hosts as named by a line, and return them sorted."""
        found = sorted(set(hosts))
        self._named.update(found)
        return found


def _says(was: Member | None, will: Member | None) -> bool:
    """Return True if the summary of a membership names this change."""
    if was is None or will is None:
        return was is not will
    return replace(was, address="", rack="") != replace(will, address="", rack="")


def describe_adaptations(fleet: Fleet, changes: Collection[Change]) -> Iterator[Step]:
    managed = managed_engines(fleet)
    changes = [change for change in changes if change.host in managed]
    if hosts := sorted(change.host for change in changes if _may_mount_images(fleet, change)):
        yield Step(
            f"{names_in_short(hosts)}: if Docker's data has its own disk, a directory on it may be mounted "
            f"at {CONTAINERD_ROOT} for images"
        )
    if hosts := sorted(change.host for change in changes if _may_set_booleans(fleet, change)):
        booleans = " and ".join(PROXY_BOOLEANS)
        yield Step(f"{names_in_short(hosts)}: if SELinux is enabled, its booleans {booleans} are switched on")


def _may_mount_images(fleet: Fleet, change: Change) -> bool:
    if change.resource != "DockerEngine" or change.operation is Operation.UPDATE:
        return False
    engine = EngineSpec.of(fleet, change.host)
    return may_use_containerd(engine.daemon, engine.version)


def _may_set_booleans(fleet: Fleet, change: Change) -> bool:
    if change.resource != "SwarmNode" or fleet.docker.package == _DEBIAN_PACKAGE:
        return False
    opens_port = change.operation is not Operation.UPDATE or "role" in change.keys or "keep" in change.keys
    return opens_port and fleet.hosts[change.host].is_manager
