"""The error for a repository that another stack or cluster has created. No I/O."""

from __future__ import annotations

from urllib.parse import urlsplit

from metalswarm.advice import on_host
from metalswarm.errors import HostError, HostFault
from metalswarm.settings.sections.volume_backups import BackupRole
from metalswarm.settings.spec import Fleet
from metalswarm.volumes.backups.backup_paths import REPOSITORY


def foreign_repository(fleet: Fleet, role: BackupRole, host: str) -> HostError:
    """Advise a repository of its own. Deleting this one, or sharing its password, could harm its owner."""
    url, cluster = role.settings.url, fleet.clusters[role.cluster].name
    if url:
        own = _url_beside(url, f"{fleet.owner.rpartition('/')[2]}-{role.cluster}")
        cure = f"set `clusters.{cluster}.backup.volumes.to: {own}` in the stack file, or another unused URL"
    else:
        cure = f"run {on_host(host, f'mv -T --backup=numbered {REPOSITORY} {REPOSITORY}.former')}, which keeps it"
    return HostError(
        f"the backup repository at {url or REPOSITORY} belongs to another stack or cluster, and was not changed",
        fault=HostFault.COMMAND,
        host=host,
        seen=f"it exists, and the password from the seed and the id of {cluster} does not open it",
        next_step=f"{cure}. Only if {cluster} replaces a lost cluster and needs its backups, add that cluster's "
        "password as RESTIC_PASSWORD=... to the secret that `backup.volumes.credentials` names",
    )


def _url_beside(url: str, name: str) -> str:
    has_path = urlsplit("//" + url.partition("//")[2]).path.strip("/")
    return f"{url.rstrip('/')}-{name}" if has_path else url + name
