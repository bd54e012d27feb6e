"""Edits for the volumes and the backup repository of a host that is replaced. No I/O."""

from collections.abc import Iterator, Sequence

from metalswarm.cluster.consents import Used, renewals
from metalswarm.commands.proposals.draft import Draft
from metalswarm.commands.status.report import FleetStatus
from metalswarm.volumes.inspecting.status import VolumeState, VolumeStatus


def is_leaving(draft: Draft, host: str) -> bool:
    """Return True if the settings have taken a host out of service already."""
    spec = draft.fleet.hosts.get(host)
    return spec is None or spec.cluster is None or bool(spec.hold or spec.lost)


def volumes_on(found: FleetStatus, host: str) -> list[VolumeStatus]:
    return [one for one in found.volumes if host in one.hosts and one.state is not VolumeState.NOT_BOUND]


def without_backup(volumes: Sequence[VolumeStatus], host: str) -> list[str]:
    """Name the volumes that have no backup, or that another host may have too."""
    return [one.name for one in volumes if not (one.backup and one.backup.time and {one.home, *one.hosts} == {host})]


def restore_volumes(draft: Draft, volumes: Sequence[VolumeStatus], host: str, used: Used) -> Iterator[str]:
    """Write the consent to restore the last backup of each volume that has one.

    :param used: the consents that are used up. A host may fail twice before its next backup.
    """
    for one in volumes:
        if not one.backup or without_backup([one], host):
            continue
        others = draft.more.get(("limits", "restore"), draft.fleet.limits.restore)
        entry = f"{host}/{one.name}@"
        kept = [each for each in others if not each.startswith(entry)]
        draft.more["limits", "restore"] = [*kept, entry + one.backup.time]
        own = (f"restore/{each}" for each in draft.more["limits", "restore"] if each.startswith(f"{host}/"))
        if renewed := renewals(draft.fleet, used, own):
            draft.more["limits", "renew"] = renewed
        if (spec := draft.fleet.hosts.get(host)) and spec.hold and not spec.given_up:
            draft.more["hosts", host, "evict"] = True
        yield f"volume {one.name}: will be restored to {one.backup.time} ({one.backup}); LATER WRITES ARE LOST"
        if unasked := ", ".join(one.backup.unasked):
            yield f"volume {one.name}: {unasked} could not be asked, and may have a newer backup"


def replace_keeper(draft: Draft, old: str, joining: Sequence[str]) -> Iterator[str]:
    """Give the backups that a host keeps to its successor, or else to another member.

    Right after the death of a leader, Swarm and Consul report faults of all members. A keeper needs neither.
    """
    for cluster in draft.fleet.clusters.values():
        path, wanted = ("clusters", cluster.name, "backup", "volumes", "to"), cluster.backup.volumes
        if not wanted or old not in (keepers := draft.more.get(path, wanted.keepers)):
            continue
        if wanted.chosen:
            yield f"{cluster.name}: the update chooses another keeper of the volume backups instead of {old}"
            continue
        members = (name for name in cluster.hosts if len(keepers) > 1 and not is_leaving(draft, name))
        others = [name for name in (*joining, *members) if name not in keepers]
        sound = [name for name in others if name not in draft.faulty]
        if new := next(iter(sound or [name for name in others if name in draft.answering]), ""):
            draft.more[path] = [new if name == old else name for name in keepers]
            yield f"{cluster.name}: {new} keeps the volume backups instead of {old}, and copies the existing ones"
        else:
            yield (
                f"{cluster.name}: no host can keep the volume backups instead of {old}, so some volumes may get no "
                f"backups. Replace {old} in `backup.volumes.to` with another host"
            )
