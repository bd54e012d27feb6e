"""Reading and editing of the files with the SSH user's authorized keys."""

from __future__ import annotations

from collections.abc import Iterable

from metalswarm.ssh.key_file import KEY_FILES, LOCK
from metalswarm.ssh.server_end import CONNECTION
from metalswarm.ssh.session import Ssh

# Argument: user. A `Match` block may give this connection other files than the usual ones.
_LIST = f"""
# list the authorized keys files
{KEY_FILES}
{CONNECTION}
set -- "$1" $connection
[ $# -ne 5 ] || key_files "$1" "addr=$2,host=$2,laddr=$4,lport=$5"
key_files "$1"
"""

# Arguments: user, file, lines.
_APPEND = f"""
# authorize keys
{LOCK}
{KEY_FILES}
append_key "$@"
sync "$2"
"""

# Arguments: file, commands of sed.
_DELETE = f"""
# revoke keys
{LOCK}
sed -i --follow-symlinks "$2" "$1"
sync "$1"
"""


def read_key_files(ssh: Ssh) -> dict[str, str]:
    """Return the content of each file that sshd reads for the user, by path."""
    paths = [*dict.fromkeys(ssh.script(_LIST, ssh.access.user).stdout.splitlines())]
    contents = ssh.read_all(*paths) if paths else ()
    return {path: (content or b"").decode(errors="replace") for path, content in zip(paths, contents, strict=True)}


def append_keys(ssh: Ssh, path: str, lines: Iterable[str]) -> None:
    ssh.script(_APPEND, ssh.access.user, path, "\n".join(lines))


def delete_keys(ssh: Ssh, path: str, ids: Iterable[str]) -> None:
    """Delete the lines with these keys, which are given in base64."""
    ssh.script(_DELETE, path, "\n".join(f"\\|{id_}|d" for id_ in ids))
