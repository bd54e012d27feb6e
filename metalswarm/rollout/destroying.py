"""Summary of `pulumi destroy`: what is deleted, what cannot be undone first."""

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property

from metalswarm.actions import Action, Step, Verb, on_hosts
from metalswarm.cluster.dissolving import SwarmContents
from metalswarm.cluster.fleet_plan import NO_HOSTS
from metalswarm.cluster.partial import Part
from metalswarm.cluster.preview import names_in_short, sentence
from metalswarm.compose.services.volumes import is_pin, pin_of
from metalswarm.errors import PlanRefused
from metalswarm.machine.plan import DeleteReason, is_left_alone
from metalswarm.rollout.hook_commands import hook_commands
from metalswarm.rollout.leavers import (
    Leavers,
    describe_deleted_cluster,
    describe_fenced,
    describe_leavers,
    describe_stopped_engines,
    find_leavers,
    managed_engines,
)
from metalswarm.rollout.unfinished import Built
from metalswarm.settings.spec import Fleet, OnLeave
from metalswarm.stored.volume_records import Known
from metalswarm.volumes.previews.preview import describe_leftovers

# A reinstall restarts the host, and applies pending BIOS settings.
_WITH_INSTALL = (Verb.POWER_ON, Verb.POWER_OFF, Verb.CHANGE_BIOS)


def forbidden_destroy(owner: str) -> PlanRefused:
    """Return the refusal for `limits.destroy: refuse`."""
    return PlanRefused(
        f"limits.destroy: refuse forbids destroying {owner}; nothing was touched",
        next_step="keep the stack, or set `limits.destroy: allow` in the stack file to delete it with all services",
    )


def refuse_unannounced(erased: Sequence[str], *, is_unknown: bool) -> None:
    """Refuse to erase hosts in a destroy whose program has not run, because only the program shows a summary.

    :param is_unknown: the state cannot be read, and may have more such hosts.
    :raises PlanRefused: with the hosts.
    """
    if erased or is_unknown:
        raise PlanRefused(
            f"this destroy {'would' if erased else 'may'} erase {', '.join(erased) or 'hosts'} "
            "(on_destroy: reinstall), and no preview has said so; nothing was touched",
            seen="Pulumi has not run Metalswarm's program" + (", and the state cannot be read" if is_unknown else ""),
            next_step="run `pulumi destroy --run-program`, which first names the hosts and volumes that it erases",
        )


@dataclass(frozen=True)
class Destruction:
    """The deletion of a stack, or of a part of it.

    :ivar last, now: settings of the last update, and the present ones.
    :ivar built: all resources of the stack.
    :ivar parts: the same, if `--target` or `--exclude` leaves some out; else empty.
    :ivar volumes: the data on the hosts of each cluster.
    """

    last: Fleet
    now: Fleet
    built: Built
    parts: Collection[Part] = ()
    volumes: Mapping[str, Known] = field(default_factory=dict)

    @cached_property
    def leavers(self) -> Leavers:
        return find_leavers(DeleteReason.DESTROYED, self.last, self.now, self._deleted)

    def summarise(self, observed: Mapping[str, SwarmContents], contents: Mapping[str, str]) -> tuple[Step, ...]:
        """Describe the deletion in the order of its risks.

        :param observed: contents of each cluster, as the last update has seen them.
        :param contents: their descriptions.
        """
        return (
            *self._erased(observed),
            *self._unapplied(),
            *self._earlier_runs(),
            *self._clusters(contents),
            *self._docker_stacks(),
            *describe_leavers(self.leavers, self._leaving_hosts),
            *describe_stopped_engines(self._stopped_engines(), self.leavers.erased),
            *describe_fenced(self._fenced()),
            *self._boot_services(),
            *self._hooks(),
            *self._kept_disks(),
        )

    def describe_deletion(self, cluster: str, contents: SwarmContents) -> str:
        """Describe which contents of a living swarm are deleted, and what happens to its volumes."""
        names = dict(contents.names)
        volumes = names.pop("volume", ())
        deletes = f"deletes {SwarmContents(names=names).describe()}"
        if erased := self._erased_members(cluster):
            return f"{deletes}; erases {', '.join(erased)}, {self._losses([cluster], {cluster: contents})}"
        kept = f"; the hosts keep {SwarmContents(names={'volume': volumes}).describe()}" if volumes else ""
        return deletes + kept

    @cached_property
    def _deleted(self) -> Built:
        """The resources of hosts that this run deletes."""
        if not self.parts:
            return self.built
        selected = {(part.kind, part.name) for part in self.parts if part.selected}
        stored = tuple(resource for resource in self.built.stored or () if (resource.kind, resource.host) in selected)
        # `AppliedSettings` deletes those that only the journal has.
        kept = {(resource.kind, resource.host) for resource in self.built.stored or ()} - selected
        killed = tuple(resource for resource in self.built.killed if (resource.kind, resource.host) not in kept)
        return replace(self.built, stored=stored, killed=killed if self._selects("AppliedSettings") else ())

    def _selects(self, kind: str, name: str = "") -> bool:
        selected = (part for part in self.parts if part.selected and part.kind == kind)
        return not self.parts or any(name in ("", part.name) for part in selected)

    @cached_property
    def _leaving_hosts(self) -> set[str]:
        """The hosts whose power or first resource is deleted."""
        first = (resource.host for resource in self._deleted.stored or () if resource.kind == "BootDevice")
        return {*self.leavers.machines, *first}

    @cached_property
    def _members(self) -> dict[str, set[str]]:
        """The hosts that leave each cluster, by its id."""
        if self._deleted.stored is None:
            return {id_: {*cluster.hosts} for id_, cluster in self.last.clusters.items()}
        members: dict[str, set[str]] = {}
        for resource in (*self._deleted.of("ConsulMember"), *self._deleted.of("SwarmNode"), *self._deleted.killed):
            if resource.kind in ("ConsulMember", "SwarmNode") and "cluster" in resource.props:
                members.setdefault(str(resource.props["cluster"]), set()).add(resource.host)
        return members

    def _name_of(self, cluster: str) -> str:
        return self.last.clusters[cluster].name if cluster in self.last.clusters else cluster

    def _erased_members(self, cluster: str) -> list[str]:
        return [host for host in self.leavers.erased if self.leavers.machines[host].assignment == cluster]

    def _erased(self, observed: Mapping[str, SwarmContents]) -> Iterator[Step]:
        """Name every erased host, however many there are."""
        if not (hosts := self.leavers.erased):
            return
        text = f"{', '.join(hosts)}: WILL BE REINSTALLED, {self._losses(sorted(self.last.clusters), observed)}"
        line = Step(text, on_hosts(hosts, Verb.INSTALL), on_hosts(hosts, *_WITH_INSTALL))
        yield line.doubting(on_hosts(self.leavers.begun, Verb.INSTALL))
        for cluster in self.last.clusters.values():
            if keepers := [host for host in hosts if host in cluster.volume_keepers]:
                yield Step(f"{cluster.name}: the volume backups on {', '.join(keepers)} WILL BE ERASED, without a copy")

    def _losses(self, clusters: Collection[str], observed: Mapping[str, SwarmContents]) -> str:
        """Name the volumes on erased hosts. Name the others too, because another machine may have moved them."""
        lost, others = [], []
        for cluster in filter(self._erased_members, clusters):
            for what, hosts in _places(self.volumes.get(cluster, Known()), observed.get(cluster)).items():
                if erased := sorted({*hosts}.intersection(self.leavers.erased)):
                    lost.append(f"{what} on {', '.join(erased)}")
                else:
                    others.append(f"{what} (last seen on {', '.join(hosts)})" if hosts else what)
        including = f", including {', '.join(lost)}" if lost else ""
        possibly = f"; also lost if stored there: {', '.join(others)}" if others else ""
        return f"all data there is lost{including}{possibly}"

    def _unapplied(self) -> Iterator[Step]:
        """Name the hosts whose `on_destroy` was edited without an update."""
        edits: dict[tuple[str, str], list[str]] = {}
        for name, stored in sorted(self.leavers.machines.items()):
            wanted = self.now.hosts.get(name)
            if wanted and wanted.on_destroy is not stored.on_destroy and name not in self.leavers.untouched:
                edits.setdefault((stored.on_destroy, wanted.on_destroy), []).append(name)
        for (old, new), hosts in edits.items():
            yield Step(f"{names_in_short(hosts)}: `on_destroy: {old}` applies until `pulumi up` has stored `{new}`")

    def _earlier_runs(self) -> Iterator[Step]:
        if self.built.stored is None:
            yield Step("the state cannot be read, so this summary assumes that the last update has finished")
            return
        stored = {resource.host for resource in self.built.stored}
        if gone := sorted(self.last.hosts.keys() - stored):
            yield Step(f"{sentence(gone, 'has left this stack already')}, in an earlier destroy")
        begun = {resource.host for resource in self._deleted.killed if resource.operation == "delete"}
        if unfinished := sorted(stored & begun):
            yield Step(f"{sentence(unfinished, 'is partly deleted')} by a killed run; this one deletes the rest")

    def _clusters(self, contents: Mapping[str, str]) -> Iterator[Step]:
        for cluster, hosts in sorted(self._members.items()):
            yield describe_deleted_cluster(cluster, self._name_of(cluster), hosts)
            if cluster in contents:
                yield Step(contents[cluster])

    def _docker_stacks(self) -> Iterator[Step]:
        """Name the Docker stacks that are removed from a cluster that stays."""
        for cluster, stacks in sorted(self.built.stacks.items()):
            if cluster not in self._members and self._selects("DockerStacks", cluster):
                services = sorted(self.built.services.get(cluster, ()))
                what = f"{'stacks' if len(stacks) > 1 else 'stack'} {', '.join(sorted(stacks))}"
                named = f" ({', '.join(services)})" if services else ""
                text = f"{what} WILL BE REMOVED with all services{named}; the hosts keep the volumes"
                ends = [Action(verb, cluster, "*") for verb in (Verb.REMOVE_SERVICE, Verb.OUTAGE)]
                yield Step(f"{self._name_of(cluster)}: {text}", may=ends)

    def _stopped_engines(self) -> list[str]:
        if self._deleted.stored is None:
            hosts = managed_engines(self.last)
        else:
            stored = (*self._deleted.of("DockerEngine"), *self._deleted.killed)
            hosts = {engine.host for engine in stored if engine.kind == "DockerEngine" and not engine.props.get("keep")}
        return [host for host in hosts if not is_left_alone(self.now, host)]

    def _fenced(self) -> Iterator[str]:
        members = {host for hosts in self._members.values() for host in hosts}
        for host in members.difference(self.leavers.switched_off, self.leavers.erased):
            facts = self.now.facts(host)
            if facts and facts.bmc and not is_left_alone(self.now, host):
                yield host

    def _boot_services(self) -> Iterator[Step]:
        places = {f"{boot.place} ({boot.interface})": None for boot in self.last.boot if self._selects("BootService")}
        return (Step(f"the boot service is removed from {place}") for place in places)

    def _hooks(self) -> Iterator[Step]:
        """Name the last commands of hooks. A destroy skips a hook that the settings of its host no longer have."""
        stored = tuple(
            hook
            for hook in self._deleted.of("Hook")
            if hook.host not in self.now.hosts or hook.props["hook"] in self.now.hosts[hook.host].hooks
        )
        built = Built() if self._deleted.stored is None else Built(stored)
        without_hosts = replace(NO_HOSTS, unmanaged={**self.now.unmanaged, **self.now.hosts})
        begun = [Action(Verb.END_HOOK, resource.host, "*") for resource in self.built.killed]
        for command, hosts in sorted(hook_commands(self.last, without_hosts, (), built, lambda _: False).items()):
            yield command.on(sorted(hosts)).doubting(begun)

    def _kept_disks(self) -> Iterator[Step]:
        if hosts := sorted(self._leaving_hosts.difference(self.leavers.erased, self._erased_before())):
            yield Step(f"systems, volumes and images stay on the disks of {names_in_short(hosts)}")
            for known in self.volumes.values():
                yield from describe_leftovers(known, hosts)

    def _erased_before(self) -> set[str]:
        """Return the hosts that an earlier destroy has reinstalled, and of which only the first resource is left."""
        first = (resource for resource in self.built.of("BootDevice") if resource.host not in self.leavers.machines)
        return {resource.host for resource in first if resource.props.get("on_destroy") == OnLeave.REINSTALL}


def _places(known: Known, contents: SwarmContents | None) -> dict[str, tuple[str, ...]]:
    """Return the hosts of a cluster's data by its description. Volumes whose host is not known have none."""
    mounted = {name: () for name in (contents.names.get("volume", ()) if contents else ()) if name not in known.remote}
    described = {what.split()[1] for what in known.unbound if what.startswith("volume ")}
    homes = {name: hosts for name, hosts in mounted.items() if name not in described}
    places: dict[str, tuple[str, ...]] = {**homes, **known.homes, **{name: (at,) for name, at in known.hosts.items()}}
    pins = {pin_of(service.name): service.name for service in known.consumers}
    return {
        f"the bind mounts of service {pins.get(name, name)}" if is_pin(name) else f"volume {name}": hosts
        for name, hosts in sorted(places.items())
    } | dict(sorted(known.unbound.items()))
