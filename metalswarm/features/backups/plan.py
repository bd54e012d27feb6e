"""Decisions about the volume backups of a host."""

from collections.abc import Collection, Iterator, Mapping

from metalswarm.actions import Step
from metalswarm.compose.previews.changes import Plans, StacksUpdate
from metalswarm.compose.services.volumes import is_pin
from metalswarm.features.backups.history_plan import consent_to_drop
from metalswarm.features.backups.scripts import REVISION
from metalswarm.features.program_plan import ProgramFeature
from metalswarm.settings.sections.volume_backups import BackupRole, VolumeBackups
from metalswarm.settings.spec import Fleet
from metalswarm.volumes.previews.announce import consumers_of


class Backups(ProgramFeature[BackupRole]):
    name = "backups"
    subject = "volume backups"
    first_revision = "pinned directories are backed up from now on, which briefly pauses their services"
    spec_type = BackupRole
    revision = REVISION

    def describe(self, old: BackupRole | None, new: BackupRole | None, *, first: bool) -> Step | None:
        if new is None and old and old.keeps:
            return Step("volume backups end; its repository stays on the disk, and is copied to any that remain in use")
        if new is None:
            return Step("volume backups end; existing backups are kept")
        if first and new.settings.chosen:
            return None  # every member has them, and `describe_services` names the volumes and the keepers
        before = [*_describe_role(old)] if old else []
        parts = [] if old else ["restic and rsync are installed"]
        parts += [part for part in _describe_role(new) if part not in before]
        if old:
            parts += _describe_changes(old, new)
        if gets_history(old, new):
            parts.append("the repository gets any earlier backups that other hosts keep")
        return Step("; ".join(parts) or "the settings of the backups are updated")

    def describe_services(self, old: Fleet, new: Fleet, updates: Mapping[str, StacksUpdate]) -> Iterator[Step]:
        """Name the volumes whose backups begin, or go to other places."""
        for id_, update in updates.items():
            if id_ not in new.clusters or not (wanted := new.clusters[id_].backup.volumes):
                continue
            before = old.clusters[id_].backup.volumes if id_ in old.clusters else None
            known = _saved_volumes(update.last, before) if before and before.to == wanted.to else set()
            if names := sorted(_saved_volumes(update.now, wanted) - known):
                volumes = f"volume{'s' * (len(names) > 1)} {', '.join(names)}"
                yield Step(f"{new.clusters[id_].name}: backups of {volumes} go to {', '.join(wanted.to)}")

    def refusals(self, old: Fleet, new: Fleet, erased: Collection[str]) -> Iterator[str]:
        """Refuse installations that would erase all backups of a cluster."""
        for id_, cluster in new.clusters.items():
            before = old.clusters[id_].backup.volumes if id_ in old.clusters else None
            known = (new.facts(name) for name in (before.keepers if before else ()))
            # A host on hold may be dead, and then its own volumes exist only on the other keepers.
            keepers = [one.name for one in known if one and not one.given_up and (one.name in erased or not one.hold)]
            is_unconsented = {*keepers} - {*new.limits.drop_backups}
            # Chosen keepers are reinstalled in turn. The update asks a single one whether it has any backups.
            if before and not before.chosen and cluster.backup.volumes and is_unconsented and {*keepers} <= {*erased}:
                yield (
                    f"{cluster.name}: reinstalling {', '.join(keepers)} would erase all volume backups\n"
                    f"  next: undo that, add another host to `clusters.{cluster.name}.backup.volumes.to` in the stack "
                    f"file, and run `pulumi up`. Then repeat the edit. {consent_to_drop(new.limits, keepers)}"
                )


def _saved_volumes(plans: Plans, wanted: VolumeBackups) -> set[str]:
    """Pinned directories have a line of their own."""
    written = (name for service in consumers_of(plans) if service.is_bindable for name in service.written)
    return {name for name in written if name not in wanted.excluded and not is_pin(name)}


def gets_history(old: BackupRole | None, new: BackupRole) -> bool:
    """Return True if a host begins to maintain a repository, which may lack the earlier backups."""
    is_same = old and old.maintains and (old.cluster, old.settings.url) == (new.cluster, new.settings.url)
    return new.maintains and not is_same


def _describe_role(role: BackupRole) -> Iterator[str]:
    wanted = role.settings
    if role.member:
        pause = f"containers pause for up to {wanted.max_pause:g} s"
        yield f"volumes are backed up to {', '.join(wanted.to)} ({wanted.schedule}; {pause})"
    if role.state:
        yield "the state of Swarm and Consul gets encrypted backups"
    if role.keeps:
        yield f"rclone serves a backup repository on port {wanted.port}"
    if role.maintains and wanted.prune:
        yield f"backups are deleted after {wanted.keep} days"


def _describe_changes(old: BackupRole, new: BackupRole) -> Iterator[str]:
    if old.keeps and not new.keeps:
        yield "its backups are copied to the other repositories; its own is no longer used, and stays on the disk"
    if old.settings.url not in ("", new.settings.url):
        yield f"earlier backups stay at {old.settings.url}, and are NO LONGER LISTED OR RESTORED"
    if old.state and not new.state:
        yield "the host no longer backs up the state of Swarm and Consul"
    elif old.state not in (None, new.state):
        yield "the backups of the cluster's state get new keys, and the earlier ones can no longer be restored"
    if old.seed_number != new.seed_number:
        yield "the backups get a new password"


FEATURE = Backups()
