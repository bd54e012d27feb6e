"""A temporary copy of the scripts and settings on a host. The installed ones, of whichever release, stay untouched."""

from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import replace
from threading import Event

from metalswarm.context import Context
from metalswarm.errors import MetalError
from metalswarm.features.backups.files import render_program
from metalswarm.features.backups.keys import repository_password
from metalswarm.features.backups.login import read_login
from metalswarm.features.backups.sealing import StateKeys
from metalswarm.host.installation import files_of
from metalswarm.host.program import HostProgram
from metalswarm.host.script import HostScript
from metalswarm.settings.sections.volume_backups import BackupRole
from metalswarm.ssh.session import File, Ssh
from metalswarm.volumes.backups.backup_paths import FOLDER
from metalswarm.volumes.backups.repositories import BACKUP
from metalswarm.wait import LOOK_SECONDS


def program_of(ctx: Context, role: BackupRole, host: str, folder: str = FOLDER) -> HostProgram:
    login = read_login(ctx.credentials, role.settings.credentials)
    keys = StateKeys.derive(ctx.credentials.seeds(), role.cluster, role.state) if role.state else None
    return render_program(ctx.fleet.owner, role, host, ctx.credentials.seed(role.seed_number), login, folder, keys)


def seeds_of(ctx: Context, role: BackupRole) -> list[bytes]:
    """Return the present seed, then the earlier ones."""
    return [ctx.credentials.seed(number) for number in range(role.seed_number, 0, -1)]


def passwords_of(ctx: Context, role: BackupRole) -> list[str]:
    """Return the present password of the repositories, then the earlier ones."""
    return [repository_password(seed, role.cluster) for seed in seeds_of(ctx, role)]


@contextmanager
def staged(ctx: Context, ssh: Ssh, role: BackupRole, purpose: str, **texts: str) -> Iterator[HostScript]:
    """Yield the script of this release with the settings of a role.

    :param texts: more files beside it, by name.
    """
    folder = f"/run/metalswarm-backup-{purpose}"
    role = replace(role, state=None)  # it may be the role of a manager, and this host a worker
    files = files_of(program_of(ctx, role, ssh.access.host, folder))
    files += [File(f"{folder}/{name}", text, 0o600) for name, text in texts.items()]
    try:
        ssh.write_all(files)
        yield replace(BACKUP, installed=f"{folder}/{BACKUP.name}")
    finally:
        # With a run of its own, because this one may be cancelled. A silent host loses the files at its next boot.
        run = replace(ctx.run, cancel=Event())
        with suppress(MetalError):
            ctx.ssh.connect(ssh.access, deadline=run.deadline(LOOK_SECONDS)).run(["rm", "-rf", folder])
