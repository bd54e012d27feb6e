"""Edits that replace dead hosts and enlarge pools, from what `metalswarm status` finds. No I/O."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass
from math import ceil

from metalswarm.cluster.preview import names_in_short
from metalswarm.commands.proposals.backups import (
    is_leaving,
    replace_keeper,
    restore_volumes,
    volumes_on,
    without_backup,
)
from metalswarm.commands.proposals.draft import Draft
from metalswarm.commands.proposals.takeover import name_constraints, propose_fence
from metalswarm.commands.status.report import NO_JUMP, FleetStatus, HostStatus
from metalswarm.errors import InputError, PlanRefused
from metalswarm.settings.spec import ClusterSpec, Purpose
from metalswarm.settings.validate import natural

__all__ = ["Finding", "heal"]

_SILENT = "does not answer"
# The states of a host that is slow, or that keeps this workstation out.
_UNASKED = ("not asked", "not examined")


@dataclass(frozen=True)
class Finding:
    """Fault that an edit of the settings can heal.

    :ivar what: the fault.
    :ivar edits: what the draft changes, a line each; empty if nothing can be done.
    """

    what: str
    edits: tuple[str, ...] = ()


def heal(
    draft: Draft, found: FleetStatus, named: Collection[str] = (), *, restores: bool = False, powered_off: bool = False
) -> list[Finding]:
    """Edit the draft, and return the reasons.

    Nothing is proposed while an update runs, or if most running hosts are unreachable: then the network is the fault.

    :param named: replace only these hosts, whatever their state.
    :param restores: the operator has named them, so their volumes may be restored from backups.
    :param powered_off: the operator says that they are off.
    :raises InputError: one of them is not in service.
    :raises PlanRefused: they cannot be replaced now.
    """
    running = [host for host in found.hosts.values() if _should_answer(host)]
    dead = [host for host in running if host.ready.state == "unreachable"]
    unasked = [host for host in running if host.ready.state in _UNASKED]
    obstacles = {
        "an update is running": found.updating,
        "a cluster has lost its quorum": found.lost,
        "most running hosts do not answer": (len(dead) + len(unasked)) * 2 > len(running),
    }
    obstacle = next((reason for reason, applies in obstacles.items() if applies), "")
    draft.faulty = [name for name, host in found.hosts.items() if not host.good or name in named]
    draft.hardware = {name: host.hardware.state for name, host in found.hosts.items()}
    if named:
        # An update has refused to strand the volumes of these.
        gone = {name for name in named if restores and is_leaving(draft, name) and volumes_on(found, name)}
        _check_named(draft, found, sorted({*named} - gone), obstacle)
        findings = {
            name: _restored(draft, found, name)
            if name in gone
            else _requested(draft, found, found.hosts[name], restores)
            for name in sorted({*named}, key=natural)
        }
        return [_fenced(draft, found, name, finding, powered_off) for name, finding in findings.items()]
    if obstacle:
        return []
    dead.sort(key=lambda host: natural(host.host))
    unknown = [Finding(doubt) for host in dead if (doubt := _doubt_of_death(host))]
    dead = [host for host in dead if not _doubt_of_death(host)]
    dark = [
        Finding(f"{name} is off. If `pulumi up --refresh` cannot switch it on, run `metalswarm heal {name}`")
        for name, host in found.hosts.items()
        if host.power.state == "off" and host.power.good is False and host.cluster
    ]
    replaced = [_fenced(draft, found, host.host, _replaced(draft, found, host), powered_off=False) for host in dead]
    return [*replaced, *unknown, *dark, *_enlarged(draft, found)]


def _doubt_of_death(host: HostStatus) -> str:
    """Return why a silent host is replaced only if the operator names it; empty if it counts as dead."""
    name = host.host
    if host.power.state == NO_JUMP:
        return f"{name} does not answer, and may only be off: the jump host of its BMC has failed, so it stays"
    if host.power.state == "on" and host.swarm.good:
        return (
            f"{name} does not answer over SSH, but its swarm reports it as ready, so it stays. Check its sshd, and "
            f"whether it has banned this machine. To power it off and replace it, run `metalswarm heal {name}`"
        )
    return ""


def _requested(draft: Draft, status: FleetStatus, host: HostStatus, restores: bool) -> Finding:
    """Replace a named host, unless it may be at work: an update cuts the power of a leaver that it cannot reach."""
    if host.ready.state in _UNASKED and host.power.state != "off" and host.swarm.good is not False:
        return Finding(
            f"{host.host} could not be asked ({host.ready.detail}), so it stays. Run `metalswarm status {host.host}`. "
            "If the host is hung, power it off, and run this command again"
        )
    return _replaced(draft, status, host, restores)


def _fenced(draft: Draft, status: FleetStatus, name: str, finding: Finding, powered_off: bool) -> Finding:
    """Add what must happen before other hosts take over."""
    if not finding.edits:
        return finding
    steps = (*propose_fence(draft, status, name, powered_off=powered_off), *name_constraints(draft, status, name))
    return Finding(finding.what, (*finding.edits, *steps))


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
    return host.ready.good is not None and host.power.state != "off"


def _restored(draft: Draft, found: FleetStatus, name: str) -> Finding:
    data = volumes_on(found, name)
    if (lacking := without_backup(data, name)) == [one.name for one in data]:
        return Finding(f"{name} is out of service, and no backup can replace {names_in_short(lacking)}")
    return Finding(f"{name} is out of service", tuple(restore_volumes(draft, data, name)))


def _replaced(draft: Draft, found: FleetStatus, dead: HostStatus, restores: bool = False) -> Finding:
    name, spec = dead.host, draft.fleet.hosts.get(dead.host)
    answers = dead.power.state != "off" and dead.ready.state != "unreachable"
    what = f"{name} still runs" if answers else f"{name} does not answer, power: {dead.power.state}"
    if spec is None:
        return Finding(f"{what}. It is no longer in a pool, so `pulumi up` removes it")
    if spec.protected:
        return Finding(f"{what}. It is protected, so it stays")
    if dead.swarm.state == "no answer":
        return Finding(f"{what}. No Swarm manager reports which volumes it has, so it stays")
    volumes = [] if answers else volumes_on(found, name)
    lacking = without_backup(volumes, name)
    if data := [one for one in lacking if not (restores and f"{name}/{one}" in draft.fleet.limits.abandon)]:
        return Finding(
            f"{what}. It has the only current copy of {names_in_short(data)}, so it stays. If it cannot be repaired, "
            "set `hold: dead` and `evict: true` for it, and run `pulumi up`, which shows the choices for its data"
        )
    if volumes and not restores:
        return Finding(
            f"{what}. It has the only current copy of {names_in_short([one.name for one in volumes])}, so it stays. "
            f"To restore the last backup on another host, and lose later writes, run `metalswarm heal {name}`"
        )
    hold = ("hosts", name)
    if spec.purpose is Purpose.FREE:
        draft.more[*hold, "hold"] = _SILENT
        return Finding(what, (f"{name}: is on hold",))
    cluster = draft.fleet.clusters[spec.cluster] if spec.cluster else None
    racks = draft.manager_racks(cluster, spec) if cluster and spec.is_manager else None
    joining = draft.grow(spec.pool, 1, racks=racks)
    edits = draft.describe(joining, spec.pool)
    if cluster and (spec.is_manager or spec.is_consul_server or spec.is_container_manager):
        new = joining[0].host.name if joining else _promotable(draft, found, cluster, racks or {})
        if new:
            draft.replace_manager(cluster, name, new)
            edits.append(f"{cluster.name}: {new} replaces {name} as manager")
        elif volumes:
            edits.append(f"{cluster.name}: has one manager fewer until {name} returns, because no host can replace it")
        else:
            return Finding(f"{what}. No other host can become a manager of {cluster.name}")
    elif not (joining or volumes):
        if answers or not (restores or _keeps_backups(draft, name)):
            return Finding(f"{what}. No free server fits into {spec.pool}")
        edits.append(f"{spec.pool}: has one host fewer until {name} returns, because no free server fits")
    edits += replace_keeper(draft, name, [one.host.name for one in joining])
    edits += restore_volumes(draft, volumes, name)
    if answers:
        # Eviction would neither drain it nor move its volumes.
        leaves = (
            f"{name}: moves to the pool {draft.release(spec)}. Set its `hold` after the update, until it is repaired"
        )
        return Finding(what, (*edits, leaves))
    draft.more[*hold, "hold"] = _SILENT
    if cluster:
        draft.more[*hold, "evict"] = True
    leaves = " and evicted" if cluster else ""
    return Finding(what, (*edits, f"{name}: will be put on hold{leaves}. Remove `hosts.{name}` after its repair"))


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


def _enlarged(draft: Draft, found: FleetStatus) -> Iterator[Finding]:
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
            yield Finding(what, tuple(draft.describe(joining, pool)))
        else:
            yield Finding(f"{what}. No free server fits")
