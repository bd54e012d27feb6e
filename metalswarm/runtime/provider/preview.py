"""Changes that the engine has found in this run, for the summary at the end of a preview."""

import threading
from collections.abc import Collection, Iterable
from dataclasses import replace
from pathlib import Path

from metalswarm.actions import Step, announced
from metalswarm.cluster.fleet_plan import FleetPlan
from metalswarm.commands.review.quiet_settings import describe_quiet_settings
from metalswarm.commands.review.report import Report, changed_settings
from metalswarm.compose.previews.changes import Plans, StacksUpdate
from metalswarm.deployment.record import Record
from metalswarm.machine.plan import DeleteReason, DiskLoss
from metalswarm.model.finding import Finding
from metalswarm.rollout.change import Change, Installed, Operation
from metalswarm.rollout.disks import erased_hosts, reinstalled_hosts
from metalswarm.rollout.leavers import find_leavers
from metalswarm.rollout.services import describe_clusters
from metalswarm.rollout.summary import summarise_fleet
from metalswarm.rollout.unfinished import Built
from metalswarm.settings.codec import plain_values
from metalswarm.settings.spec import Fleet
from metalswarm.stored.volume_records import read_known


class Preview:
    """The changes of one run. Pulumi has no summary of its own that a provider could add to."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._changes: dict[tuple[str, str, str], Change] = {}
        self._installed: dict[str, Installed] = {}
        self._plan = (FleetPlan(), FleetPlan())
        self._stacks: dict[str, StacksUpdate] = {}
        self._clusters: dict[tuple[str, str], tuple[str, ...]] = {}
        self._lines: dict[Step, None] = {}
        self._contents: dict[str, str] = {}
        self._is_reported = False

    def is_reported(self) -> bool:
        """Return True if a program has asked for the summary of this run. A plain `pulumi destroy` runs none."""
        return self._is_reported

    def note_plan(self, old: FleetPlan, new: FleetPlan) -> None:
        """Note the settings of the last update and of this one."""
        with self._lock:
            self._plan = (old, new)

    def planned(self) -> FleetPlan | None:
        """Return the plan of this update. A refresh has none, and `--target` may leave it out."""
        with self._lock:
            return self._plan[1] if self._plan[1].settings else None

    def reinstalled(self) -> list[str]:
        """Return the hosts that this update reinstalls, as far as the settings tell."""
        with self._lock:
            return reinstalled_hosts(*self._plan)

    def reinstalls(self, host: str) -> bool:
        """Return True if the engine has found that the boot service reinstalls a host, also after a failed update."""
        with self._lock:
            change = self._changes.get((host, "BootDevice", ""))
        return change is not None and change.install is not None and change.disks is DiskLoss.REINSTALL

    def note_last_settings(self, last: str) -> None:
        """Note the settings of the last update, if the stored plan has only a part of them."""
        with self._lock:
            old, new = self._plan
            if new.settings:  # with `--target`, the engine may leave out the plan
                self._plan = (replace(old, settings=last), new)

    def note_stacks(self, cluster: str, last: Plans, now: Plans, findings: Iterable[Finding] = ()) -> None:
        """Note the Docker stacks of a cluster.

        :param cluster: its id.
        :param last: plans of the last update; empty before the first one.
        :param now: result of :meth:`metalswarm.compose.prepare.Prepared.plan`, also without a normal form.
        :param findings: of the prepared stacks.
        """
        with self._lock:
            self._stacks[cluster] = StacksUpdate(last, now, tuple(findings))

    def note_change(self, change: Change) -> None:
        """Note the change of a resource. For a replacement, the engine also asks for a new one."""
        with self._lock:
            key = (change.host, change.resource, change.hook.name if change.hook else "")
            if change.operation is not Operation.CREATE or key not in self._changes:
                self._changes[key] = change
            elif self._changes[key].operation is Operation.REPLACE:
                # The engine may have asked about the replacement with the old inputs.
                self._changes[key] = replace(self._changes[key], disrupts=change.disrupts, settings=change.settings)

    def note_deployed(self, cluster: str, record: Record, *, logins: bool) -> None:
        """Add the fields of :class:`StacksUpdate` that only the outputs of the last update show."""
        with self._lock:
            if cluster in self._stacks:
                self._stacks[cluster] = replace(record.completing(self._stacks[cluster]), logins=logins)

    def note_line(self, line: str) -> None:
        """Note a line for the end of the summary."""
        with self._lock:
            self._lines[line if isinstance(line, Step) else Step(line)] = None

    def note_cluster_change(self, cluster: str, resource: str, keys: Collection[str]) -> None:
        """Note the update of a resource that belongs to no host.

        :param cluster: its id.
        :param keys: changed inputs and drifted outputs.
        """
        with self._lock:
            self._clusters[cluster, resource] = tuple(keys)

    def note_contents(self, cluster: str, known: str) -> None:
        """Note what the last update has seen in a cluster that is deleted."""
        with self._lock:
            self._contents[cluster] = known

    def note_installed(self, host: str, installed: Installed) -> None:
        """Note the system of a host."""
        with self._lock:
            self._installed[host] = installed

    def report(self, built: Built | None = None, *, is_update: bool = False) -> Report:
        """Describe all changes of this run.

        :param is_update: the engine has compared resources, which it does not do in a destroy or a refresh.
        """
        built = built or Built()
        with self._lock:
            self._is_reported = True
            old, new = self._plan
            if not new.settings:
                # With `--target`, the engine may leave out the plan. Every stored resource would then look unwanted.
                built = Built()
            last, now = _with_all_systems(old.fleet), new.fleet
            edited = last != now
            drift = [(change.host, key) for change in self._changes.values() for key in change.drift]
            volumes = {name: read_known(now, name, Path.cwd()) for name in now.clusters}
            changes = self._changes.values()
            claimed = find_claims(now, {change.host for change in changes if change.is_arrival}, Path.cwd())
            lines = [
                *summarise_fleet(
                    old, new, changes, self._installed, self._stacks, self._contents, volumes, built, claimed
                ),
                *describe_clusters(new, self._clusters),
                *self._lines,
            ]
            if is_update and not new.settings:
                lines.append(Step("this summary may be incomplete, because `--target` leaves out the configuration"))
            if old.settings and edited:
                lines += map(Step, describe_quiet_settings(last, now, alone=not lines))
            leavers = find_leavers(DeleteReason.REMOVED, last, now, built)
            erased = erased_hosts(now, changes, self._installed, leavers.erased)
            will, may = announced(lines)
            return Report(
                lines=tuple(lines),
                erased=tuple(host for hosts in erased for host in hosts),
                drifted={host: tuple(sorted({key for of, key in drift if of == host})) for host, _ in drift},
                edited=edited or any(update.changed for update in self._stacks.values()),
                settings=changed_settings(plain_values(last), plain_values(now)) if edited else {},
                will=will,
                may=may,
            )


def _with_all_systems(last: Fleet) -> Fleet:
    """Add the built-in systems that are newer than the last update. They are no edit of the settings."""
    if not last.systems:
        return last
    from metalswarm.settings.checking.boot import resolve_systems

    return replace(last, systems={**resolve_systems({}), **last.systems})


def find_claims(fleet: Fleet, hosts: Collection[str], root: Path) -> dict[str, str]:
    """Return the name of the other stack file for each of these hosts that it has in a pool.

    :param root: the project's folder.
    """
    paths = sorted(root.glob("Pulumi.*.y*ml"))
    if not hosts or len(paths) < 2:
        return {}
    from metalswarm.settings.validate import claimed_twice, validate_files

    stack = fleet.owner.rpartition("/")[2]
    claims = {}
    for checked in validate_files(paths)[0]:
        if checked.fleet is None or checked.fleet.owner.rpartition("/")[2] == stack:
            continue
        for name in fleet.hosts.keys() & {*hosts}:
            alone = replace(fleet, hosts={name: fleet.hosts[name]})
            if claimed_twice({checked.path.name: checked.fleet, stack: alone}):
                claims[name] = checked.path.name
    return claims
