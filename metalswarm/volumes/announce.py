"""Lines of a preview about services that may start empty, and about bindings."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from typing import Any

from metalswarm.actions import Action, Line, Verb, named
from metalswarm.compose.changes import Plans, StacksUpdate
from metalswarm.compose.volumes import Consumer, is_pin, pin_of
from metalswarm.settings.codec import decode
from metalswarm.settings.limits import Limits
from metalswarm.settings.spec import Fleet
from metalswarm.volumes.known import Known

__all__ = ["consumers_of", "describe_binding", "describe_limits", "describe_new_volumes", "remind_of_limits"]


def consumers_of(plans: Plans) -> list[Consumer]:
    return [decode(Consumer, one) for plan in plans.values() for one in plan.get("data", ())]


def _writers(plans: Plans) -> dict[str, Consumer]:
    """Return a service that writes each volume. It is a job only if no other service does."""
    jobs = {
        name
        for plan in plans.values()
        for name, service in plan.get("services", {}).items()
        if str(service.get("deploy.mode")).endswith("-job")
    }
    jobs_first = sorted(consumers_of(plans), key=lambda consumer: consumer.name not in jobs)
    return {name: one for one in jobs_first if not one.obstacle for name in one.written if not is_pin(name)}


def describe_new_volumes(
    fleet: Fleet, stacks: Mapping[str, StacksUpdate], known: Mapping[str, Known], created: Collection[str] = ()
) -> Iterator[Line]:
    """Name each volume that a cluster's services did not use before, and the data that they may expect in it.

    :param stacks, known: by the id of each cluster.
    :param created: ids of the clusters that the state does not have.
    """
    for id_, cluster in fleet.clusters.items():
        update, own = stacks[id_], known.get(id_, Known())
        before, now = _writers(update.last), _writers(update.now)
        used = {name for one in consumers_of(update.last) for name in one.volumes}
        # Release 0.2 has not stored the mounts of its services.
        used |= {name for plan in update.last.values() if "data" not in plan for name in plan.get("volumes", ())}
        wanted = {name for one in consumers_of(update.now) for name in one.volumes}
        unused = sorted(name for name in {*before, *own.hosts} - wanted if not is_pin(name))
        is_lost = own.hosts and id_ in created
        if is_lost or (now and not (update.last or update.registered)):  # the state may be lost
            text = f"{cluster.name}: services that run already may restart, move with their volumes, or be removed"
            may = [*named(["*"], Verb.OUTAGE, Verb.UPDATE_SERVICE, Verb.REMOVE_SERVICE, Verb.MOVE_VOLUME)]
            yield Line(text, may=may).about([id_], text)
        for name in sorted(now.keys() - used):
            what = f"{cluster.name}: service {now[name].name}"
            if name in own.hosts:
                yield Line(f"{what} gets its volume {name} on {own.hosts[name]}, or STARTS EMPTY if that was deleted")
                continue
            hints = []
            if same := [old for old in unused if old in before and before[old].name == now[name].name] or unused:
                names = " or ".join(f"`name: {old}`" for old in same)
                hints.append(f"To keep the data of {', '.join(same)}, set {names} for the volume in the Compose file")
            for other, spec in fleet.clusters.items():
                if other != id_ and name in {*_writers(stacks[other].last), *known.get(other, Known()).hosts}:
                    hints.append(f"The data of {name} in {spec.name} does not move to another cluster")
            text = f"{what} {'STARTS EMPTY' if hints else 'starts empty'}, unless a host has its volume {name} already"
            yield Line(". ".join((text, *hints)))
        yield from _describe_replacements(cluster.name, update, sorted(before.keys() - wanted))
        pinned = [one.name for one in consumers_of(update.now) if pin_of(one.name) in {*one.written} - used]
        for service in pinned if any(is_pin(name) for name in used - wanted) else ():
            yield Line(
                f"{cluster.name}: pinned service {service} is new, so it STARTS EMPTY if it gets another host than the "
                "one with its bind mounts. To choose that host, set `placement` in the Compose file"
            )
        if (update.last or own.hosts) and any(update.now[stack].get("mounts") for stack in update.changed):
            yield Line(f"{cluster.name}: a service STARTS EMPTY if its volume or its stack has a new name")


def _describe_replacements(cluster: str, update: StacksUpdate, dropped: Collection[str]) -> Iterator[Line]:
    """Name the new volumes that cannot be bound, such as NFS, if they may take the place of bound ones."""
    last, now = (
        {name: options for plan in plans.values() for name, options in plan.get("volumes", {}).items()}
        for plans in (update.last, update.now)
    )
    disposable = {name for one in consumers_of(update.now) for name in one.disposable}
    for name in sorted(now.keys() - _writers(update.now).keys() - disposable) if dropped else ():
        if now[name] != last.get(name):
            yield Line(
                f"{cluster}: volume {name} STARTS EMPTY, unless you have filled it. The data of {', '.join(dropped)} "
                "is not copied"
            )


def describe_binding(outputs: Mapping[str, Any], plans: Plans) -> Iterator[Line]:
    """Describe what an update has to do about the bindings of a cluster, although its files may be the same.

    :param outputs: of `DockerStacks`.
    """
    unsettled = outputs.get("unsettled") or {}
    if not isinstance(unsettled, Mapping):  # release 0.3 stored only the names
        unsettled = {name: f"volume {name} is bound to its current copy again" for name in unsettled}
    yield from map(Line, unsettled.values())
    has_volumes = any(one.is_bindable for one in consumers_of(plans)) or any(
        one.get("mounts") for one in plans.values()
    )
    if has_volumes and not outputs.get("marked"):
        yield Line("services are bound to the hosts that have their volumes, without a restart")


def remind_of_limits(limits: Limits) -> str:
    """Return the reminder of consent that is still in the settings; empty without any."""
    if not (entries := [*limits.abandon, *limits.fall_back, *limits.restore, *limits.drop_backups]):
        return ""
    keys = [f"`limits.{key}`" for key in ("abandon", "fall_back", "restore", "drop_backups") if getattr(limits, key)]
    return f"{', '.join(entries)}: remove {' and '.join(keys)} from the stack file once the update is done"


def describe_limits(fleet: Fleet) -> Iterator[Line]:
    """Name the data that an update may give up, whatever it finds on the hosts."""
    if volumes := {entry.partition("/")[2] for entry in (*fleet.limits.abandon, *fleet.limits.fall_back)}:
        may = [Action(Verb.GIVE_UP_VOLUME, id_, name) for id_ in fleet.clusters for name in volumes]
        yield Line(
            f"{remind_of_limits(fleet.limits)}. Until then, this data MAY BE GIVEN UP if it is missing, differs from "
            "another copy or cannot move, and its services then restart, empty or with another copy",
            may=[*may, *(Action(Verb.OUTAGE, id_, "*") for id_ in fleet.clusters)],
        )
    if hosts := ", ".join(fleet.limits.drop_backups):
        yield Line(
            f"the volume backups on {hosts} MAY BE LOST if they cannot be copied to another repository. "
            "Remove `limits.drop_backups` from the stack file once the update is done"
        )
    for entry in fleet.limits.restore:
        host, _, backup = entry.partition("/")
        name, _, time = backup.removesuffix("!").partition("@")
        yield Line(
            f"volume {name} IS RESTORED from its backup of {time} if it must leave {host} and {host} is powered off; "
            "LATER WRITES ARE LOST. Remove `limits.restore` from the stack file once the update is done",
            may=[
                Action(Verb.POWER_OFF, host),
                *(Action(Verb.RESTORE_VOLUME, id_, name) for id_ in fleet.clusters),
                *(Action(Verb.OUTAGE, id_, "*") for id_ in fleet.clusters),
            ],
        )
