"""The move of volumes to another host: copy, stop, copy the rest, verify, switch.

The switch is one write of the bindings. :func:`finish_moves` rolls an interrupted move back if it ended before that
write, and forward otherwise. A successful move ends in the same way. The source is renamed before the switch and the
target after it, so containers can never mount both.
"""

import threading
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import replace
from operator import lt

from metalswarm.actions import Action, Verb
from metalswarm.advice import restart_docker
from metalswarm.compose.services.volumes import BY_HAND, is_pin
from metalswarm.context import Context
from metalswarm.docker.api import DockerApi
from metalswarm.errors import Cancelled, HostError, MetalError
from metalswarm.host.connection import connect_quietly
from metalswarm.model.labels import SERVICE_LABEL
from metalswarm.model.node import Node
from metalswarm.model.restarts import without_next_runs
from metalswarm.model.service import Service
from metalswarm.model.task import Task, cause_of
from metalswarm.model.volume import Binding
from metalswarm.settings.sections.requirements import spell_size
from metalswarm.swarm.supervision.scheduled import await_runs_of
from metalswarm.volumes.backups.pins import exchange_directories
from metalswarm.volumes.records.observe import SwarmVolumes
from metalswarm.volumes.records.record import Record
from metalswarm.volumes.spec import Group
from metalswarm.volumes.stock.census import take_census
from metalswarm.volumes.stock.census_spec import DATA, Census, Copy, Kind, Marker
from metalswarm.volumes.stock.copies import Volume, off_limits
from metalswarm.volumes.stock.transfer import Paths, Transfer, end_transfer
from metalswarm.wait import Pending, wait_until

# The data may grow during the move.
_MARGIN = 1.1


def find_obstacle(
    ctx: Context, seen: SwarmVolumes, census: Census, volumes: Sequence[str], source: str, target: str
) -> str:
    """Return why volumes cannot move to a host, or an empty string."""
    if not census.is_running(target):
        return f"{target} does not answer"
    for name in volumes:
        if census.is_remote(name, [target]):
            return f"{target} has a volume {name} with another driver or options"
        others = {*Volume(ctx, source, name).writers().values()} - {*seen.bound_to([name])}
        for host, writers in ((source, others), (target, {*Volume(ctx, target, name).writers().values()})):
            if writers:
                return f"{name} on {host} is also written by {', '.join(sorted(writers))}"
    free, needed = _space(ctx, census, volumes, source, target)
    needed -= sum(
        Volume(ctx, target, one.volume).measure(one.directory).size for one in _outdated(census, volumes, target)
    )
    return f"{target} has {spell_size(free)} free, and needs {spell_size(needed)}" if needed > free else ""


def _space(ctx: Context, census: Census, volumes: Sequence[str], source: str, target: str) -> tuple[int, int]:
    """Return the free bytes of the target, and those that the move adds there."""
    begun = (
        one for name in volumes for one in census.copies(name) if (one.host, one.directory) == (target, Kind.INCOMING)
    )
    needed = sum(int(Volume(ctx, source, name).measure().size * _MARGIN) for name in volumes)
    needed -= sum(Volume(ctx, target, one.volume).measure(one.directory).size for one in begun)
    return Volume(ctx, target, volumes[0]).free(), needed


def _outdated(census: Census, volumes: Sequence[str], host: str) -> list[Copy]:
    return [one for name in volumes for one in census.copies(name) if one.host == host and census.superseding(one)]


def move(record: Record, census: Census, group: Group, volumes: Sequence[str], target: Node) -> None:
    """Move volumes of a group that are on one host, and wait until its services run again.

    :raises MetalError: the services use the old host again, unless the switch was written.
    """
    ctx, seen = record.ctx, record.look()
    source = seen.bindings[volumes[0]].host
    running = tuple(name for name in seen.bound_to(volumes) if seen.running_on(name))
    ctx.run.progress(f"{source}: copying {group.describe(volumes)} to {target.host}")
    for name in volumes:
        ctx.run.record(Action(Verb.MOVE_VOLUME, record.cluster, name))
    originals = [Volume(ctx, source, name) for name in volumes]
    # If the source dies during the move, an outdated copy is better than none.
    outdated = _outdated(census, volumes, target.host)
    if outdated and lt(*_space(ctx, census, volumes, source, target.host)):
        _delete(ctx, outdated)
    markers = {volume.name: _renew(volume, census.usable(volume.name, source)) for volume in originals}
    before = {name: replace(seen.bindings[name], copy=markers[name].id, stale=(), stopped=running) for name in volumes}
    try:
        record.write({name: replace(one, target=target.host) for name, one in before.items()})
        transfer = _open(ctx, originals, target.host)
        transfer.copy_live()
        stop_services(record, seen, originals)
        ctx.run.progress(f"{source}: services stopped; copying the rest of {', '.join(volumes)}")
        transfer.copy_rest()
        after = {}
        for volume in originals:
            name, marker = volume.name, markers[volume.name].successor(source)
            Volume(ctx, target.host, name).mark(Kind.INCOMING, marker)
            volume.rename(DATA, Kind.STALE)
            abandoned = tuple(host for host in before[name].abandoned if host != target.host)
            after[name] = Binding(
                target.host, target.id, source=source, stopped=running, copy=marker.id, abandoned=abandoned
            )
        record.write(after)
        ctx.run.progress(f"{target.host}: verified the copy of {', '.join(volumes)}")
        for consumer in group.consumers:  # the deployment of a new placement may come much later
            if consumer.name in seen.bound_to(volumes):
                record.constrain(consumer.name, own=consumer.constraints)
        finish_moves(record)
    except Exception as error:
        clean_up(record, discard=not isinstance(error, Cancelled))
        raise
    await_running(record, running, target.host)
    _delete(ctx, outdated)
    ctx.run.progress(f"{target.host}: {group.describe(volumes)} moved here from {source}")


def _delete(ctx: Context, copies: Sequence[Copy]) -> None:
    for one in copies:
        Volume(ctx, one.host, one.volume).delete(one.directory)


def _renew(volume: Volume, copy: Copy | None) -> Marker:
    """Give the source a new ID, so that the copy of an earlier attempt never counts as having all of its data."""
    marker = ((copy and copy.marker) or Marker()).successor()
    volume.set_aside(Kind.STALE, Kind.STALE)
    volume.mark(DATA, marker)
    return marker


def clean_up(record: Record, *, discard: bool) -> None:
    """Start the services again after a failure, also in a cancelled run."""
    ctx = record.ctx
    if ctx.run.orphaned():  # the next update may have begun
        return
    calm = ctx.with_run(replace(ctx.run, cancel=threading.Event()))
    try:
        finish_moves(Record(calm, record.cluster, record.swarm, record.peers), discard=discard)
    except MetalError as error:
        ctx.run.progress(f"{record.cluster}: the next `pulumi up` finishes the move ({error.brief})")


def _open(ctx: Context, originals: Sequence[Volume], target: str) -> Transfer:
    ends = originals[0].ssh, connect_quietly(ctx, target)
    for ssh in ends:
        end_transfer(ssh)
    paths = {}
    for volume in originals:
        found, new = volume.inspect(), Volume(ctx, target, volume.name)
        paths[volume.name] = Paths(found["Mountpoint"], new.create(found.get("Labels") or {}, Kind.INCOMING))
        new.mark(Kind.INCOMING, None)
        new.set_aside(DATA, Kind.KEPT)
    transfer = Transfer(ctx, *ends, paths)
    transfer.open()
    return transfer


def longest_grace(services: Iterable[Service]) -> int:
    """Return the seconds after which Swarm has stopped or killed the containers of all these services."""
    return max((service.grace_seconds for service in services), default=0)


def stop_services(record: Record, seen: SwarmVolumes, volumes: Sequence[Volume]) -> None:
    """Remove the labels of the volumes, and wait until no container can write to them."""
    ctx, names = record.ctx, [volume.name for volume in volumes]
    binding = seen.bindings[names[0]]
    services = {name: seen.by_name[name] for name in seen.bound_to(names)}
    await_runs_of(ctx, record.cluster, services.values())
    grace = longest_grace(services.values())
    deadline = ctx.run.deadline(ctx.fleet.deadlines.drain + grace)
    # A restore stops the services of several hosts, one host after the other.
    restored = [name for name, other in seen.bindings.items() if other.stopped and not other.target]
    record.label(without=[*names, *restored])
    node = record.ask(lambda api: api.node(binding.node))
    if node and node.availability == "pause":
        # Swarm enforces constraints on active nodes only. Source: swarmkit, constraintenforcer.
        with DockerApi(volumes[0].ssh, timeout=deadline.seconds) as own:
            for container in own.containers():
                if (container.get("Labels") or {}).get(SERVICE_LABEL) in services:
                    own.request("POST", f"/containers/{container['Id']}/stop", params={"t": grace})

    def probe() -> bool | Pending:
        tasks = record.ask(lambda api: api.service_tasks([service.id for service in services.values()]))
        if any(task.node == binding.node and task.wanted != "shutdown" and not task.has_ended for task in tasks):
            return Pending("Swarm is stopping the tasks")
        # The managers list a task as rejected before its container has stopped.
        writers = sorted({name for volume in volumes for name in volume.writers().values()})
        return Pending(f"still running: {', '.join(writers)}") if writers else True

    what = f"no container writes to {', '.join(names)}"
    wait_until(what, probe, deadline=deadline, next_step=restart_docker(binding.host), interval=0.3, host=binding.host)


def finish_moves(record: Record, *, discard: bool = False) -> None:
    """End all moves of a cluster, and start their services on the host with the current copy.

    The move of a volume stays unfinished as long as that host does not answer.

    :param discard: delete the incoming copy of a move that is rolled back. Otherwise the next move continues with it.
    """
    ctx, seen = record.ctx, record.look()
    moving = {name: binding for name, binding in seen.bindings.items() if binding.is_moving}
    if not moving:
        return
    census = take_census(ctx, _end_transfers(ctx, moving.values()))
    reachable = {name: binding for name, binding in moving.items() if census.is_running(binding.host)}
    exchange_directories(ctx, _switched_pins(census, reachable))
    for name, binding in reachable.items():
        if binding.source:
            _roll_forward(ctx, census, name, binding)
        elif binding.target:
            _roll_back(ctx, census, name, binding, discard=discard)
        other_end = binding.source or binding.target
        if _is_used_on_several_hosts(seen, name) and census.is_running(other_end):
            Volume(ctx, other_end, name).reopen()
    _resume_services(record, census, reachable)


def _end_transfers(ctx: Context, moves: Collection[Binding]) -> list[str]:
    """Stop the copying at both ends of each move, and return the hosts that have answered."""
    hosts = {host for binding in moves for host in (binding.host, binding.source, binding.target) if host}
    return [host for host in sorted(hosts) if _end_transfer(ctx, host)]


def _switched_pins(census: Census, moves: Mapping[str, Binding]) -> list[Copy]:
    """Return the copies of pins whose files have yet to replace the directories on their host."""
    copies = (_next_copy(census, name, binding) for name, binding in moves.items() if binding.source and is_pin(name))
    return [copy for copy in copies if copy]


def _is_used_on_several_hosts(seen: SwarmVolumes, volume: str) -> bool:
    return any(service.obstacle not in ("", BY_HAND) and volume in service.volumes for service in seen.consumers)


def _resume_services(record: Record, census: Census, moves: Mapping[str, Binding]) -> None:
    """Record the end of moves. The bindings name the stopped services until these have been started."""
    ended = {name: _after_move(census, name, binding) for name, binding in moves.items()}
    record.write(ended)
    record.label()
    for service in sorted({service for binding in ended.values() for service in binding.stopped}):
        _revive(record, service)
    record.write({name: replace(binding, stopped=()) for name, binding in ended.items()})


def _after_move(census: Census, name: str, binding: Binding) -> Binding:
    ended = replace(binding, source="", target="")
    was_deleted = binding.copy and not any(copy.host == binding.host for copy in census.copies(name))
    if was_deleted:  # with the label on its node, the services would start empty
        return replace(ended, node="")
    return ended


def _roll_forward(ctx: Context, census: Census, name: str, binding: Binding) -> None:
    if not binding.copy and census.usable(name, binding.source) and census.is_running(binding.source):
        old = Volume(ctx, binding.source, name)  # release 0.3 renamed the source after the switch
        old.set_aside(Kind.STALE, Kind.STALE)
        old.rename(DATA, Kind.STALE)
    if copy := _next_copy(census, name, binding):
        new = Volume(ctx, binding.host, name)
        if is_pin(name) or census.usable(name, binding.host):
            new.set_aside(DATA, Kind.KEPT)
        new.rename(copy.directory, DATA)


def _next_copy(census: Census, name: str, binding: Binding) -> Copy | None:
    """Return the copy to which a binding has switched, until it is renamed. A restore may put an old one back."""
    kinds = {*Kind} - {DATA} if binding.source == binding.host else {Kind.INCOMING}
    copies = (copy for copy in census.copies(name, *kinds) if (copy.host, copy.id) == (binding.host, binding.copy))
    return next((copy for copy in copies if copy.id or copy.directory == Kind.INCOMING), None)


def _roll_back(ctx: Context, census: Census, name: str, binding: Binding, *, discard: bool) -> None:
    copies = [one for one in census.copies(name) if one.comes_from(binding.copy) and one.kind is not Kind.INCOMING]
    if any(one.host != binding.host for one in copies):
        return  # the swarm is from a backup, and the move was finished after it
    own = census.usable(name, binding.host)
    if any(one.directory == Kind.STALE for one in copies) and not (own and own.filled):
        Volume(ctx, binding.host, name).rename(Kind.STALE, DATA)
    begun = any(one.host == binding.target for one in census.copies(name, Kind.INCOMING))
    if discard and begun and (own or copies) and census.is_running(binding.target):
        Volume(ctx, binding.target, name).delete(Kind.INCOMING)


def _end_transfer(ctx: Context, host: str) -> bool:
    """Return False if the host cannot be asked."""
    if off_limits(ctx, host):
        return False
    try:
        end_transfer(connect_quietly(ctx, host))
    except HostError as error:
        ctx.run.progress(f"{host}: cannot finish the move of a volume here ({error.brief})")
        return False
    return True


def _revive(record: Record, service: str) -> None:
    """Start a service whose restart policy does not replace the stopped task."""

    def is_stopped(api: DockerApi) -> bool:
        current = api.service(service)
        if current is None or not current.replicas:
            return False
        tasks = api.service_tasks([current.id])
        return not any(task.is_wanted and not task.has_ended for task in tasks)

    if record.ask(is_stopped):
        record.restart(service)


def _runs_of(seen: SwarmVolumes, service: str) -> Sequence[Task]:
    tasks = seen.tasks_of(service)
    return without_next_runs(tasks) if seen.by_name[service].is_periodic else tasks


def await_running(record: Record, services: Collection[str], host: str) -> None:
    """Wait for the services, except those that also need a label or a volume that the host gets later."""

    def probe() -> bool | Pending:
        seen = record.look()
        node = seen.node_of(host)
        waiting = [
            f"{name}: {cause_of(task for task in seen.tasks_of(name) if task.node in ('', node.id)) or 'starting'}"
            for name in services
            if node and name in seen.by_name and (service := seen.by_name[name]).replicas
            if node.open and service.fits(node)
            if not any(
                task.node == node.id and task.state in ("running", "complete") for task in _runs_of(seen, name)[-1:]
            )
        ]
        return Pending("; ".join(waiting)) if waiting else True

    wait_until(
        "the services that use the volumes are running",
        probe,
        deadline=record.ctx.run.deadline(record.ctx.fleet.deadlines.drain),
        next_step=f"run `metalswarm status`, which names the cause. The data is on {host}",
        host=host,
    )
