"""Changes that the engine has found in this run, for the summary at the end of a preview."""

from __future__ import annotations

import threading
from collections.abc import Collection
from dataclasses import replace
from pathlib import Path

from metalswarm.actions import Line
from metalswarm.cluster.fleet_plan import FleetPlan
from metalswarm.compose.changes import Plans, StacksUpdate
from metalswarm.providers import process
from metalswarm.review.quiet_settings import describe_quiet_settings
from metalswarm.review.report import Report, changed_settings
from metalswarm.rollout.change import Change, Installed, Operation
from metalswarm.rollout.disks import erased_hosts, reinstalled_hosts
from metalswarm.rollout.services import describe_clusters
from metalswarm.rollout.summary import summarise_fleet
from metalswarm.rollout.unfinished import Built
from metalswarm.settings.codec import plain_values
from metalswarm.settings.spec import OnLeave
from metalswarm.volumes.known import read_known

__all__ = [
    "forget",
    "is_destroy",
    "note_change",
    "note_cluster_change",
    "note_contents",
    "note_deployed",
    "note_installed",
    "note_line",
    "note_plan",
    "note_read",
    "note_released_settings",
    "note_stacks",
    "reinstalled",
    "report",
]

_lock = threading.Lock()
_changes: dict[tuple[str, str, str], Change] = {}
_installed: dict[str, Installed] = {}
_plan = (FleetPlan(), FleetPlan())
_stacks: dict[str, StacksUpdate] = {}
_clusters: dict[tuple[str, str], tuple[str, ...]] = {}
_reads = False
_lines: dict[Line, None] = {}
_contents: dict[str, str] = {}


def note_plan(old: FleetPlan, new: FleetPlan) -> None:
    """Note the settings of the last update and of this one."""
    global _plan
    with _lock:
        _plan = (old, new)


def reinstalled() -> list[str]:
    """Return the hosts that this update reinstalls, as far as the settings tell."""
    with _lock:
        return reinstalled_hosts(*_plan)


def note_released_settings(last: str) -> None:
    """Note the settings of the last update, of which a state of release 4067d1b has only a part in the plan."""
    global _plan
    with _lock:
        old, new = _plan
        if new.settings:  # with `--target`, the engine may leave out the plan
            _plan = (replace(old, settings=last), new)


def note_stacks(cluster: str, last: Plans, now: Plans, notes: Collection[str] = ()) -> None:
    """Note the Docker stacks of a cluster.

    :param cluster: its id.
    :param last: plans of the last update; empty before the first one.
    :param now: result of :meth:`metalswarm.compose.prepare.Prepared.plan`, also without a normal form.
    :param notes: of the prepared stacks.
    """
    with _lock:
        _stacks[cluster] = StacksUpdate(last, now, tuple(notes))


def note_change(change: Change) -> None:
    """Note the change of a resource. For a replacement, the engine also asks for a new resource, which is no news."""
    with _lock:
        key = (change.host, change.resource, change.hook.name if change.hook else "")
        if change.operation is not Operation.CREATE or key not in _changes:
            _changes[key] = change


def note_read() -> None:
    """Note that the engine reads resources in this run."""
    global _reads
    _reads = True


def is_destroy() -> bool:
    """Return True if the engine has neither checked nor read a resource before the end of the program.

    It only does so in `pulumi destroy`, and does not tell a provider about that command.
    """
    return not (_reads or process.has_registered())


def note_deployed(cluster: str, drifted: Collection[str], tried: Collection[str] | None, *, logins: bool) -> None:
    """Add the fields of :class:`StacksUpdate` that only the outputs of the last update show."""
    with _lock:
        if cluster in _stacks:
            unfinished = None if tried is None else tuple(tried)
            _stacks[cluster] = replace(_stacks[cluster], drifted=tuple(drifted), tried=unfinished, logins=logins)


def note_line(line: str) -> None:
    """Note a line for the end of the summary."""
    with _lock:
        _lines[line if isinstance(line, Line) else Line(line)] = None


def note_cluster_change(cluster: str, resource: str, keys: Collection[str]) -> None:
    """Note the update of a resource that belongs to no host.

    :param cluster: its id.
    :param keys: changed inputs and drifted outputs.
    """
    with _lock:
        _clusters[cluster, resource] = tuple(keys)


def note_contents(cluster: str, known: str) -> None:
    """Note what the last update has seen in a cluster that is deleted."""
    with _lock:
        _contents[cluster] = known


def note_installed(host: str, installed: Installed) -> None:
    """Note the system of a host."""
    with _lock:
        _installed[host] = installed


def forget() -> None:
    """Forget all changes, before another preview in the same process."""
    with _lock:
        _changes.clear()
        _installed.clear()
        _stacks.clear()
        _lines.clear()
        _clusters.clear()
        _contents.clear()


def report(built: Built | None = None) -> Report:
    """Describe all changes of this run."""
    built = built or Built()
    with _lock:
        old, new = _plan
        if not new.settings:
            # With `--target`, the engine may leave out the plan. Every stored resource would then look unwanted.
            built = Built()
        last, now = old.fleet, new.fleet
        edited = last != now
        drift = [(change.host, key) for change in _changes.values() for key in change.drift]
        volumes = {name: read_known(now, name, Path.cwd()) for name in now.clusters}
        lines = [
            *summarise_fleet(old, new, _changes.values(), _installed, _stacks, _contents, volumes, built),
            *describe_clusters(new, _clusters),
            *_lines,
        ]
        if old.settings and edited:
            lines += map(Line, describe_quiet_settings(last, now, alone=not lines))
        erased = erased_hosts(last, now, _changes.values(), _installed, built.dropped(last, now, OnLeave.REINSTALL))
        will = {action for line in lines for action in line.will}
        return Report(
            lines=tuple(lines),
            erased=tuple(host for hosts in erased for host in hosts),
            drifted={host: tuple(sorted({key for of, key in drift if of == host})) for host, _ in drift},
            edited=edited or any(update.changed for update in _stacks.values()),
            settings=changed_settings(plain_values(last), plain_values(now)) if edited else {},
            will=tuple(sorted(will)),
            may=tuple(sorted({action for line in lines for action in line.may} - will)),
        )
