"""The age of each volume's last backup, as the repositories report it."""

import re
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import asdict, dataclass, field, replace
from functools import partial
from time import time
from typing import Any

from metalswarm.context import Context
from metalswarm.errors import ClusterError, HostError, HostFault
from metalswarm.features.backups.plan import FEATURE
from metalswarm.features.status import ClusterView, FeatureStatus
from metalswarm.host.connection import connect_quietly
from metalswarm.model.finding import Cure, Finding, Look, Run
from metalswarm.parallel import in_parallel
from metalswarm.settings.spec import ClusterSpec
from metalswarm.swarm.managers import ReachableManagers
from metalswarm.volumes.backups.repositories import BACKUP, Attempt, read_attempts, read_catalog
from metalswarm.volumes.backups.repository_faults import cure_at_url
from metalswarm.volumes.decisions.coverage import Gap, needs_backup
from metalswarm.volumes.decisions.snapshots import Catalog, Snapshot
from metalswarm.volumes.inspecting.gaps import observe_gaps
from metalswarm.volumes.inspecting.status import BackupStatus, VolumeStatus
from metalswarm.volumes.records.observe import observe as observe_swarm
from metalswarm.volumes.stock.copies import off_limits

_GRACE_SECONDS = 600
_LOCK_WAIT = "waiting for the repository"
_TOO_SLOW = re.compile(r"the copy took longer than ([\d.]+) s")
_FULL = "its disk has less free space than backup.volumes.reserve"


@dataclass(frozen=True)
class ClusterBackups(FeatureStatus):
    """The volume backups of a cluster.

    :ivar backups: by volume. The row of each volume reports its own fault.
    :ivar faults: of the repositories.
    :ivar gaps: mounts without a backup; None if no manager has answered.
    :ivar other_writers: the last backup of each other cluster that writes to the URL.
    """

    key = "backups"

    cluster: str
    backups: Mapping[str, BackupStatus]
    faults: tuple[Finding, ...] = ()
    gaps: Sequence[Gap] | None = ()
    other_writers: Mapping[str, Snapshot] = field(default_factory=dict)

    @property
    def subject(self) -> str:
        return f"the volume backups of {self.cluster}"

    def problems(self) -> Sequence[Finding]:
        return (*self.faults, *(self._hidden_data(gap) for gap in self.gaps or () if gap.inside))

    def lines(self) -> Sequence[str]:
        return [*self._failed_attempts(), *self._sharing_lines(), *self._gap_lines()]

    def _sharing_lines(self) -> Iterator[str]:
        for whose, last in self.other_writers.items():
            risk = "can delete" if last.owner else "applies its own `keep` to"
            yield (
                f"warning: {whose} also writes to the backup repository of {self.cluster} (last at {last.time}), and "
                f"{risk} all backups in it. In the stack that can do without its earlier backups, set "
                "`backup.volumes.to` to a URL of its own, and run `pulumi up`"
            )

    def _failed_attempts(self) -> Iterator[str]:
        """Explain the failures that are no fault yet, because an earlier backup is recent enough."""
        for name, backup in self.backups.items():
            if backup.error.startswith(_LOCK_WAIT) and not backup.fault:
                yield f"warning: volume {name} in {self.cluster}: the backups of its host are {backup.error}"
            elif backup.error and not backup.fault:
                yield (
                    f"warning: volume {name} in {self.cluster}: its backup is not overdue, but the last attempt failed "
                    f"({backup.error}). To try again now, run `metalswarm volume backup {name}`"
                )

    def _gap_lines(self) -> list[str]:
        if self.gaps is None:
            return [f"{self.cluster}: no manager answers, so the mounts without a backup are unknown"]
        return [f"warning: {gap.note}" for gap in self.gaps if not gap.inside]

    def _hidden_data(self, gap: Gap) -> Finding:
        cure = Cure(
            Look(f"copy the files in {gap.target} out of the running container of {gap.service}"),
            ", mount a named volume at that path, and put them back",
            remark=f". If they need no backup, add `{gap.exclude}` to `clusters.{self.cluster}.backup.volumes.exclude` "
            "in the stack file",
        )
        return Finding.fault("data-without-backup", f"service {gap.service} in {self.cluster}", str(gap), cure)

    def annotate(self, volumes: tuple[VolumeStatus, ...]) -> tuple[VolumeStatus, ...]:
        return tuple(replace(volume, backup=self.backups.get(volume.name)) for volume in volumes)

    def to_dict(self) -> dict[str, Any]:
        return {
            "cluster": self.cluster,
            "repository_faults": [fault.text for fault in self.faults],
            "other_writers": {whose: last.time for whose, last in self.other_writers.items()},
            "no_backup": self.gaps and [asdict(gap) for gap in self.gaps],
        }


def observe(ctx: Context, view: ClusterView) -> ClusterBackups | None:
    """Return None for a cluster without volume backups."""
    cluster, volumes = view.cluster, view.volumes
    if not (wanted := cluster.backup.volumes):
        return None
    due = [one for one in volumes if one.home and needs_backup(one.name, one.services, wanted.excluded)]
    cures: dict[str, str] = {}

    def ask(host: str) -> dict[str, Attempt]:
        try:
            return {} if off_limits(ctx, host) else read_attempts(ctx, host)
        except HostError as error:
            if error.fault is HostFault.COMMAND:  # such as a script that a failed update has not installed
                cures[host] = error.next_step
            return {one.name: Attempt(error=error.brief) for one in due}

    attempts, catalog = in_parallel(ask, sorted({one.home for one in due})), read_catalog(ctx, cluster.id)
    compare = partial(compare_backups, catalog=catalog, interval=wanted.seconds, now=time(), at_home=wanted.chosen)
    found = {one.name: compare(one, **attempts[one.home].get(one.name, Attempt())._asdict()) for one in due}
    for one in due:
        if cure := _cure(cluster, catalog) or cures.get(one.home):
            found[one.name] = replace(found[one.name], next_step=cure)
    others = catalog.other_writers([volume.copy for volume in volumes], time()) if wanted.url else {}
    faults = (*_faults(ctx, cluster, catalog), *_state_faults(ctx, cluster))
    return ClusterBackups(cluster.name, found, faults, _gaps(ctx, cluster), others)


def _state_faults(ctx: Context, cluster: ClusterSpec) -> Iterator[Finding]:
    """Ask each manager, because only the leader takes these backups."""

    def ask(host: str) -> str:
        with suppress(HostError):  # the row of the host has the fault
            return BACKUP.run(connect_quietly(ctx, host), "state_error").strip()
        return ""

    hosts = [host for host in cluster.managers if (role := FEATURE.spec(ctx.fleet, host)) and role.state]
    for host, error in in_parallel(ask, [host for host in hosts if not off_limits(ctx, host)]).items():
        if error:
            cure = Cure(Look(f"correct that on {host}"), "; its timer tries again within 5 minutes")
            text = f"the state of {cluster.name} gets no backup: {error}"
            yield Finding.fault("state-backup-failed", f"cluster {cluster.name}", text, cure)


def _gaps(ctx: Context, cluster: ClusterSpec) -> list[Gap] | None:
    try:
        with ReachableManagers(ctx, cluster.id).open(None) as manager:
            swarm = observe_swarm(manager[0], ctx.fleet, cluster.id) if manager else None
    except ClusterError, HostError:
        return None
    return observe_gaps(ctx, cluster.id, swarm) if swarm else None


def compare_backups(
    volume: VolumeStatus, catalog: Catalog, interval: int, now: float, since: int, error: str, *, at_home: bool = False
) -> BackupStatus:
    """Check that each place has a recent backup.

    :param since: when the volume came to its host, or the configuration changed. The next backup may be under way.
    :param error: of the last attempt.
    :param at_home: a keeper on the volume's own host counts too.
    """
    limit = now - 1.5 * interval - _GRACE_SECONDS
    ignored = "" if at_home else volume.home
    places = [place for place in catalog.asked if place != ignored]
    own = [one for one in catalog.current(volume.name, volume.copy) if one.place != ignored]
    late = [place for place in places if not any(one.place == place and one.taken >= limit for one in own)]
    status = BackupStatus(error=error, unasked=tuple(sorted({*catalog.silent} - {volume.home})))
    if late and (since < limit or (error and not error.startswith(_LOCK_WAIT))):
        fault = f"its backup on {', '.join(late)} is overdue"
        status = replace(status, fault=fault, next_step=_cure_for_size(volume, error))
    elif not places or (status.unasked and places == [volume.home]):
        status = _without_places(volume, status)
    if own and own[-1].taken > now + _GRACE_SECONDS:  # it would pass for the latest one, whatever comes after it
        status = replace(
            status,
            fault=f"its backup on {own[-1].place} has a time in the future, {own[-1].time}",
            next_step=f"compare the clocks of {volume.home} and this machine. If the time of the backup is wrong, "
            f"delete it from each repository with `restic forget`; `metalswarm volume snapshots {volume.name}` has "
            "the IDs",
        )
    return replace(status, time=own[-1].time, age=max(0, int(now - own[-1].taken))) if own else status


def _without_places(volume: VolumeStatus, status: BackupStatus) -> BackupStatus:
    cure = f"bring {' or '.join(status.unasked)} back into service"
    step = f"{cure}, or name another place in backup.volumes.to of {volume.cluster}" if status.unasked else ""
    return replace(status, fault="no repository on another host answers", next_step=step)


def _cure_for_size(volume: VolumeStatus, error: str) -> str:
    """Return the advice for a volume that is too large for its pause or its disk; empty for any other error."""
    key, again = f"clusters.{volume.cluster}.backup.volumes", f"`metalswarm volume backup {volume.name}`"
    exclude = f"If it needs no backup, add `{volume.name}` to `{key}.exclude`"
    if slow := _TOO_SLOW.search(error):
        return (
            f"if its clients can wait that long, set `{key}.max_pause: {6 * float(slow[1]):g}` in the stack file, and "
            f"run `pulumi up` and {again}. For a database, a command under `{key}.dump` needs no pause. {exclude}"
        )
    if "(backup.volumes.reserve)" in error:
        return (
            f"make room on Docker's disk of {volume.home} for a copy of the volume, and run {again}. To leave less "
            f"space free, set `{key}.reserve`. {exclude}"
        )
    return ""


def _cure(cluster: ClusterSpec, catalog: Catalog) -> str:
    """Return the advice for a URL that cannot be listed; empty otherwise."""
    wanted = cluster.backup.volumes
    return cure_at_url(catalog.silent.get(wanted.server, "")) if wanted and wanted.url else ""


def _faults(ctx: Context, cluster: ClusterSpec, catalog: Catalog) -> Iterator[Finding]:
    for place, why in catalog.silent.items():
        if not (place in ctx.fleet.hosts and off_limits(ctx, place)):  # the row of the host has the fault, or the hold
            what = f"the backups of {cluster.name} on {place} cannot be listed: {why}"
            look = Look(f"look at the backup server on {place}, and at the network")
            cure = Cure.from_text(_cure(cluster, catalog)) or Cure(look)
            yield Finding.fault("repository-silent", f"repository {place}", what, cure)
    for place, fault in catalog.faults.items():
        what = f"the backup repository of {cluster.name} on {place}: {fault}"
        if fault == _FULL:
            key = f"clusters.{cluster.name}.backup.volumes"
            room = Look(f"make room on {place}, or name hosts with larger disks or a URL in `{key}.to`")
            code, cure = "repository-full", Cure(room, remark=f". To keep fewer backups, lower `{key}.keep`")
        else:
            check = Run.on_host(catalog.asked[place], "systemctl start metalswarm-backup-check")
            code, cure = "repository-faulty", Cure("correct that, then run ", check)
        yield Finding.fault(code, f"repository {place}", what, cure)
