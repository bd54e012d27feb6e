"""Local volumes of a cluster, as its hosts have them."""

from collections.abc import Iterator
from dataclasses import asdict, dataclass, replace
from enum import StrEnum
from typing import Any

from metalswarm.advice import UP
from metalswarm.compose.services.volumes import Consumer
from metalswarm.context import Context
from metalswarm.docker.api import DockerApi
from metalswarm.model.finding import Cure, Finding, Look, Run
from metalswarm.settings.spec import ClusterSpec
from metalswarm.volumes.decisions.doubts import Doubt, refusal
from metalswarm.volumes.inspecting.review import Review, review
from metalswarm.volumes.records.observe import observe
from metalswarm.volumes.stock.census import measure_copies, take_census
from metalswarm.volumes.stock.census_spec import DATA


class VolumeState(StrEnum):
    BOUND = "bound"
    UNUSED = "unused"
    NOT_YET = "not bound yet"
    NOT_BOUND = "not bound"
    MOVING = "moving"
    MISSING = "missing"
    DIVERGED = "diverged"
    UNKNOWN = "unknown"


@dataclass(frozen=True)
class BackupStatus:
    """The last backup of a volume's current data that is not on its own host.

    :ivar time: empty without one.
    :ivar age: in seconds.
    :ivar error: of the last attempt.
    :ivar unasked: places that have not answered, and may have a newer one.
    :ivar next_step: empty if another backup cures the fault.
    """

    time: str = ""
    age: int | None = None
    fault: str = ""
    error: str = ""
    unasked: tuple[str, ...] = ()
    next_step: str = ""

    def __str__(self) -> str:
        if self.age is None:
            return "unknown" if self.unasked else "none yet"
        size, unit = (86400, "days") if self.age >= 2 * 86400 else (3600, "h") if self.age >= 7200 else (60, "min")
        return f"{self.age // size} {unit} ago{', last attempt failed' if self.error else ''}"


@dataclass(frozen=True)
class VolumeStatus:
    """A named local volume.

    :ivar hosts: those that have its current data, or may have it.
    :ivar stale: hosts with a copy that no container can mount.
    :ivar fault: follows the volume's name; empty without one.
    :ivar consumers: the services, as they are deployed.
    :ivar home, copy: host and ID of the current copy; empty if it is not bound.
    :ivar backup: None if the configuration wants none.
    """

    name: str
    cluster: str
    hosts: tuple[str, ...]
    services: tuple[str, ...] = ()
    state: VolumeState = VolumeState.BOUND
    stale: tuple[str, ...] = ()
    fault: str = ""
    next_step: str = ""
    home: str = ""
    copy: str = ""
    backup: BackupStatus | None = None
    consumers: tuple[Consumer, ...] = ()

    def problems(self) -> Iterator[Finding]:
        subject = f"volume {self.name} in {self.cluster}"
        if self.fault:
            code = f"volume-{self.state.name.lower().replace('_', '-')}"
            yield Finding.fault(code, subject, f"{subject}: {self.fault}", Cure.from_text(self.next_step))
        # Only a restore or a consent lets the backups of a missing volume go on.
        if self.backup and self.backup.fault and not (self.fault and self.state is VolumeState.MISSING):
            text = ": ".join(filter(None, (subject, self.backup.fault, self.backup.error)))
            yield Finding.fault("backup-fails", subject, text, Cure.from_text(self.backup.next_step) or self._backup())

    def _backup(self) -> Cure:
        if self.state is VolumeState.UNKNOWN:
            heal = Run("metalswarm heal", self.home)
            return Cure(Look(f"bring {self.home} back into service"), remark=t". If it is dead, run {heal}")
        return Cure(t"run {Run('metalswarm volume backup', self.name)}, which names the cause if it fails")

    def to_dict(self) -> dict[str, Any]:
        return {
            key: value
            for key, value in asdict(self).items()
            if key not in ("consumers", "home", "copy") and value is not None
        }


def observe_volumes(ctx: Context, cluster: ClusterSpec, api: DockerApi) -> tuple[VolumeStatus, ...]:
    """Ask a manager, and all members if the cluster has a volume."""
    seen = observe(api, ctx.fleet, cluster.id)
    now = review(ctx, cluster.id, seen, seen.managed())
    if not now.groups and any(one.written for one in seen.consumers):
        now = replace(now, census=take_census(ctx, cluster.hosts))
    found = list(compare_volumes(cluster.name, now, can_bind=cluster.has_stacks))
    if doubted := [one.name for one in found if one.name in now.doubts and not one.next_step]:
        doubts = [now.doubts[name] for name in doubted]
        usage = measure_copies(ctx, [copy for one in doubts for copy in one.copies])
        step = refusal(doubts, usage, ctx.fleet.limits).next_step  # one edit answers all doubts
        found = [
            replace(one, fault=now.doubts[one.name].reason(usage), next_step=step) if one.name in doubted else one
            for one in found
        ]
    return tuple(found)


def compare_volumes(cluster: str, now: Review, *, can_bind: bool = True) -> Iterator[VolumeStatus]:
    """Describe each volume that is bound, that a service writes, or that was bound before.

    :param can_bind: `pulumi up --refresh` binds services, because the cluster has Docker stacks.
    """
    for name in _volume_names(now):
        status, binding = _whereabouts(cluster, now, name), now.seen.bindings.get(name)
        if now.is_deleted(name):
            continue
        if binding and binding.is_moving:
            yield _as_moving(status, binding.host, now, can_bind=can_bind)
        elif name in now.doubts:
            yield _as_doubted(status, now.doubts[name])
        elif name in now.found:
            yield _as_located(status, now, can_bind=can_bind)
        elif binding and can_bind:
            fault = f"is bound to {binding.host}, but its services have several replicas or run on every host"
            yield replace(status, fault=fault, next_step=f"{UP}, which restores the services")
        elif not now.census.is_remote(name, now.census.stocks):
            yield _as_unbound(status, now)


def _volume_names(now: Review) -> list[str]:
    bindable = {name for group in now.groups for name in group.volumes}
    written = {name for service in now.seen.consumers for name in service.written}
    copies = (copy for stock in now.census.stocks.values() for copy in stock.copies)
    once_bound = {copy.volume for copy in copies if copy.marker and copy.filled}
    return sorted({*now.seen.bindings, *bindable, *written, *once_bound})


def _whereabouts(cluster: str, now: Review, name: str) -> VolumeStatus:
    """Return the hosts and services of a volume, before its state is judged."""
    consumers = tuple(consumer for consumer in now.seen.consumers if name in consumer.volumes)
    services = tuple(consumer.name for consumer in consumers)
    stale = tuple(dict.fromkeys(copy.host for copy in now.census.copies(name) if copy.kind is not DATA))
    hosts = _hosts_with_data(now, name, services)
    status = VolumeStatus(name, cluster, hosts, services, VolumeState.NOT_BOUND, stale, consumers=consumers)
    binding = now.seen.bindings.get(name)
    if binding and not now.census.is_remote(name, [binding.host]):
        return replace(status, home=binding.host, copy=binding.copy)
    return status


def _hosts_with_data(now: Review, name: str, services: tuple[str, ...]) -> tuple[str, ...]:
    if name in now.doubts:
        return now.doubts[name].hosts
    if name in now.found:
        return (now.found[name].host,)
    reporting = {copy.host for copy in now.census.copies(name, DATA) if copy.filled}
    return tuple(sorted(reporting | now.seen.used_on(services)))


def _as_moving(status: VolumeStatus, host: str, now: Review, *, can_bind: bool) -> VolumeStatus:
    next_step = f"{_binding_update(status.cluster, can_bind=can_bind)}, which continues"
    if host in now.census.silent:
        next_step = f"bring {host} back into service, and {next_step}. If it is dead, run `metalswarm heal {host}`"
    return replace(
        status,
        hosts=(host,),
        state=VolumeState.MOVING,
        fault=f"its move has not finished; the data is on {host}",
        next_step=next_step,
    )


def _as_doubted(status: VolumeStatus, doubt: Doubt) -> VolumeStatus:
    if doubt.missing:
        state = VolumeState.MISSING
    elif doubt.copies:
        state = VolumeState.DIVERGED
    else:
        state = VolumeState.UNKNOWN
    return replace(status, state=state, fault=doubt.why)


def _as_located(status: VolumeStatus, now: Review, *, can_bind: bool) -> VolumeStatus:
    """Judge a volume whose host is known, by whether the swarm keeps its services there."""
    found, binding = now.found[status.name], now.seen.bindings.get(status.name)
    if fault := now.unsettled(status.name):
        consent = now.consent_to_loss(status.name)
        if can_bind or (consent and status.services):
            update = _binding_update(status.cluster, can_bind=can_bind)
            status = replace(status, fault=fault, next_step=_bind_step(update, consent))
        is_gone = binding is not None and (found.lost or found.host != binding.host)
        return replace(status, state=VolumeState.MISSING if is_gone else VolumeState.NOT_YET)
    if found.host not in now.census.stocks:
        return replace(status, state=VolumeState.UNKNOWN)  # the row of its host has the fault, or the hold
    return replace(status, state=VolumeState.BOUND if status.services else VolumeState.UNUSED)


def _bind_step(update: str, consent: str) -> str:
    if not consent:
        return f"{update}, which binds it"
    return (
        f"{update}, which GIVES UP THE MISSING DATA, because `limits.abandon` allows that. To restore it instead, "
        f"remove `{consent}` from `limits.abandon` in the stack file, and run `metalswarm status` again"
    )


def _as_unbound(status: VolumeStatus, now: Review) -> VolumeStatus:
    is_bindable = any(status.name in group.volumes for group in now.groups)
    return replace(status, state=VolumeState.NOT_YET if is_bindable else VolumeState.NOT_BOUND)


def _binding_update(cluster: str, *, can_bind: bool) -> str:
    """Return the advice for an update that looks at the volumes."""
    if can_bind:
        return UP
    # Without a Docker stack, a refresh does not look at the volumes.
    return f"add a Docker stack to {cluster} or change any other setting, then run `pulumi up`"
