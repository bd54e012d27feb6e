"""Settings of a stack, as its last update and this one know them, and the refusal of unsafe changes."""

from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass, field, fields, replace
from functools import cached_property, lru_cache
from graphlib import CycleError, TopologicalSorter
from typing import Any

from metalswarm.cluster.consents import without_used
from metalswarm.cluster.quorum import Judgement, Membership, Refusal, judge, membership
from metalswarm.settings.access import is_loopback
from metalswarm.settings.checking.networks import network_conflicts
from metalswarm.settings.codec import encode, pack, unpack
from metalswarm.settings.sections.consul_release import unsupported_change
from metalswarm.settings.sections.docker import DockerSpec
from metalswarm.settings.sections.limits import Deadlines, Limits
from metalswarm.settings.spec import ClusterSpec, Fleet, HostFacts, HostSpec, PowerState, Purpose, ReadyFloors

NO_HOSTS = Fleet("", {}, {}, Limits(), Deadlines(), ReadyFloors(), DockerSpec(), None)
"""Settings before the first update."""


@dataclass(frozen=True)
class FleetPlan:
    """Inputs of the resource `FleetPlan`.

    :ivar settings: all settings, compressed because the engine writes the whole state at each step.
    :ivar stacks: a digest of the files of each Docker stack, by cluster id.
    :ivar generations: generation of each system that is newer than the settings ask for, by host.
    :ivar registered: services that the state may have as resources of `pulumi_docker`, by cluster id.
    :ivar unconverted: clusters whose services are still these resources, and no Docker stack. It is never stored.
    :ivar revoked_keys: names of the SSH keys that were removed from `ssh_keys`, by a digest of the key.
    :ivar used_consents: see :mod:`metalswarm.cluster.consents`; None if the stored plan has none.
    """

    settings: str = ""
    stacks: Mapping[str, Mapping[str, str]] = field(default_factory=dict)
    generations: Mapping[str, int] = field(default_factory=dict)
    registered: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    unconverted: tuple[str, ...] = ()
    revoked_keys: Mapping[str, str] = field(default_factory=dict)
    used_consents: Mapping[str, int] | None = None

    @classmethod
    def of(cls, fleet: Fleet, stacks: Mapping[str, Mapping[str, str]] | None = None) -> FleetPlan:
        """Return the plan that the settings ask for.

        :param stacks: digests of the Docker stacks of each cluster, by id.
        """
        return cls(pack(fleet), {name: digests for name, digests in (stacks or {}).items() if digests})

    @property
    def written(self) -> Fleet:
        """The settings as the user has written them."""
        return _fleet(self.settings)

    @cached_property
    def fleet(self) -> Fleet:
        """The settings without the consents that are used up."""
        return without_used(self.written, self.used_consents or {})

    def membership(self, cluster: str) -> Membership:
        """Return the membership with the installed generations, because a lower one installs nothing."""
        found = membership(self.fleet, cluster)
        members = {
            name: replace(member, generation=self.generations.get(name, member.generation))
            for name, member in found.members.items()
        }
        return replace(found, members=members)


@lru_cache(maxsize=4)
def _fleet(settings: str) -> Fleet:
    return unpack(Fleet, settings) if settings else NO_HOSTS


def without_clusters(plan: FleetPlan, names: Collection[str]) -> FleetPlan:
    """Return the plan without these clusters and their hosts."""
    clusters = {name: spec for name, spec in plan.written.clusters.items() if name not in names}
    hosts = {name: host for name, host in plan.written.hosts.items() if host.cluster not in names}
    return replace(plan, settings=pack(replace(plan.written, clusters=clusters, hosts=hosts)))


_WITHOUT_DOCKER = ("HostReady", "Power")


def last_resource(fleet: Fleet, spec: HostSpec) -> str:
    """Return the type of the last resource of a host."""
    if spec.cluster is not None:
        return "ManagerNode" if fleet.clusters[spec.cluster].manager.driver.on_hosts else "SwarmNode"
    return {Purpose.DOCKER: "DockerEngine", Purpose.READY: "HostReady"}.get(
        spec.purpose, "HostReady" if spec.power is PowerState.ON else "Power"
    )


# Types of a host's resources. Each needs those before it.
_CHAIN = ("BootDevice", "Power", "HostReady", "DockerEngine", "ConsulMember", "SwarmNode", "ManagerNode")


def is_dropped(fleet: Fleet, spec: HostSpec, resource: str) -> bool:
    """Return True if the settings keep the host, but ask for no resource of this type on it."""
    return resource in _CHAIN[_CHAIN.index(last_resource(fleet, spec)) + 1 :]


def resources_above(fleet: Fleet, spec: HostSpec, resource: str) -> tuple[str, ...]:
    """Return the types of a host's resources that need this one, in their order."""
    last = _CHAIN.index(last_resource(fleet, spec))
    return _CHAIN[_CHAIN.index(resource) + 1 : last + 1] if resource in _CHAIN else ()


def was_in_service(spec: HostSpec, first: str) -> bool:
    """Return True if a host had what its purpose needs. A first update that has failed leaves only its lower resources.

    :param first: type of the first resource that is removed from it.
    """
    serves = {Purpose.SWARM: "ConsulMember", Purpose.DOCKER: "DockerEngine", Purpose.READY: "HostReady"}
    return first not in _CHAIN[: _CHAIN.index(serves.get(spec.purpose, "BootDevice"))]


def is_same_plan(old: FleetPlan, new: FleetPlan) -> bool:
    """Return True if nothing has changed that an update of `FleetPlan` checks, backs up or removes."""
    return old == new or _relevant(old) == _relevant(new)


def _relevant(plan: FleetPlan) -> tuple[Any, ...]:
    fleet = plan.written
    hosts = {
        name: (
            *(host.assignment, last_resource(fleet, host), host.on_leave, host.generation, host.fence),
            host.install.system if host.install else "",
            {hook: (bool(spec.last), bool(spec.delete), spec.here) for hook, spec in host.hooks.items()},
        )
        for name, host in fleet.hosts.items()
    }
    clusters = {name: (encode(spec), plan.membership(name)) for name, spec in fleet.clusters.items()}
    # Members keep their containers from these.
    bmcs = (host.bmc for host in (*fleet.hosts.values(), *fleet.unmanaged.values()) if clusters)
    places = {bmc.place for bmc in bmcs if bmc and not is_loopback(bmc.address)}
    boot_services = [(boot.place, boot.interface) for boot in fleet.boot]
    return hosts, clusters, places, boot_services, plan.stacks, plan.unconverted


def judge_clusters(old: FleetPlan, new: FleetPlan) -> dict[str, Judgement]:
    """Check the change of each cluster, by id."""
    return {
        name: judge(
            old.membership(name) if name in old.fleet.clusters else None, new.membership(name), cluster.override
        )
        for name, cluster in new.fleet.clusters.items()
    }


def dissolved(old: Fleet, new: Fleet) -> tuple[ClusterSpec, ...]:
    """Return the clusters that the settings no longer have."""
    return tuple(cluster for name, cluster in old.clusters.items() if name not in new.clusters)


def held_leavers(old: Fleet, new: Fleet) -> Iterator[str]:
    """Refuse to remove members of clusters while they are on hold: they would stay members without anybody knowing."""
    for id_, cluster in old.clusters.items():
        for member in old.members(id_) if id_ in new.clusters else ():
            name, now = member.name, new.unmanaged.get(member.name)
            if now and now.hold and not member.evict:
                yield (
                    f"{name} is on hold, so it cannot leave the cluster {cluster.name}\n  next: put {name} back "
                    f"into its pool for one more update, and set `hosts.{name}.evict: true` in the inventory. If "
                    f"{name} is dead, set `hosts.{name}.lost: true` there instead of `hold`, which gives up its data"
                )


def cut_off(old: Fleet, new: Fleet) -> Iterator[str]:
    """Refuse networks of Docker that would cut off hosts. An engine or swarm that runs already keeps its networks."""
    running = {name for name, host in old.hosts.items() if last_resource(old, host) not in _WITHOUT_DOCKER}
    for conflict in (each for each in network_conflicts(new) if each.certain):
        if set(conflict.hosts) - running if conflict.hosts else conflict.cluster not in old.clusters:
            yield conflict.text


def unsupported_consul(old: Fleet, new: Fleet) -> Iterator[str]:
    """Refuse a change of Consul's release that the running clusters cannot take."""
    stay = old.clusters.keys() & new.clusters.keys()
    if stay and old.consul and new.consul and (refusal := unsupported_change(old.consul, new.consul)):
        yield refusal


def exchanged_voters(old: Fleet, new: Fleet) -> Iterator[str]:
    """Refuse clusters that exchange managers or Consul servers: each would wait for the other's."""
    waits: dict[str, set[str]] = {}
    for name, cluster in new.clusters.items():
        if name in old.clusters:
            come = _voters_of(cluster) - _voters_of(old.clusters[name])
            waits[name] = {other for other, was in old.clusters.items() if other != name and come & _voters_of(was)}
    try:
        TopologicalSorter(waits).prepare()
    except CycleError as cycle:
        names = sorted({new.clusters[name].name for name in cycle.args[1] if name in new.clusters})
        yield f"{' and '.join(names)} would exchange managers\n  next: move them in two updates, one after the other"


def _voters_of(cluster: ClusterSpec) -> set[str]:
    return {*cluster.managers, *cluster.consul_servers}


def refusal_text(cluster: str, refusal: Refusal, rules: Iterable[str]) -> str:
    """Describe a refusal with the override that allows the change.

    :param rules: all rules that the cluster has to waive for this change.
    """
    if refusal.final:
        return f"{cluster}: {refusal.reason}\n  next: {refusal.next_step}"
    return (
        f"{cluster}: {refusal.reason}\n  next: {refusal.next_step}. To do it all the same, which may lose the data of "
        f"{cluster}, set `clusters.{cluster}.override: [{', '.join(dict.fromkeys(rules))}]` in the stack file"
    )


def with_earlier_installs(old: FleetPlan, new: FleetPlan) -> FleetPlan:
    """Return the new plan with the generations that earlier updates have installed, where the settings ask for less."""
    hosts = new.fleet.hosts
    installed = {
        name: old.generations.get(name, host.generation) for name, host in old.fleet.hosts.items() if name in hosts
    }
    return replace(new, generations={name: at for name, at in installed.items() if at > hosts[name].generation})


def with_cluster(fleet: Fleet, last: Fleet, cluster: str) -> Fleet:
    """Return the fleet with the hosts that a cluster had in the last update, also if it is no longer in the settings.

    The hosts are contacted as the inventory says now. Those that it no longer lists are left out.
    """
    hosts = {
        host.name: replace(host, **{each.name: getattr(facts, each.name) for each in fields(HostFacts)})
        for host in last.members(cluster)
        if (facts := fleet.facts(host.name))
    }
    clusters = {cluster: last.clusters[cluster], **fleet.clusters}
    return replace(fleet, hosts={**fleet.hosts, **hosts}, clusters=clusters, consul=fleet.consul or last.consul)
