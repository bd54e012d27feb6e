"""The mounts of a swarm's services that get no backup, including those that only the hosts know."""

from dataclasses import replace

from metalswarm.compose.services.volumes import Consumer, is_disposable
from metalswarm.context import Context
from metalswarm.model.volume import Mount
from metalswarm.stored.volume_records import Known
from metalswarm.volumes.decisions.coverage import Gap, find_gaps, with_anonymous
from metalswarm.volumes.decisions.mounts import with_devices
from metalswarm.volumes.inspecting.survey import survey
from metalswarm.volumes.records.observe import SwarmVolumes
from metalswarm.volumes.records.record import Record


def observe_gaps(ctx: Context, cluster: str, seen: SwarmVolumes) -> list[Gap]:
    """Ask a host of each service."""
    return _gaps(ctx, cluster, seen, survey(ctx, cluster, seen, Known(), ask_hosts=True))


def gaps_of_images(record: Record, known: Known) -> list[Gap]:
    """Return the gaps that no Compose file shows, because an image declares the volume."""
    if not known.anonymous:
        return []
    seen = record.look()
    declared = _gaps(record.ctx, record.cluster, seen, replace(known, anonymous={}))
    return [gap for gap in _gaps(record.ctx, record.cluster, seen, known) if gap not in declared]


def _gaps(ctx: Context, cluster: str, seen: SwarmVolumes, known: Known) -> list[Gap]:
    """Return the gaps of all services; none if the cluster has no volume backups."""
    backups = ctx.fleet.clusters[cluster].backup.volumes
    if backups is None:
        return []
    return [
        gap
        for service in seen.consumers
        for gap in find_gaps(service, _mounts(seen, known, service), _bound_with(seen, service), backups.excluded)
    ]


def _mounts(seen: SwarmVolumes, known: Known, service: Consumer) -> list[Mount]:
    elsewhere = {*known.remote} - {*known.devices}
    declared = with_devices(seen.by_name[service.name].mounts, known.devices)
    mounts = [replace(mount, driver="other") if mount.source in elsewhere else mount for mount in declared]
    labels = seen.by_name[service.name].all_labels
    mounts = [mount for mount in mounts if not (mount.is_anonymous and is_disposable(labels, mount.target))]
    return with_anonymous(mounts, known.anonymous.get(service.name, ()))


def _bound_with(seen: SwarmVolumes, service: Consumer) -> set[str]:
    """Compare the hosts too, because a task on another host writes a different volume of the same name."""
    hosts = {*seen.running_on(service.name)}
    return {name for name, binding in seen.bindings.items() if hosts <= {binding.host}}
