"""Decisions about the volume backups of a host."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence

from metalswarm.actions import Line
from metalswarm.features.backups.scripts import SCRIPTS, UNITS
from metalswarm.features.contract import Feature, Plan
from metalswarm.host.script import revision_of
from metalswarm.settings.spec import Fleet
from metalswarm.settings.volume_backups import BackupRole


class Backups(Feature[BackupRole, Sequence[str]]):
    """A host reports its own differences, because its files are compared with secrets."""

    name = "backups"
    removable = True
    spec_type = BackupRole
    revision = revision_of(*SCRIPTS.values(), *UNITS.values())

    def describe(self, old: BackupRole | None, new: BackupRole | None, *, first: bool) -> Line | None:
        if new is None:
            return Line("volume backups end; existing backups are kept")
        wanted, parts = new.settings, [] if old else ["restic and rsync are installed"]
        if new.member:
            pause = f"containers pause for up to {wanted.max_pause:g} s"
            parts.append(f"volumes are backed up to {', '.join(wanted.to)} ({wanted.schedule}; {pause})")
        if new.keeps:
            parts.append(f"rclone serves a backup repository on port {wanted.port}")
        elif old and old.keeps:
            parts.append("its backup repository is no longer used, and stays on the disk")
        if new.maintains and wanted.prune:
            parts.append(f"backups are deleted after {wanted.keep} days")
        if old and old.seed_number != new.seed_number:
            parts.append("the backups get a new password")
        return Line("; ".join(parts))

    def plan(self, spec: BackupRole | None, seen: Sequence[str]) -> Plan:
        return Plan(tuple(f"volume backups: {line}" for line in seen))

    def refusals(self, old: Fleet, new: Fleet, erased: Collection[str]) -> Iterator[str]:
        """Refuse installations that would erase all backups of a cluster."""
        for id_, cluster in new.clusters.items():
            before = old.clusters[id_].backup.volumes if id_ in old.clusters else None
            known = (new.facts(name) for name in (before.keepers if before else ()))
            # A host on hold may be dead, and then its own volumes exist only on the other keepers.
            keepers = [one.name for one in known if one and not one.given_up and (one.name in erased or not one.hold)]
            if cluster.backup.volumes and keepers and {*keepers} <= {*erased}:
                yield (
                    f"{cluster.name}: reinstalling {', '.join(keepers)} would erase all volume backups\n"
                    f"  next: undo that, add another host to `clusters.{cluster.name}.backup.volumes.to` in the stack "
                    "file, and run `pulumi up` and `metalswarm volume backup`. Then repeat the edit"
                )


FEATURE = Backups()
