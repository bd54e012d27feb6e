"""Copies of `homes` and `rivals` on a few members, the witnesses, so that every workstation has the same doubts.

They are files, because they must outlast a restore of the swarm or of Consul. An entry can raise a doubt and never
ends one, so the entries of all witnesses and of the data directory are added up.
"""

import threading
from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass, field, replace

from pydantic import TypeAdapter, ValidationError

from metalswarm.context import Context
from metalswarm.errors import HostError
from metalswarm.host.connection import connect_quietly
from metalswarm.parallel import in_parallel
from metalswarm.stored.volume_records import Known, read_known
from metalswarm.swarm.spec import WITNESS_FILE
from metalswarm.volumes.records.observe import SwarmVolumes
from metalswarm.volumes.stock.copies import off_limits

_WITNESSES_PER_ROLE = 3

HostsByVolume = Mapping[str, tuple[str, ...]]


@dataclass(frozen=True)
class _Sightings:
    """Content of a witness's file; see :class:`Known`."""

    cluster: str
    homes: HostsByVolume = field(default_factory=dict)
    rivals: HostsByVolume = field(default_factory=dict)


_JSON = TypeAdapter(_Sightings)


class _Answers:
    """The files that this run has read or written, by cluster and host. None for a host that has failed."""

    def __init__(self) -> None:
        self.lock = threading.Lock()
        self.files: dict[str, dict[str, _Sightings | None]] = {}


def witnesses_of(seen: SwarmVolumes) -> list[str]:
    """Return some managers and some workers in service. Workers outlast the loss of all managers."""
    hosts = []
    for role in ("manager", "worker"):
        in_role = sorted(node.host for node in seen.nodes if node.open and node.wanted_role == role)
        hosts += in_role[:_WITNESSES_PER_ROLE]
    return hosts


def recall(ctx: Context, cluster: str, witnesses: Collection[str] = ()) -> Known:
    """Return the data directory's record, with the entries of these witnesses and of those asked earlier."""
    answers = ctx.shared(_Answers)
    with answers.lock:
        files = answers.files.setdefault(cluster, {})
        unasked = [host for host in witnesses if host not in files and not off_limits(ctx, host)]
    read = in_parallel(lambda host: _read(ctx, cluster, host), unasked)
    with answers.lock:
        files.update(read | files)
        reports = [file for file in files.values() if file]
    local = read_known(ctx.fleet, cluster, ctx.folder)
    return replace(
        local,
        homes=_add_up([local.homes, *(report.homes for report in reports)]),
        rivals=_add_up([local.rivals, *(report.rivals for report in reports)]),
    )


def share(ctx: Context, cluster: str, seen: SwarmVolumes, known: Known) -> None:
    """Replace the files that :func:`recall` has read."""
    answers, wanted = ctx.shared(_Answers), _Sightings(cluster, known.homes, known.rivals)
    with answers.lock:
        files = answers.files.setdefault(cluster, {})
        outdated = [host for host, file in files.items() if file and file != wanted]
        # Also for a witness that is out of service now: its old entries must not return in this run.
        files.update(dict.fromkeys(outdated, _Sightings(cluster)))
    in_service = {node.host for node in seen.nodes if node.open}
    written = in_parallel(lambda host: _write(ctx, host, wanted), sorted(in_service.intersection(outdated)))
    with answers.lock:
        files.update(written)


def _add_up(records: Iterable[HostsByVolume]) -> HostsByVolume:
    total: dict[str, tuple[str, ...]] = {}
    for record in records:
        for volume, hosts in record.items():
            total[volume] = tuple(sorted({*total.get(volume, ()), *hosts}))
    return total


def _read(ctx: Context, cluster: str, host: str) -> _Sightings | None:
    try:
        content = connect_quietly(ctx, host).read(WITNESS_FILE)
        if content and (file := _JSON.validate_json(content)).cluster == cluster:
            return file
    except HostError as error:
        ctx.run.progress(f"{host}: cannot read {WITNESS_FILE} ({error.brief})")
        return None
    except ValidationError:
        ctx.run.progress(f"{host}: {WITNESS_FILE} is damaged, so only its copies on other hosts count")
    return _Sightings(cluster)


def _write(ctx: Context, host: str, file: _Sightings) -> _Sightings | None:
    try:
        connect_quietly(ctx, host).write(WITNESS_FILE, _JSON.dump_json(file), mode=0o600)
    except HostError as error:
        ctx.run.progress(f"{host}: cannot write {WITNESS_FILE} ({error.brief})")
        return None
    return file
