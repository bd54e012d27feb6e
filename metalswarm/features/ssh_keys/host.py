"""The authorized SSH keys on a host."""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import replace

from metalswarm.context import Context
from metalswarm.errors import MetalError, PlanRefused
from metalswarm.features.contract import OnHost
from metalswarm.features.ssh_keys.files import append_keys, delete_keys, read_key_files
from metalswarm.features.ssh_keys.plan import Authorized, Keys, by_id, parse_line
from metalswarm.settings.access import Access
from metalswarm.ssh.key_file import find_key_file
from metalswarm.ssh.keys import authorized_keys, signing_keys
from metalswarm.ssh.pool import SshPool
from metalswarm.ssh.session import Ssh


def profile_keys(ctx: Context, profile: str) -> set[str]:
    """Return the IDs of the keys through which a profile may log in."""
    login = ctx.credentials.ssh_login(profile)
    return {found["id"] for found in map(parse_line, [*authorized_keys(login), *signing_keys(login)]) if found}


def log_in_again(ctx: Context, access: Access) -> None:
    """Log in with a new connection, while the shared one stays open."""
    with SshPool(ctx.credentials) as pool:
        pool.connect(access, deadline=ctx.run.deadline(ctx.fleet.deadlines.ssh), auth_grace=0).run(["true"])


class Host(OnHost[Keys, Authorized]):
    _seen = Authorized()

    @property
    def _record(self) -> str:
        return f"/var/lib/metalswarm/ssh-keys.{self.access.user}"

    def observe(self) -> Authorized:
        if self.spec:
            ssh = self.ssh
            rows = (line.partition(" ") for line in (ssh.read(self._record) or b"").decode().splitlines())
            seen = Authorized(read_key_files(ssh), {id_: name for id_, _, name in rows}, by_id(self.change.old))
            known = {*by_id(self.spec), *seen.revoked(self.spec), *profile_keys(self.ctx, self.access.key)}
            if others := ", ".join(seen.others(known)):
                self.warnings = [f"these SSH keys are not in `ssh_keys`, and stay valid: {others}"]
            self._seen = seen
        return self._seen

    def tidy(self) -> None:
        ours = {**self._seen.stored, **self._seen.recorded, **by_id(self.spec)}
        self.ssh.write(self._record, "".join(f"{id_} {name}\n" for id_, name in ours.items()), mode=0o600)

    def prepare(self) -> None:
        if names := ", ".join(self._seen.other_kind(self.spec or {})):
            raise PlanRefused(
                f"the SSH key {names} has `cert-authority` only on the host or only in `ssh_keys`",
                host=self.host,
                next_step="list it as the host has it. To change that, revoke it in one update, and add it in the next",
            )
        # The open connection then proves a key that stays, and a reinstall does not bring a revoked one back.
        revoked = self._seen.revoked(self.spec or {})
        for profile in sorted(self._profiles()) if revoked else ():
            if names := ", ".join(sorted(revoked[id_] for id_ in revoked.keys() & profile_keys(self.ctx, profile))):
                raise PlanRefused(
                    f"cannot revoke the SSH key {names}, because the profile {profile!r} still has it",
                    host=self.host,
                    next_step=f"store the profile without it: `pulumi config set --secret metalswarm:ssh-{profile}`. "
                    "If the host does not accept your new key yet, first run an update with both keys in `ssh_keys`",
                )

    def apply(self) -> str:
        ssh, spec = self.ssh, self.spec or {}
        self.tidy()
        if missing := self._seen.missing(spec):
            append_keys(ssh, find_key_file(ssh), [f"{spec[name]} {name}" for name in missing])
        if revoked := self._seen.revoked(spec):
            self._revoke(ssh, revoked)
        return ""

    def _revoke(self, ssh: Ssh, ids: Collection[str]) -> None:
        """Remove the keys, and put them back if a login then fails, as with an agent's certificate of a revoked CA."""
        lines = {
            path: [line for line in text.split("\n") if (key := parse_line(line)) and key["id"] in ids]
            for path, text in self._seen.files.items()
        }
        files = [path for path in lines if lines[path]]
        for path in files:
            delete_keys(ssh, path, ids)
        try:
            log_in_again(self.ctx, replace(self.access, host_key=ssh.host_key))
        except MetalError as error:
            for path in files:
                append_keys(ssh, path, lines[path])
            raise PlanRefused(
                "a login failed without the revoked SSH keys, so they are authorized again",
                host=self.host,
                seen=error.brief,
                next_step=f"add the public key of the profile {self.access.key!r} to `ssh_keys` in the stack file",
            ) from None

    def _profiles(self) -> set[str]:
        """Return the profiles that log in as this user, also on the way to other hosts."""
        jumps = {way.jump for one in self.ctx.fleet.hosts.values() for way in (one.access, one.bmc) if way}
        own = {self.access.address, self.ssh.host_key}
        here = (
            jump for jump in jumps if jump and jump.user == self.access.user and own & {jump.address, jump.host_key}
        )
        return {self.access.key, *(jump.key for jump in here)}
