"""Reading and editing of the files with authorized keys."""

from collections.abc import Iterable
from dataclasses import dataclass, replace

from metalswarm.features.ssh_keys.plan import Authorized
from metalswarm.host.script import HostScript
from metalswarm.ssh.key_file import KEY_FILES, LOCK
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
