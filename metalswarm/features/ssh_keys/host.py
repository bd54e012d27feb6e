"""The authorized SSH keys on a host."""

from collections.abc import Collection, Iterable, Iterator
from dataclasses import dataclass, replace

from metalswarm.context import Context
from metalswarm.errors import HostError, MetalError, PlanRefused
from metalswarm.features.contract import OnHost
from metalswarm.features.ssh_keys.plan import Authorized, Keys, by_id, keys_in, parse_line
from metalswarm.host.script import HostScript
from metalswarm.settings.access import Access
from metalswarm.ssh.key_file import KEY_FILES, LOCK, find_key_file
from metalswarm.ssh.keys import authorized_keys, signing_keys
from metalswarm.ssh.pool import SshPool
from metalswarm.ssh.server_end import CONNECTION
from metalswarm.ssh.session import Ssh

_ACCOUNTS = HostScript.load(__package__, "accounts.sh")
_LIST = replace(_ACCOUNTS, text=f"# list the authorized keys files\n{KEY_FILES}\n{CONNECTION}\n{_ACCOUNTS.text}")
_LIST_SECONDS = 300  # a directory service may have thousands of accounts

# Arguments: user, file, lines.
_APPEND = f"""
# authorize keys
{LOCK}
{KEY_FILES}
append_key "$@"
sync "$2" "$(dirname "$(readlink -f "$2")")"
"""

# Arguments: file, commands of sed.
_DELETE = f"""
# revoke keys
{LOCK}
sed -i --follow-symlinks "$2" "$1"
sync "$1" "$(dirname "$(readlink -f "$1")")"
"""


def profile_keys(ctx: Context, profile: str) -> set[str]:
    """Return the IDs of the keys through which a profile may log in."""
    login = ctx.credentials.ssh_login(profile)
    return {found["id"] for found in map(parse_line, [*authorized_keys(login), *signing_keys(login)]) if found}


def log_in_again(ctx: Context, access: Access) -> None:
    """Log in with a new connection, while the shared one stays open."""
    with SshPool(ctx.credentials) as pool:
        pool.connect(access, deadline=ctx.run.deadline(ctx.fleet.deadlines.ssh), auth_grace=0).run(["true"])


def _record(user: str) -> str:
    return f"/var/lib/metalswarm/ssh-keys.{user}"


def observe_keys(ctx: Context, ssh: Ssh) -> Authorized:
    """Read the keys of all accounts, with the records of the host and the stack."""
    rows = (line.partition(" ") for line in (ssh.read(_record(ssh.access.user)) or b"").decode().splitlines())
    recorded = {id_: name for id_, _, name in rows}
    return replace(read_key_files(ssh), recorded=recorded, remembered=ctx.revoked_keys())


class Host(OnHost[Keys, Authorized]):
    _seen = Authorized()

    def observe(self) -> Authorized:
        if self.spec:
            self._seen = replace(observe_keys(self.ctx, self.ssh), stored=by_id(self.change.old))
            self.warnings = [*self._unmanaged(self.spec)]
        return self._seen

    def _unmanaged(self, spec: Keys) -> Iterator[str]:
        known = {*by_id(spec), *self._seen.revoked(spec), *profile_keys(self.ctx, self.access.key)}
        if others := ", ".join([*self._seen.others(known), *self._seen.others_elsewhere(known)]):
            yield f"these SSH keys are not in `ssh_keys`, and stay valid: {others}"
        if paths := ", ".join(self._seen.unreadable):
            yield f"root cannot read {paths}, so revoked SSH keys stay valid there"

    def tidy(self) -> None:
        ours = {**self._seen.stored, **self._seen.recorded, **self._seen.revoked(self.spec or {}), **by_id(self.spec)}
        text = "".join(f"{id_} {name}\n" for id_, name in ours.items())
        self.ssh.write(_record(self.access.user), text, mode=0o600)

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
            self._revoke_elsewhere(ssh, revoked)
        return ""

    def verify(self) -> None:
        spec = self.spec or {}
        if self._seen.revoked(spec) and (left := self.observe().describe_revoked(spec)):
            raise self.not_ready(
                "a revoked SSH key is still authorized",
                seen=left,
                next_step=f"in `metalswarm ssh {self.host}`, make that file writable, or stop the program that "
                "restores the key",
            )

    def _revoke_elsewhere(self, ssh: Ssh, ids: Collection[str]) -> None:
        """Go on after a file that cannot be changed, which :meth:`verify` then names."""
        for path, text in self._seen.elsewhere.items():
            if keys_in(text).keys().isdisjoint(ids):
                continue
            try:
                delete_keys(ssh, path, ids)
            except HostError as error:
                self.ctx.run.progress(f"{self.host}: cannot change {path}: {error.brief}")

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
        """Return the profiles that log in to this host, also on the way to other hosts."""
        jumps = {way.jump for one in self.ctx.fleet.hosts.values() for way in (one.access, one.bmc) if way}
        own = {self.access.own_address, self.ssh.host_key}
        here = (jump for jump in jumps if jump and own & {jump.address, jump.host_key})
        return {self.access.key, *(jump.key for jump in here)}


@dataclass(frozen=True)
class _KeyFiles:
    """Paths of the SSH user, and of other accounts. Accounts may share a file."""

    own: tuple[str, ...] = ()
    other: tuple[str, ...] = ()
    unreadable: tuple[str, ...] = ()


def read_key_files(ssh: Ssh) -> Authorized:
    """Read the files in which sshd looks for the keys of each account."""
    paths = _LIST.ask(ssh, _KeyFiles, ssh.access.user, timeout=_LIST_SECONDS)
    return Authorized(
        _read(ssh, [*dict.fromkeys(paths.own)]),
        elsewhere=_read(ssh, sorted({*paths.other} - {*paths.own})),
        unreadable=tuple(sorted({*paths.unreadable})),
    )


def _read(ssh: Ssh, paths: list[str]) -> dict[str, str]:
    contents = ssh.read_all(*paths) if paths else ()
    return {path: (content or b"").decode(errors="replace") for path, content in zip(paths, contents, strict=True)}


def append_keys(ssh: Ssh, path: str, lines: Iterable[str]) -> None:
    ssh.script(_APPEND, ssh.access.user, path, "\n".join(lines))


def delete_keys(ssh: Ssh, path: str, ids: Iterable[str]) -> None:
    """Delete the lines with these keys, which are given in base64."""
    ssh.script(_DELETE, path, "\n".join(f"\\|{id_}|d" for id_ in ids))
