"""The anonymous volumes of running services get their names, before anything replaces their containers.

The directory of the volume is renamed while its container runs, because a mount follows its directory. So nothing is
copied, and the named volume has every write from that moment on. Then the service gets the mount, and restarts.
"""

from collections.abc import Collection, Mapping, Sequence
from functools import partial

from metalswarm.actions import Action, Verb
from metalswarm.advice import restart_docker
from metalswarm.compose.services.image_volumes import services_of
from metalswarm.deployment.changed import with_named_volumes
from metalswarm.deployment.image_volumes import image_notes
from metalswarm.grouping import grouped
from metalswarm.model.service import Service
from metalswarm.model.task import ALIVE
from metalswarm.model.volume import Binding
from metalswarm.parallel import in_parallel
from metalswarm.volumes.decisions.anonymous import Naming
from metalswarm.volumes.inspecting.review import refuse
from metalswarm.volumes.move import await_running, longest_grace
from metalswarm.volumes.records.hosts import read_declared
from metalswarm.volumes.records.lock import lock_for_update
from metalswarm.volumes.records.observe import SwarmVolumes
from metalswarm.volumes.records.record import Record
from metalswarm.volumes.stock.census import take_census
from metalswarm.volumes.stock.census_spec import DATA, Anonymous, Kind, Marker
from metalswarm.volumes.stock.copies import Volume, ask_anonymous
from metalswarm.wait import Pending, wait_until


def find_namings(record: Record, seen: SwarmVolumes, host: str = "") -> list[Naming]:
    """Return the services whose anonymous volumes need names. Nothing is changed.

    :param host: look only at the services that run there.
    :raises PlanRefused: such a volume cannot keep its data, and the settings do not give it up.
    """
    ctx, hosts_of = record.ctx, _hosts_of_services(seen, host)
    if host and not _of_tasks(_ask(record, [host]), seen, hosts_of):
        return []
    answers = _ask(record, set[str]().union(*hosts_of.values()))
    image_notes(ctx, record.cluster).unseen |= {
        name: _first(hosts - answers.keys()) for name, hosts in hosts_of.items()
    }
    if not (found := _of_tasks(answers, seen, hosts_of)):
        return []
    files = services_of(read_declared(ctx, record.cluster).stacks)
    census = take_census(ctx, [node.host for node in seen.nodes])
    asked = answers.keys() & census.stocks.keys()
    namings = [
        Naming(
            files[name],
            seen.by_name[name].mounts,
            found[name],
            has_replicas=_has_replicas(seen.by_name[name]),
            unseen=_first(hosts_of[name] - asked),
            bindings=seen.bindings,
            written={volume for consumer in seen.consumers for volume in consumer.written},
            census=census,
            abandon=ctx.fleet.limits.abandon,
        )
        for name in sorted(found.keys() & files.keys())
    ]
    refuse(ctx, [doubt for naming in namings for doubt in naming.doubts()])
    return [naming for naming in namings if naming.volumes]


def _hosts_of_services(seen: SwarmVolumes, host: str) -> dict[str, set[str]]:
    """Leave out jobs. Each of their runs has started empty so far, so their next deployment is early enough."""
    own = (name for name, service in seen.by_name.items() if name not in seen.by_hand and not service.is_job)
    hosts_of = {name: {*seen.running_on(name)} for name in own}
    return {name: hosts for name, hosts in hosts_of.items() if not host or host in hosts}


def _of_tasks(
    answers: Mapping[str, Sequence[Anonymous]], seen: SwarmVolumes, services: Collection[str]
) -> dict[str, list[Anonymous]]:
    """Return the volumes of these services, by service. Tasks that Swarm is stopping are left out."""
    wanted = {task.id for task in seen.tasks if task.wanted == "running"}
    volumes = (volume for listed in answers.values() for volume in listed)
    return grouped(
        (volume.service, volume) for volume in volumes if volume.service in services and volume.task in wanted
    )


def _has_replicas(service: Service) -> bool:
    return (service.replicas or 0) > 1 and not service.minimum


def _first(hosts: Collection[str]) -> str:
    return min(hosts, default="")


def _ask(record: Record, hosts: Collection[str]) -> dict[str, Sequence[Anonymous]]:
    """Return the anonymous volumes of each host that answers."""
    answers = in_parallel(partial(ask_anonymous, record.ctx), sorted(hosts))
    return {host: listed for host, listed in answers.items() if listed is not None}


def give_names(record: Record, seen: SwarmVolumes, namings: Sequence[Naming]) -> None:
    """Restart the services with named volumes, one after the other. Needs the lock of the volumes."""
    for naming in namings:
        lock_for_update(record)
        service, bindings = naming.service.name, {}
        record.ctx.run.record(Action(Verb.UPDATE_SERVICE, record.cluster, service))
        for volume, mount in naming.volumes.items():
            record.ctx.run.progress(f"{volume.host}: the anonymous volume {volume.path} becomes {mount.source}")
            _take(record, naming, volume)
            if not naming.service.has_own_copies:
                bindings[mount.source] = _bind(record, seen, naming, volume)
        record.write(bindings)
        record.label()
        record.edit(service, partial(with_named_volumes, mounts=[*naming.volumes.values()], bound=bindings))
        _await_new_tasks(record, seen.by_name[service], naming.volumes)
        for host in {binding.host for binding in bindings.values()}:
            await_running(record, [service], host)


def _take(record: Record, naming: Naming, volume: Anonymous) -> None:
    if naming.is_taken(volume):
        return
    mount = naming.volumes[volume]
    named = Volume(record.ctx, volume.host, mount.source)
    named.create(mount.labels)
    named.set_aside(DATA, Kind.KEPT)
    named.take(volume.id)


def _bind(record: Record, seen: SwarmVolumes, naming: Naming, volume: Anonymous) -> Binding:
    name, node = naming.volumes[volume].source, seen.node_of(volume.host)
    copy = naming.census.usable(name, volume.host) if naming.is_taken(volume) else None
    marker = (copy and copy.marker) or Marker().successor()
    Volume(record.ctx, volume.host, name).mark(DATA, marker)
    given_up = tuple(host for host in naming.rivals(volume) if host != volume.host)
    return Binding(volume.host, node.id if node else "", copy=marker.id, abandoned=given_up)


def _await_new_tasks(record: Record, service: Service, volumes: Collection[Anonymous]) -> None:
    """Wait until Swarm has replaced each old task. Until then, the managers do not know which volume it writes."""
    ctx, old = record.ctx, {volume.task: volume.host for volume in volumes}

    def probe() -> bool | Pending:
        tasks = record.look().tasks_of(service.name)
        left = sorted(old[task.id] for task in tasks if task.id in old and task.state in ALIVE)
        return Pending(f"its old task still runs on {', '.join(left)}") if left else True

    wait_until(
        f"service {service.name} has restarted with named volumes",
        probe,
        deadline=ctx.run.deadline(len(old) * (ctx.fleet.deadlines.drain + longest_grace([service]))),
        next_step=restart_docker(min(old.values())),
    )
