"""The volume backups on a host: restic, the timers, and the repository of a keeper."""

from __future__ import annotations

import re
from collections.abc import Sequence

from metalswarm.errors import HostError, HostFault
from metalswarm.features.backups.files import render_files
from metalswarm.features.backups.keys import read_login, repository_password
from metalswarm.features.contract import OnHost
from metalswarm.host.package_managers import packages_of
from metalswarm.locks import cluster_lock
from metalswarm.settings.volume_backups import BackupRole
from metalswarm.ssh.session import File, Ssh
from metalswarm.volumes.repositories import SCRIPT, run_script
from metalswarm.wait import Deadline

_OLDEST = (0, 14)


class Host(OnHost[BackupRole, Sequence[str]]):
    def observe(self) -> Sequence[str]:
        if self.spec is None:
            return ["installed; wanted: none"] if self.change.expected and self.ssh.read(SCRIPT) else []
        files = self._files(self.spec)
        found = self.ssh.read_all(*(file.path for file in files))
        if not any(found):
            return ["none; wanted: installed"]
        other = [file.path for file, has in zip(files, found, strict=True) if has != str(file.content).encode()]
        if other:
            return [f"other content in {', '.join(other)}"]
        return run_script(self.ssh, "observe", what="cannot read its volume backups").splitlines()

    def prepare(self) -> None:
        if self.spec:
            install_programs(self.ssh, self.ctx.run.deadline(self.ctx.fleet.deadlines.packages), keeps=self.spec.keeps)

    def apply(self) -> str:
        role, seconds = self.spec, self.ctx.fleet.deadlines.job
        if role is None:
            run_script(self.ssh, "remove", what="cannot remove its volume backups", timeout=seconds)
            return ""
        self.ssh.write_all(self._files(role))
        if role.keeps or role.settings.url:
            self._open(role)
        run_script(self.ssh, "start", what="cannot start its volume backups", timeout=seconds)
        return ""

    def _open(self, role: BackupRole) -> None:
        """Create the repository, or give it the password of this seed. Two hosts must not create the same one."""
        ctx, seconds = self.ctx, self.ctx.fleet.deadlines.job
        given = read_login(ctx.credentials, role.settings.credentials).variables.get("RESTIC_PASSWORD", "")
        revoked = [repository_password(ctx.credentials.seed(at), role.cluster) for at in range(1, role.seed_number)]
        place = role.settings.server or self.host
        with cluster_lock("backup repository", place, host=self.host, deadline=ctx.run.deadline(seconds)):
            self.warnings = run_script(
                self.ssh,
                "open",
                stdin="\n".join([given, *revoked, ""]),
                timeout=seconds,
                what=f"cannot open the backup repository on {place}",
                next_step="check `to` and `credentials` under `backup.volumes`. If another cluster has created the "
                "repository, add its password to that secret, as RESTIC_PASSWORD=...",
            ).splitlines()

    def _files(self, role: BackupRole) -> list[File]:
        secrets = self.ctx.credentials
        login = read_login(secrets, role.settings.credentials)
        return render_files(role, self.host, secrets.seed(role.seed_number), login)


def install_programs(ssh: Ssh, deadline: Deadline, *, keeps: bool) -> None:
    """Install the missing programs, and refuse a restic that predates the format of the repository."""
    names = ("restic", "rsync", "tar", *(["rclone"] if keeps else []))
    for name in ssh.script('for name; do command -v "$name" >/dev/null || echo "$name"; done', *names).stdout.split():
        packages_of(ssh).ensure(name, "*", deadline, pin=False)
    version = ssh.run(["restic", "version"]).stdout.strip()
    if tuple(map(int, re.findall(r"\d+", version)[:2])) < _OLDEST:
        raise HostError(
            "volume backups need restic 0.14 or newer",
            fault=HostFault.NOT_READY,
            host=ssh.access.host,
            seen=version,
            next_step="install a newer restic as /usr/local/bin/restic",
        )
