"""Reading and editing of the files with the SSH user's authorized keys."""

from __future__ import annotations

from collections.abc import Iterable

from metalswarm.ssh.key_file import KEY_FILES, LOCK
from metalswarm.ssh.session import Ssh

# Arguments: user, file, lines.
_APPEND = f"""
# authorize keys
{LOCK}
{KEY_FILES}
case $2 in "$(home_of "$1")"/*) owner=$1 mode=u=rwX ;; *) owner=root mode=u=rwX,go=rX ;; esac
[ -d "${{2%/*}}" ] || install -d -m "$mode" -o "$owner" "${{2%/*}}"
[ -e "$2" ] || install -m "$mode" -o "$owner" /dev/null "$2"
[ -z "$(tail -c 1 "$2")" ] || echo >>"$2"
printf '%s\\n' "$3" >>"$2"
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
    paths = ssh.script(f'{KEY_FILES}key_files "$1"', ssh.access.user).stdout.splitlines()
    contents = ssh.read_all(*paths) if paths else ()
    return {path: (content or b"").decode(errors="replace") for path, content in zip(paths, contents, strict=True)}


def append_keys(ssh: Ssh, path: str, lines: Iterable[str]) -> None:
    ssh.script(_APPEND, ssh.access.user, path, "\n".join(lines))


def delete_keys(ssh: Ssh, path: str, ids: Iterable[str]) -> None:
    """Delete the lines with these keys, which are given in base64."""
    ssh.script(_DELETE, path, "\n".join(f"\\|{id_}|d" for id_ in ids))
