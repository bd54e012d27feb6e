"""Edits that replace dead hosts and enlarge pools, from what `metalswarm status` finds. No I/O."""

from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass
from math import ceil

from metalswarm.cluster.consents import without_used
from metalswarm.cluster.preview import names_in_short
from metalswarm.commands.proposals.backups import (
    is_leaving,
    replace_keeper,
    restore_volumes,
    volumes_on,
    without_backup,
)
from metalswarm.commands.proposals.draft import Draft
from metalswarm.commands.proposals.takeover import Precondition, name_constraints, propose_fence
from metalswarm.commands.status.findings import Code, HostStatus
from metalswarm.commands.status.report import FleetStatus
from metalswarm.errors import InputError, PlanRefused
from metalswarm.settings.spec import ClusterSpec, HostSpec, Purpose
from metalswarm.settings.validate import natural
from metalswarm.volumes.inspecting.status import VolumeStatus

_HOLD_REASON = "does not answer"
# Codes of a host that is slow, or that keeps this workstation out.
_UNASKED = (Code.NOT_ASKED, Code.NOT_EXAMINED)


@dataclass(frozen=True)
class Proposal:
    """A fault, with the edits of the settings that heal it.

    :ivar what: the fault.
    :ivar edits: what the draft changes, a line each; empty if nothing can be done.
    :ivar manual_steps: what the operator must do before the update.
    """

    what: str
    edits: tuple[str, ...] = ()
    manual_steps: tuple[str, ...] = ()


def next_step_after(proposals: Iterable[Proposal]) -> str:
    """Return the advice that follows the written edits."""
    steps = [step for proposal in proposals for step in proposal.manual_steps]
    return f"{', then '.join([*steps, 'review the diff'])}. Then run `pulumi preview` and `pulumi up`"


def heal(
    draft: Draft, found: FleetStatus, named: Collection[str] = (), *, restores: bool = False, powered_off: bool = False
) -> list[Proposal]:
    """Edit the draft, and return the reasons.

    Nothing is proposed while an update runs, or if most running hosts are unreachable: then the network is the fault.

    :param named: replace only these hosts, whatever their state.
    :param restores: the operator has named them, so their volumes may be restored from backups.
    :param powered_off: the operator says that they are off.
    :raises InputError: one of them is not in service.
    :raises PlanRefused: they cannot be replaced now.
    """
    draft.faulty = [name for name, host in found.hosts.items() if not host.good or name in named]
    draft.answering = [name for name, host in found.hosts.items() if host.ready.good and name not in named]
    draft.hardware = {name: host.hardware.state for name, host in found.hosts.items()}
    if named:
        return _heal_named(draft, found, set(named), restores=restores, powered_off=powered_off)
    if _obstacle(found):
        return []
    return [*_heal_unreachable(draft, found), *_switched_off(found), *_enlarged(draft, found)]


def _obstacle(status: FleetStatus) -> str:
    """Return why no host may be replaced now; empty without a reason."""
    if status.updating:
        return "an update is running"
    if status.lost:
        return "a cluster has lost its quorum"
    running = [host for host in status.hosts.values() if _should_answer(host)]
    silent = [host for host in running if host.ready.code in (Code.UNREACHABLE, *_UNASKED)]
    return "most running hosts do not answer" if len(silent) * 2 > len(running) else ""


def _heal_named(
    draft: Draft, status: FleetStatus, named: set[str], *, restores: bool, powered_off: bool
) -> list[Proposal]:
    # An update has refused to strand the volumes of these.
    gone = {name for name in named if restores and is_leaving(draft, name) and volumes_on(status, name)}
    _check_named(draft, status, sorted(named - gone), _obstacle(status))
    proposals = {}
    for name in sorted(named, key=natural):
        if name in gone:
            proposals[name] = _restored(draft, status, name)
        else:
            proposals[name] = _requested(draft, status, status.hosts[name], restores)
    return [_fenced(draft, status, name, proposal, powered_off) for name, proposal in proposals.items()]


def _heal_unreachable(draft: Draft, status: FleetStatus) -> list[Proposal]:
    unreachable = [
        host for host in status.hosts.values() if _should_answer(host) and host.ready.code == Code.UNREACHABLE
    ]
    replaced, doubtful = [], []
    for host in sorted(unreachable, key=lambda host: natural(host.host)):
        if doubt := _doubt_of_death(host):
            doubtful.append(Proposal(doubt))
        else:
            replaced.append(_fenced(draft, status, host.host, _replaced(draft, status, host), powered_off=False))
    return [*replaced, *doubtful]


def _switched_off(status: FleetStatus) -> Iterator[Proposal]:
    for name, host in status.hosts.items():
        if host.power.code == Code.OFF and host.power.good is False and host.cluster:
            yield Proposal(f"{name} is off. If `pulumi up --refresh` cannot switch it on, run `metalswarm heal {name}`")


def _doubt_of_death(host: HostStatus) -> str:
    """Return why a silent host is replaced only if the operator names it; empty if it counts as dead."""
    name = host.host
    if host.power.code == Code.NO_JUMP:
        return f"{name} does not answer, and may only be off: the jump host of its BMC has failed, so it stays"
    if host.power.code == Code.ON and host.swarm.good:
        return (
            f"{name} does not answer over SSH, but its swarm reports it as ready, so it stays. Check its sshd, and "
            f"whether it has banned this machine. To power it off and replace it, run `metalswarm heal {name}`"
        )
    return ""


def _requested(draft: Draft, status: FleetStatus, host: HostStatus, restores: bool) -> Proposal:
    """Replace a named host, unless it may be at work: an update cuts the power of a leaver that it cannot reach."""
    if host.ready.code in _UNASKED and host.power.code != Code.OFF and host.swarm.good is not False:
        return Proposal(
            f"{host.host} could not be asked ({host.ready.detail}), so it stays. Run `metalswarm status {host.host}`. "
            "If the host is hung, power it off, and run this command again"
        )
    return _replaced(draft, status, host, restores)


def _fenced(draft: Draft, status: FleetStatus, name: str, proposal: Proposal, powered_off: bool) -> Proposal:
    """Add what must happen before other hosts take over."""
    if not proposal.edits:
        return proposal
    steps = (*propose_fence(draft, status, name, powered_off=powered_off), *name_constraints(draft, status, name))
    manual = tuple(step.step for step in steps if isinstance(step, Precondition))
    return Proposal(proposal.what, (*proposal.edits, *map(str, steps)), manual)


def _check_named(draft: Draft, found: FleetStatus, named: Collection[str], obstacle: str) -> None:
    serving = [
        name
        for name, host in draft.fleet.hosts.items()
        if name in found.hosts and host.purpose is not Purpose.FREE and not (host.hold or host.lost)
    ]
    if unknown := [name for name in named if name not in serving]:
        raise InputError([f"HOST = {name}: is not in service; allowed: {names_in_short(serving)}" for name in unknown])
    if obstacle:
        raise PlanRefused(f"no host is replaced while {obstacle}", next_step="run `metalswarm status`")


def _should_answer(host: HostStatus) -> bool:
    """Return True if a host was asked by SSH and is not known to be off. An update switches on a host that is off."""
    return host.ready.good is not None and host.power.code != Code.OFF


def _restored(draft: Draft, found: FleetStatus, name: str) -> Proposal:
    data = volumes_on(found, name)
    if (lacking := without_backup(data, name)) == [one.name for one in data]:
        return Proposal(f"{name} is out of service, and no backup can replace {names_in_short(lacking)}")
    return Proposal(f"{name} is out of service", tuple(restore_volumes(draft, data, name, found.used_consents)))


def _replaced(draft: Draft, found: FleetStatus, dead: HostStatus, restores: bool = False) -> Proposal:
    name, spec = dead.host, draft.fleet.hosts.get(dead.host)
    answers = dead.power.code != Code.OFF and dead.ready.code != Code.UNREACHABLE
    what = f"{name} still runs" if answers else f"{name} does not answer, power: {dead.power.state}"
    if spec is None:
        return Proposal(f"{what}. It is no longer in a pool, so `pulumi up` removes it")
    volumes = [] if answers else volumes_on(found, name)
    try:
        return Proposal(what, _Replacement(draft, found, spec, volumes, answers, restores).propose())
    except _HostStays as reason:
        return Proposal(f"{what}. {reason}")


class _HostStays(Exception):
    """The reason why a host is not replaced."""


@dataclass(frozen=True)
class _Replacement:
    """The edits that take one host out of service.

    :ivar volumes: those that cannot be moved, because the host is dead.
    :ivar answers: the host still runs.
    :ivar restores: its volumes may be restored from backups.
    """

    draft: Draft
    status: FleetStatus
    host: HostSpec
    volumes: list[VolumeStatus]
    answers: bool
    restores: bool

    def propose(self) -> tuple[str, ...]:
        """Edit the draft, and describe the edits.

        :raises _HostStays: a rule forbids the replacement.
        """
        draft, name = self.draft, self.host.name
        if self.host.protected:
            raise _HostStays("It is protected, so it stays")
        self._refuse_data_loss()
        if self.host.purpose is Purpose.FREE:
            draft.more["hosts", name, "hold"] = _HOLD_REASON
            return (f"{name}: is on hold",)
        joining, edits = self._find_successor()
        edits += replace_keeper(draft, name, joining)
        edits += restore_volumes(draft, self.volumes, name, self.status.used_consents)
        return (*edits, self._take_out_of_service())

    def _refuse_data_loss(self) -> None:
        name = self.host.name
        if self.status.hosts[name].swarm.code == Code.NO_ANSWER:
            raise _HostStays("No Swarm manager reports which volumes it has, so it stays")
        abandoned = without_used(self.draft.fleet, self.status.used_consents).limits.abandon if self.restores else ()
        if unsaved := [volume for volume in without_backup(self.volumes, name) if f"{name}/{volume}" not in abandoned]:
            raise _HostStays(
                f"It has the only current copy of {names_in_short(unsaved)}, so it stays. If it cannot be repaired, "
                "set `hold: dead` and `evict: true` for it, and run `pulumi up`, which shows the choices for its data"
            )
        if self.volumes and not self.restores:
            volumes = names_in_short([volume.name for volume in self.volumes])
            raise _HostStays(
                f"It has the only current copy of {volumes}, so it stays. "
                f"To restore the last backup on another host, and lose later writes, run `metalswarm heal {name}`"
            )

    def _find_successor(self) -> tuple[list[str], list[str]]:
        """Return the free server that joins the pool, if one fits, and the descriptions of the edits."""
        draft, host = self.draft, self.host
        cluster = draft.fleet.clusters.get(host.cluster or "")
        racks = draft.manager_racks(cluster, host) if cluster and host.is_manager else None
        servers = draft.grow(host.pool, 1, racks=racks)
        joining, edits = [server.host.name for server in servers], draft.describe(servers, host.pool)
        if cluster and (host.is_manager or host.is_consul_server or host.is_container_manager):
            edits.append(self._replace_manager(cluster, joining, racks or {}))
        elif not (joining or self.volumes):
            edits.append(self._shrink_pool())
        return joining, edits

    def _replace_manager(self, cluster: ClusterSpec, joining: list[str], racks: Mapping[str | None, float]) -> str:
        name = self.host.name
        successor = joining[0] if joining else _promotable(self.draft, self.status, cluster, racks)
        if successor:
            self.draft.replace_manager(cluster, name, successor)
            return f"{cluster.name}: {successor} replaces {name} as manager"
        if self.volumes:
            return f"{cluster.name}: has one manager fewer until {name} returns, because no host can replace it"
        raise _HostStays(f"No other host can become a manager of {cluster.name}")

    def _shrink_pool(self) -> str:
        name, pool = self.host.name, self.host.pool
        if self.answers or not (self.restores or _keeps_backups(self.draft, name)):
            raise _HostStays(f"No free server fits into {pool}")
        return f"{pool}: has one host fewer until {name} returns, because no free server fits"

    def _take_out_of_service(self) -> str:
        name = self.host.name
        if self.answers:
            # Eviction would neither drain it nor move its volumes.
            pool = self.draft.release(self.host)
            return f"{name}: moves to the pool {pool}. Set its `hold` after the update, until it is repaired"
        self.draft.more["hosts", name, "hold"] = _HOLD_REASON
        fate = "put on hold"
        if self.host.cluster:
            self.draft.more["hosts", name, "evict"] = True
            fate += " and evicted"
        return f"{name}: will be {fate}. Remove `hosts.{name}` after its repair"


def _keeps_backups(draft: Draft, host: str) -> bool:
    backups = (cluster.backup.volumes for cluster in draft.fleet.clusters.values())
    return any(host in spec.keepers for spec in backups if spec)


def _promotable(draft: Draft, found: FleetStatus, cluster: ClusterSpec, racks: Mapping[str | None, float]) -> str:
    """Return the worker that should become a manager; empty if none is in order.

    :param racks: result of :meth:`Draft.manager_racks`.
    """
    workers = set(cluster.workers) - draft.named_hosts(cluster)
    fit = [name for name in workers if (host := found.hosts.get(name)) and name not in draft.faulty and not host.hold]

    def rank(name: str) -> tuple[bool, float]:
        return found.hosts[name].hardware.good is False, racks.get(draft.fleet.hosts[name].rack, 0)

    return min(sorted(fit, key=natural), key=rank, default="")


def _enlarged(draft: Draft, found: FleetStatus) -> Iterator[Proposal]:
    """Yield the pools in which services lack processors or memory."""
    needed: dict[str, dict[str, float]] = {}
    for stack in found.stacks:
        for service in stack.services if stack.in_settings else ():
            if service.shortage:
                needed.setdefault(service.shortage.pool, {})[service.name] = service.shortage.hosts
    for pool, services in needed.items():
        names, number = names_in_short(sorted(services)), ceil(sum(services.values()))
        what = f"{pool} has no room for all tasks of {names}"
        joining = draft.grow(pool, number)
        if joining:
            yield Proposal(what, tuple(draft.describe(joining, pool)))
        else:
            yield Proposal(f"{what}. No free server fits")
