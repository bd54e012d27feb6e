"""Binding of services to the hosts that have their data now. No data moves here."""

from collections.abc import Collection
from contextlib import AbstractContextManager

from metalswarm.actions import Action, Verb
from metalswarm.advice import restart_docker
from metalswarm.compose.services.volumes import Consumer, pin_of
from metalswarm.context import Context
from metalswarm.docker.api import DockerApi
from metalswarm.errors import SILENT, HostError
from metalswarm.locks import cluster_lock
from metalswarm.model.volume import Binding
from metalswarm.volumes.decisions.doubts import describe_copy, is_abandoned
from metalswarm.volumes.decisions.locate import Found, older_copies
from metalswarm.volumes.decisions.snapshots import restored_from
from metalswarm.volumes.inspecting.review import Review, review
from metalswarm.volumes.move import await_running, finish_moves, longest_grace
from metalswarm.volumes.records.hosts import RunNotes, read_declared
from metalswarm.volumes.records.lock import lock_for_update
from metalswarm.volumes.records.observe import SwarmVolumes, read_bindings
from metalswarm.volumes.records.record import Record
from metalswarm.volumes.spec import Group
from metalswarm.volumes.stock.census import measure_copies
from metalswarm.volumes.stock.census_spec import DATA, Census, Copy, Kind, Marker
from metalswarm.volumes.stock.copies import Volume
from metalswarm.wait import Pending, wait_until


def volumes_lock(ctx: Context, cluster: str, host: str = "") -> AbstractContextManager[None]:
    """Hold the lock for all changes of a cluster's volumes."""
    return cluster_lock("volume", cluster, host=host or cluster, deadline=ctx.run.deadline(ctx.fleet.deadlines.move))


def bind(record: Record, wanted: Collection[Consumer] | None = None, *, hosts: Collection[str] = ()) -> Review:
    """Record where the hosts have each volume, and constrain the services that run. Needs :func:`volumes_lock`.

    :param wanted: services that will be deployed; default: those that run.
    :param hosts: also bind the services that were deployed by hand and run on these.
    :returns: the volumes afterwards. Those with a doubt are as before.
    """
    lock_for_update(record)
    ctx, seen = record.ctx, record.look()
    if any(one.is_moving for one in seen.bindings.values()):
        finish_moves(record)
        seen = record.look()
    consumers = seen.managed(wanted, hosts)
    before = review(ctx, record.cluster, seen, consumers)
    if not before.groups:
        return before
    _stop_replaced(record, before)
    changed = [name for name, found in before.found.items() if _settle(record, before, found, name)]
    record.label()
    constrained = _constrain(record, before, hosts)
    # Only now: Swarm would restart a writer that has no constraint on any host.
    changed += _set_aside_given_up(record, before)
    if not (changed or constrained):
        return before
    seen = record.look()
    for name in dict.fromkeys(changed):
        if (found := before.found[name]).given_up:
            await_running(record, seen.bound_to([name]) if before.census.is_running(found.host) else (), found.host)
    return review(ctx, record.cluster, record.look(), consumers)


def pin_running(record: Record, seen: SwarmVolumes) -> None:
    """Pin the running services that get a pin from their files, so that :func:`bind` finds their directories.

    Otherwise the pin would be placed like a new volume, on any host. Needs :func:`volumes_lock`.
    """
    unpinned = {
        one.name
        for one in seen.consumers
        if one.other_data and not one.obstacle and pin_of(one.name) not in (*one.written, *seen.bindings)
    }
    for service in read_declared(record.ctx, record.cluster).services if unpinned else ():
        if service.name in unpinned and pin_of(service.name) in service.written:
            lock_for_update(record)
            record.pin(service.name)


def _stop_replaced(record: Record, before: Review) -> None:
    """Keep a service that is no longer in the Compose files from writing its volume beside another service.

    A swarm from before a rename has such a service, and the deployment that removes it may come much later.
    """
    for volume, found in before.found.items():
        present, joining = _meeting_writers(before, volume)
        if not joining:
            continue
        wanted = {consumer.name for consumer in read_declared(record.ctx, record.cluster).services}
        displaced = present.difference(wanted, before.seen.by_hand) if joining & wanted else set()
        for service in sorted(displaced | (joining - wanted)):
            record.stop(service)
            _warn(
                record,
                f"{found.host}: service {service} is scaled to 0 replicas, because it is in no Compose file "
                f"and another service writes its volume {volume}. `pulumi up --refresh` removes it",
            )
        if displaced and before.census.is_running(found.host):
            grace = longest_grace(before.seen.by_name[service] for service in displaced)
            _await_stopped(record.ctx, found.host, volume, displaced, grace)


def _meeting_writers(before: Review, volume: str) -> tuple[set[str], set[str]]:
    """Return the services that write a volume on its host, and those of ours that the binding would start there."""
    seen, host = before.seen, before.found[volume].host
    writers = seen.writers_of(volume)
    present = {service for service in writers if host in seen.running_on(service)}
    if not (present and before.unsettled(volume)):
        return present, set()
    ours = {consumer.name for consumer in seen.consumers if not consumer.obstacle}
    return present, {service for service in (writers & ours) - present if seen.by_name[service].replicas}


def _await_stopped(ctx: Context, host: str, volume: str, services: set[str], grace: int) -> None:
    def probe() -> bool | Pending:
        running = sorted(services.intersection(Volume(ctx, host, volume).writers().values()))
        return Pending(f"still running: {', '.join(running)}") if running else True

    what = f"the former services of {volume} have stopped"
    deadline = ctx.run.deadline(ctx.fleet.deadlines.drain + grace)
    wait_until(what, probe, deadline=deadline, next_step=restart_docker(host), interval=0.3, host=host)


def _settle(record: Record, before: Review, found: Found, name: str) -> bool:
    """Make the marker and the binding agree with the current copy. Return True after a change."""
    census, group, last = before.census, before.group_of(name), before.seen.bindings.get(name)
    if _needs_engine(found, last) and not census.is_running(found.host):
        return False
    if found.lost:
        node = before.seen.node_of(found.host)
        restart(record, census, group, name, found.host, node.id if node else "", found.copy, found.given_up)
        return True
    binding = _current_binding(before, found, name, _identify_copy(record, before, found, name))
    if binding != last:
        record.write({name: binding})
    if last is None or last.host != found.host:
        record.ctx.run.progress(f"{found.host}: {group.describe([name])} is bound to this host")
    return binding != last


def _needs_engine(found: Found, last: Binding | None) -> bool:
    """Return False only if the volume stays as it is bound, so that nothing has to be done on its host."""
    return found.lost or last is None or last.host != found.host or last.is_moving


def _recorded_on(host: str, last: Binding | None) -> Binding:
    """Return the last binding if it names this host, and otherwise one without IDs."""
    return last if last and last.host == host else Binding(host)


def _identify_copy(record: Record, before: Review, found: Found, name: str) -> str:
    """Return the ID of the current copy. A local copy without one is marked first."""
    host, copy, group = found.host, found.copy, before.group_of(name)
    recorded_id = _recorded_on(host, before.seen.bindings.get(name)).copy
    if not before.census.is_running(host) or before.census.is_remote(name, [host]):
        return recorded_id
    if before.lacks_pin(name):  # the same ID continues its series of backups
        return _mark(record.ctx, group, name, host, Marker((recorded_id,)))
    copy_id = copy.id if copy and copy.id else start_copy(record.ctx, group, name, host)
    if recorded_id and not (copy and copy.comes_from(recorded_id)):
        why = "has a copy that the swarm did not know" if copy and copy.marker else "was deleted"
        _warn(record, f"{host}: {group.describe([name])} {why}, and is bound with its present data")
    return copy_id


def _current_binding(before: Review, found: Found, name: str, copy_id: str) -> Binding:
    last, node = before.seen.bindings.get(name), before.seen.node_of(found.host)
    node_id = _recorded_on(found.host, last).node
    if node and found.host in before.census.stocks:  # a silent host with a new node may have been reinstalled
        node_id = node.id
    # Once the current copy has an ID, the markers tell which other copies are outdated.
    stale = last.stale if last and not copy_id else ()
    return Binding(found.host, node_id, stale, copy=copy_id, abandoned=found.given_up)


def start_copy(ctx: Context, group: Group, name: str, host: str) -> str:
    """Mark what a host has of a volume as new data, and return its ID. A missing volume is created."""
    return _mark(ctx, group, name, host, Marker().successor())


def _mark(ctx: Context, group: Group, name: str, host: str, marker: Marker) -> str:
    volume = Volume(ctx, host, name)
    volume.create(group.labels_of(name))
    volume.mark(DATA, marker)
    return marker.id


def restart(
    record: Record,
    census: Census,
    group: Group,
    name: str,
    host: str,
    node: str,
    older: Copy | None,
    given_up: Collection[str],
) -> None:
    """Bind a volume whose data is given up to a host, empty or with an older copy. All other copies are kept.

    :param given_up: hosts that may still have a usable copy.
    """
    ctx, volume = record.ctx, Volume(record.ctx, host, name)
    others = [one for one in older_copies(census, name) if one != older]
    usage = measure_copies(ctx, [*others, *([older] if older else [])])
    ctx.run.record(Action(Verb.GIVE_UP_VOLUME, record.cluster, name))
    how = f"continues with the older copy on {describe_copy(older, usage)}" if older else "starts empty"
    kept = "".join(f"\n  an older copy stays on {describe_copy(one, usage)}" for one in others)
    _warn(record, f"{host}: {group.describe([name])} {how} (limits.abandon){kept}")
    # The deployment comes later. Until then, a service that waits for a restore would accept writes.
    for service in sorted(read_declared(ctx, record.cluster).idle & {one.name for one in group.consumers}):
        record.stop(service)
    if census.usable(name, host):
        volume.set_aside(DATA, Kind.KEPT)
    _dismiss_stranded(ctx, census, name, {one.host for one in others})
    if older:
        # A new ID, because later writes are not in the copies that came from it before.
        marker = (older.marker or Marker()).fork()
        volume.mark(older.directory, marker)
        volume.rename(older.directory, DATA)
    copy_id = marker.id if older else start_copy(ctx, group, name, host)
    binding = Binding(host, node, copy=copy_id, abandoned=tuple(sorted({*given_up} - {host})))
    record.write({name: binding})
    record.label()
    _set_aside(record, census, name, binding)


def _set_aside_given_up(record: Record, before: Review) -> list[str]:
    """Set aside the rivals of the copies that are bound now. Return their volumes."""
    chosen = {name: found.host for name, found in before.found.items() if found.given_up and not found.lost}
    bindings = record.ask(read_bindings) if chosen else {}
    settled = {
        name: bound for name, bound in bindings.items() if bound.host == chosen.get(name) and not bound.is_moving
    }
    return [name for name, binding in settled.items() if _set_aside(record, before.census, name, binding)]


def _set_aside(record: Record, census: Census, name: str, binding: Binding) -> bool:
    """Keep containers from the copies that are given up. A silent host stays in the binding until it returns."""
    hosts = [host for host in binding.abandoned if census.is_running(host)]
    if not hosts:
        return False
    record.label()
    done = [host for host in hosts if _set_aside_on(record, census, name, binding, host)]
    left = tuple(host for host in binding.abandoned if host not in done)
    record.write({name: Binding(binding.host, binding.node, binding.stale, copy=binding.copy, abandoned=left)})
    return True


def _set_aside_on(record: Record, census: Census, name: str, binding: Binding, host: str) -> bool:
    """Return False if the host has gone silent since the census, as when this update reinstalls it."""
    try:
        if copy := census.usable(name, host):
            _retire_copy(record, copy, binding)
        _dismiss_stranded(record.ctx, census, name, [host])
    except HostError as error:
        if error.fault not in SILENT:
            raise
        _warn(record, f"{host}: cannot set its copy of {name} aside until the host answers again ({error.brief})")
        return False
    return True


def _retire_copy(record: Record, copy: Copy, binding: Binding) -> None:
    """Set a copy aside. Its writers stop first, because a mount follows its directory through a rename."""
    ctx = record.ctx
    volume = Volume(ctx, copy.host, copy.volume)
    with DockerApi(volume.ssh, timeout=ctx.fleet.deadlines.drain) as api:
        for container, name in volume.writers().items():
            ctx.run.progress(
                f"{copy.host}: stopping {name}, which writes to the copy of {copy.volume} that was given up"
            )
            api.request("POST", f"/containers/{container}/stop")
    usage, backup_time = measure_copies(ctx, [copy]), restored_from(binding.copy)
    volume.set_aside(DATA, Kind.ABANDONED)
    text = f"volume {copy.volume}: the copy that was given up is set aside on {describe_copy(copy, usage)}"
    if backup_time and copy in usage and usage[copy].written > backup_time:
        text += f"\n  it was written after the backup that replaced it, so it has data that {binding.host} lacks"
    _warn(record, text)


def _dismiss_stranded(ctx: Context, census: Census, name: str, hosts: Collection[str]) -> None:
    """Turn the source of an interrupted move into an older copy, which raises no doubt."""
    for host in census.stranded(name):
        if host in hosts and census.is_running(host):
            Volume(ctx, host, name).set_aside(Kind.STALE, Kind.STALE)


def _warn(record: Record, text: str) -> None:
    record.ctx.run.progress(text.partition("\n")[0])
    record.ctx.shared(RunNotes).warn(text)


def _constrain(record: Record, before: Review, hosts: Collection[str]) -> bool:
    """Bind each service to those of its volumes that are on its host. The next deployment gathers the others."""
    seen, abandon, changed = record.look(), record.ctx.fleet.limits.abandon, False
    # Starting a service on one of several copies would choose that one.
    undecided = {name: doubt for name, doubt in before.doubts.items() if not doubt.missing}
    # The missing constraint is the only sign that the service may have written on a host that is silent.
    unasked = {name for name, doubt in undecided.items() if before.census.silent.keys() & {*doubt.hosts}}
    for consumer in seen.managed(None, hosts):
        running = seen.running_on(consumer.name)
        volumes = [
            name
            for name in consumer.volumes
            if not consumer.obstacle and name in seen.bindings and consumer.name not in seen.bound_to([name])
            if name not in (unasked if running else undecided)
            if all(
                host == seen.bindings[name].host or (name in before.found and is_abandoned(abandon, host, [name]))
                for host in running
            )
        ]
        if volumes:
            record.constrain(consumer.name, volumes=volumes)
            changed = True
    return changed
