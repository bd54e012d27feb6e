"""Lines of a preview about work that earlier updates have left: steps that are repeated, and removals that are due.

The stored settings are those of the last update that began. Only the resources show how far it got.
"""

from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from metalswarm.actions import Action, Step, Verb, on_hosts
from metalswarm.cluster.diff import BEGUN
from metalswarm.cluster.preview import leaving, names_in_short, sentence
from metalswarm.docker.spec import EngineSpec
from metalswarm.grouping import grouped
from metalswarm.rollout.change import Change
from metalswarm.rollout.disks import untouched_leavers
from metalswarm.settings.codec import decode
from metalswarm.settings.spec import Fleet, HookSpec


@dataclass(frozen=True)
class Resource:
    """A resource of a host.

    :ivar kind: its type, like `SwarmNode`.
    :ivar props: its outputs, without those that have their default value.
    :ivar operation, ended: the last operation of a killed run, and whether it has ended.
    """

    host: str
    kind: str
    props: Mapping[str, Any]
    operation: str = ""
    ended: bool = False

    @property
    def is_deleted(self) -> bool:
        return self.operation == "delete" and self.ended


@dataclass(frozen=True)
class Built:
    """The resources that earlier updates have made.

    :ivar stored: those in the state; None if it cannot be read.
    :ivar killed: those that a killed run has changed, which the state does not show.
    :ivar stacks: the stored Docker stacks, by the id of their cluster.
    :ivar services: the services that they have deployed, likewise.
    """

    stored: tuple[Resource, ...] | None = None
    killed: tuple[Resource, ...] = ()
    stacks: Mapping[str, Collection[str]] = field(default_factory=dict)
    services: Mapping[str, Collection[str]] = field(default_factory=dict)

    def of(self, kind: str) -> list[Resource]:
        """Return the stored resources of a type that exist on their hosts."""
        return [one for one in self.stored or () if one.kind == kind and not one.props.get("pending")]

    def hooks(self, last: Fleet) -> dict[tuple[str, str], HookSpec]:
        """Return the hooks by host and name.

        :param last: settings of the last update, which count if the state cannot be read.
        """
        if self.stored is None:
            return {(host.name, name): hook for host in last.hosts.values() for name, hook in host.hooks.items()}
        return {(one.host, str(one.props["hook"])): decode(HookSpec, dict(one.props)) for one in self.of("Hook")}

    def overdue(self, last: Fleet, now: Fleet) -> dict[str, list[str]]:
        """Return the hosts that an earlier update has failed to remove from their swarm, by its id."""
        leavers: dict[str, list[str]] = {}
        for node in self.of("SwarmNode"):
            cluster, specs = str(node.props["cluster"]), [fleet.hosts.get(node.host) for fleet in (last, now)]
            facts = now.facts(node.host)
            if not (any(spec and spec.cluster == cluster for spec in specs) or (facts and facts.hold)):
                leavers.setdefault(cluster, []).append(node.host)
        return leavers

    def outdated_nodes(self, last: Fleet) -> set[str]:
        """Return the hosts whose swarm node has not got the labels, availability or role of the last update."""
        outdated = set()
        for node in self.of("SwarmNode"):
            if spec := last.hosts.get(node.host):
                labels, availability = node.props.get("labels", {}), node.props.get("availability", "active")
                is_manager = node.props.get("role") == "manager"
                if (labels, availability, is_manager) != (spec.labels, spec.availability.value, spec.is_manager):
                    outdated.add(node.host)
        return outdated


def describe_due(last: Fleet, now: Fleet, built: Built, switched_off: Collection[str]) -> Iterator[Step]:
    """Describe the removals that the settings of the last update asked for already.

    :param switched_off: the hosts that leave the stack and are switched off.
    """
    why = "because the last update did not finish"
    leavers = built.overdue(last, now)
    for cluster, hosts in sorted(leavers.items()):
        name = now.clusters[cluster].name if cluster in now.clusters else cluster
        if cluster not in {*last.clusters, *now.clusters}:
            ends = [Action(verb, cluster, "*") for verb in (Verb.REMOVE_SERVICE, Verb.OUTAGE)]
            yield Step(f"{name}: WILL BE DELETED with its services, secrets and configs, {why}", may=ends)
        line = leaving(hosts, f"{name}: {sentence(sorted(hosts), 'may still have to leave')}, {why}")
        yield line.doubting(line.will)
    if hosts := sorted({*switched_off} - last.hosts.keys()):
        yield Step(f"{sentence(hosts, 'is switched off')}, {why}", on_hosts(hosts, Verb.POWER_OFF))
    wanted = {name for fleet in (last, now) for name, spec in fleet.hosts.items() if spec.purpose.has_docker}
    wanted |= untouched_leavers(now)
    engines = {one.host for one in built.of("DockerEngine") if not one.props.get("keep")}
    if hosts := sorted(engines - wanted - {host for each in leavers.values() for host in each}):
        yield Step(f"{names_in_short(hosts)}: Docker Engine is stopped, {why}", may=on_hosts(hosts, Verb.STOP_ENGINE))


# What an operation on a resource may do if the host is not as the state says.
_REPAIRS: Mapping[str, tuple[str, tuple[Verb, ...]]] = {
    "Power": ("the power may be switched", (Verb.POWER_ON, Verb.POWER_OFF)),
    "Hook": ("hooks may run or be undone", (Verb.DRAIN, Verb.RUN_HOOK, Verb.END_HOOK)),
    "DockerEngine": ("Docker Engine may restart", (Verb.DRAIN, Verb.RESTART_ENGINE, Verb.STOP_ENGINE)),
    "ConsulMember": ("the Consul agent may restart", (Verb.DRAIN, Verb.RESTART_CONSUL)),
    "SwarmNode": ("the node may leave, join or change its role", (Verb.LEAVE, Verb.JOIN, Verb.PROMOTE, Verb.DEMOTE)),
}


def describe_repairs(last: Fleet, now: Fleet, changes: Collection[Change], built: Built) -> Iterator[Step]:
    """Describe the repair of hosts whose last operation did not finish or was put off, or that have drifted."""
    unfinished = _unfinished_parts(last, now, changes, built)
    resumed = {part for part in unfinished if part.host in last.hosts and last.hosts[part.host].hold}
    drifted = {_Part(change.resource, change.host) for change in changes if "membership" in change.drift}
    reasons = {
        "the last update did not finish": unfinished - resumed,
        "its hold ends": resumed,
        "a membership needs repair": drifted - unfinished,
    }
    for why, parts in reasons.items():
        yield from _repair_lines(why, {part for part in parts if _may_act(part.kind, part.host, last, now, built)})


class _Part(NamedTuple):
    """The resources of one type on a host."""

    kind: str
    host: str


def _unfinished_parts(last: Fleet, now: Fleet, changes: Collection[Change], built: Built) -> set[_Part]:
    parts = {_Part(change.resource, change.host) for change in changes if {BEGUN, "pending"} & {*change.keys}}
    for resource in built.killed:
        facts = now.facts(resource.host)
        if not (facts and facts.hold):
            parts.add(_Part(resource.kind, resource.host))
    # The drain for a host's features runs the hooks that are due, and may give the engine another daemon.json.
    for host in [part.host for part in parts if part.kind == "HostReady"]:
        parts.add(_Part("Hook", host))
        if _new_daemon(last, now, host):
            parts.add(_Part("DockerEngine", host))
    return parts


def _repair_lines(why: str, parts: Collection[_Part]) -> Iterator[Step]:
    """Yield a line for each group of hosts that need the same repairs."""
    repairs = {part.host: tuple(kind for kind in _REPAIRS if _Part(kind, part.host) in parts) for part in parts}
    for kinds, hosts in grouped((kinds, host) for host, kinds in sorted(repairs.items()) if kinds).items():
        may = [Action(verb, host, "*") for host in hosts for kind in kinds for verb in _REPAIRS[kind][1]]
        what = "; ".join(_REPAIRS[kind][0] for kind in kinds)
        yield Step(f"{names_in_short(hosts)}: {why}, so {what}", may=may)


def _new_daemon(last: Fleet, now: Fleet, host: str) -> bool:
    if not all(host in fleet.hosts and fleet.hosts[host].purpose.has_docker for fleet in (last, now)):
        return False
    return EngineSpec.of(last, host).daemon != EngineSpec.of(now, host).daemon


def _may_act(kind: str, host: str, last: Fleet, now: Fleet, built: Built) -> bool:
    specs = [spec for fleet in (last, now) if (spec := fleet.hosts.get(host))]
    killed = [one for one in built.killed if one.host == host]
    if kind == "Hook":
        stored = (*built.of("Hook"), *killed)
        return any(spec.hooks for spec in specs) or any(one.host == host and one.kind == kind for one in stored)
    return True
