"""Lines of a preview about services that may start empty, and about bindings."""

from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass
from functools import cached_property
from typing import Any

from metalswarm.actions import Action, Step, Verb, named
from metalswarm.compose.previews.changes import Plans, StacksUpdate
from metalswarm.compose.previews.recorded import recorded_services
from metalswarm.compose.services.volumes import Consumer, is_pin, pin_of
from metalswarm.settings.codec import decode
from metalswarm.settings.spec import Fleet
from metalswarm.stored.volume_records import Known


def consumers_of(plans: Plans) -> list[Consumer]:
    return [decode(Consumer, one) for plan in plans.values() for one in plan.get("data", ())]


def _writers(plans: Plans) -> dict[str, Consumer]:
    """Return a service that writes each volume. It is a job only if no other service does."""
    jobs = {service.name for service in recorded_services(plans) if service.is_job}
    jobs_first = sorted(consumers_of(plans), key=lambda consumer: consumer.name not in jobs)
    return {name: one for one in jobs_first if not one.obstacle for name in one.written if not is_pin(name)}


def describe_new_volumes(
    fleet: Fleet, stacks: Mapping[str, StacksUpdate], known: Mapping[str, Known], created: Collection[str] = ()
) -> Iterator[Step]:
    """Name each volume that a cluster's services did not use before, and the data that they may expect in it.

    :param stacks, known: by the id of each cluster.
    :param created: ids of the clusters that the state does not have.
    """
    clusters = [
        _VolumeUse(id_, cluster.name, stacks[id_], known.get(id_, Known()).hosts, is_created=id_ in created)
        for id_, cluster in fleet.clusters.items()
    ]
    for cluster in clusters:
        yield from cluster.lines([other for other in clusters if other is not cluster])


def _mounted(plans: Plans) -> set[str]:
    return {volume for service in consumers_of(plans) for volume in service.volumes}


@dataclass(frozen=True)
class _VolumeUse:
    """The volumes that the services of a cluster use before and after an update.

    :ivar bound: host of each volume at the last look.
    :ivar is_created: the state does not have the cluster.
    """

    id: str
    name: str
    update: StacksUpdate
    bound: Mapping[str, str]
    is_created: bool

    def lines(self, other_clusters: Collection[_VolumeUse]) -> Iterator[Step]:
        is_state_lost = self.is_created and bool(self.bound)
        if is_state_lost:
            yield self._unknown_services("services that run already")
        for volume in sorted(self._writers_now.keys() - self._used_before):
            yield self._new_volume(volume, other_clusters)
        yield from _describe_replacements(self.name, self.update, sorted(self._writers_before.keys() - self._used_now))
        for service in self._possibly_renamed_pins():
            yield Step(
                f"{self.name}: pinned service {service} is new, so it STARTS EMPTY if it gets another host than the "
                "one with its bind mounts. To choose that host, set `placement` in the Compose file"
            )
        if self._may_hide_a_rename():
            yield Step(f"{self.name}: a service STARTS EMPTY if its volume or its stack has a new name")
        # A preview contacts no host, so it cannot tell a new cluster from one whose state and data directory are lost.
        if self._writers_now and not (is_state_lost or self.update.last or self.update.registered):
            yield self._unknown_services("only if its hosts have run these stacks before, their services")

    def _unknown_services(self, subject: str) -> Step:
        text = f"{self.name}: {subject} may restart, move with their volumes, or be removed"
        may = named(["*"], Verb.OUTAGE, Verb.UPDATE_SERVICE, Verb.REMOVE_SERVICE, Verb.MOVE_VOLUME)
        return Step(text, may=may).about([self.id], text)

    @cached_property
    def with_data(self) -> set[str]:
        """Volumes that were written or bound before the update."""
        return {*self._writers_before, *self.bound}

    @cached_property
    def _writers_before(self) -> dict[str, Consumer]:
        return _writers(self.update.last)

    @cached_property
    def _writers_now(self) -> dict[str, Consumer]:
        return _writers(self.update.now)

    @cached_property
    def _used_before(self) -> set[str]:
        # Release 0.2 has not stored the mounts of its services.
        without_mounts = (plan for plan in self.update.last.values() if "data" not in plan)
        attempted = _mounted({stack: self.update.last[stack] for stack in self.update.unreleased})
        mounted = _mounted(self.update.last) - attempted.difference(self.bound)
        return mounted | {volume for plan in without_mounts for volume in plan.get("volumes", ())}

    @cached_property
    def _used_now(self) -> set[str]:
        return _mounted(self.update.now)

    def _new_volume(self, volume: str, other_clusters: Collection[_VolumeUse]) -> Step:
        service = self._writers_now[volume].name
        what = f"{self.name}: service {service}"
        if volume in self.bound:
            return Step(f"{what} gets its volume {volume} on {self.bound[volume]}, or STARTS EMPTY if that was deleted")
        hints = []
        if former := self._former_volumes(service):
            names = " or ".join(f"`name: {old}`" for old in former)
            hints.append(f"To keep the data of {', '.join(former)}, set {names} for the volume in the Compose file")
        for other in other_clusters:
            if volume in other.with_data:
                hints.append(f"The data of {volume} in {other.name} does not move to another cluster")
        text = f"{what} {'STARTS EMPTY' if hints else 'starts empty'}, unless a host has its volume {volume} already"
        return Step(". ".join((text, *hints)))

    def _former_volumes(self, service: str) -> list[str]:
        """Return the unused volumes whose data a service may expect: those that it wrote, or else all."""
        unused = {volume for volume in self.with_data - self._used_now if not is_pin(volume)}
        written = {volume for volume, writer in self._writers_before.items() if writer.name == service}
        return sorted((unused & written) or unused)

    def _possibly_renamed_pins(self) -> list[str]:
        """Return the newly pinned services, if the same update drops another pin."""
        if not any(map(is_pin, self._used_before - self._used_now)):
            return []
        pinned = (service.name for service in consumers_of(self.update.now) if pin_of(service.name) in service.written)
        return [service for service in pinned if pin_of(service) not in self._used_before]

    def _may_hide_a_rename(self) -> bool:
        """Return True if the plan of a changed stack only says that it has mounts, as without the docker command."""
        may_have_data = bool(self.update.last or self.bound)
        return may_have_data and any(self.update.now[stack].get("mounts") for stack in self.update.changed)


def _describe_replacements(cluster: str, update: StacksUpdate, dropped: Collection[str]) -> Iterator[Step]:
    """Name the new volumes that cannot be bound, such as NFS, if they may take the place of bound ones."""
    last, now = (
        {name: options for plan in plans.values() for name, options in plan.get("volumes", {}).items()}
        for plans in (update.last, update.now)
    )
    disposable = {name for one in consumers_of(update.now) for name in one.disposable}
    for name in sorted(now.keys() - _writers(update.now).keys() - disposable) if dropped else ():
        if now[name] != last.get(name):
            yield Step(
                f"{cluster}: volume {name} STARTS EMPTY, unless you have filled it. The data of {', '.join(dropped)} "
                "is not copied"
            )


def describe_binding(outputs: Mapping[str, Any], plans: Plans) -> Iterator[Step]:
    """Describe what an update has to do about the bindings of a cluster, although its files may be the same.

    :param outputs: of `DockerStacks`.
    """
    unsettled = outputs.get("unsettled") or {}
    yield from map(Step, unsettled.values())
    has_volumes = any(one.is_bindable for one in consumers_of(plans)) or any(
        one.get("mounts") for one in plans.values()
    )
    if has_volumes and not outputs.get("marked"):
        yield Step("services are bound to the hosts that have their volumes, without a restart")
    if outputs.get("deployed") and outputs.get("image_volumes") is None:
        yield Step(
            "a service with an anonymous volume, such as one that its image declares, restarts once. The volume gets "
            "a name, keeps its files, and is then bound and moved like other volumes",
            may=named(["*"], Verb.UPDATE_SERVICE, Verb.OUTAGE, Verb.MOVE_VOLUME),
        )
        if any("healthcheck" in service for plan in plans.values() for service in plan.get("services", {}).values()):
            yield Step("if such a service has a `healthcheck`, it may restart again for a longer `start_period`")


def describe_limits(fleet: Fleet) -> Iterator[Step]:
    """Name the data that an update may give up, whatever it finds on the hosts."""
    entries = (*fleet.limits.abandon, *fleet.limits.fall_back)
    if volumes := {entry.partition("/")[2] for entry in entries}:
        may = [Action(Verb.GIVE_UP_VOLUME, id_, name) for id_ in fleet.clusters for name in volumes]
        yield Step(
            f"{', '.join(entries)}: with your consent, this data MAY BE GIVEN UP if it is missing, differs from "
            "another copy or cannot move, and its services then restart, empty or with another copy",
            may=[*may, *(Action(Verb.OUTAGE, id_, "*") for id_ in fleet.clusters)],
        )
    if hosts := ", ".join(fleet.limits.drop_backups):
        yield Step(f"the volume backups on {hosts} MAY BE LOST if they cannot be copied to another repository")
    for entry in fleet.limits.restore:
        host, _, backup = entry.partition("/")
        name, _, time = backup.removesuffix("!").partition("@")
        yield Step(
            f"volume {name} IS RESTORED from its backup of {time} if it must leave {host} and {host} is powered off; "
            "LATER WRITES ARE LOST",
            may=[
                Action(Verb.POWER_OFF, host),
                *(Action(Verb.RESTORE_VOLUME, id_, name) for id_ in fleet.clusters),
                *(Action(Verb.OUTAGE, id_, "*") for id_ in fleet.clusters),
            ],
        )
