"""The file from which a host's sshd reads the authorized keys of a user, and the lock for changing it."""

from __future__ import annotations

from metalswarm.advice import on_host
from metalswarm.errors import HostError, HostFault
from metalswarm.ssh.server_end import peer_port
from metalswarm.ssh.session import Ssh

__all__ = ["KEY_FILES", "LOCK", "NoKeyFile", "find_key_file"]

LOCK = "(umask 077; : >>/run/metalswarm-keys.lock); exec 9</run/metalswarm-keys.lock; flock 9"
"""Shell line that each script runs before it changes authorized keys. The lock is held until the script ends."""

KEY_FILES = r"""
home_of() { getent passwd "$1" | cut -d : -f 6; }
append_key() (
  case $2 in "$(home_of "$1")"/*) owner=$1 mode=u=rwX ;; *) owner=root mode=u=rwX,go=rX ;; esac
  [ -d "${2%/*}" ] || install -d -m "$mode" -o "$owner" "${2%/*}"
  [ -e "$2" ] || install -m "$mode" -o "$owner" /dev/null "$2"
  [ -z "$(tail -c 1 "$2")" ] || echo >>"$2"
  printf '%s\n' "$3" >>"$2"
)
key_files() (
  settings=$(PATH=$PATH:/usr/sbin sshd -T -C "user=$1${2:+,$2}") || exit
  printf '%s\n' "$settings" | sed -n 's/^authorizedkeysfile //Ip' | tr ' ' '\n' |
    u=$1 U=$(id -u "$1") h=$(home_of "$1") awk '
      BEGIN { token["%"] = "%"; token["h"] = ENVIRON["h"]; token["u"] = ENVIRON["u"]; token["U"] = ENVIRON["U"] }
      $0 != "none" {
        for (path = ""; at = index($0, "%"); $0 = substr($0, at + 2))
          path = path substr($0, 1, at - 1) token[substr($0, at + 1, 1)]
        print ((path $0) ~ /^\// ? "" : token["h"] "/") path $0
      }'
)
"""
"""Shell functions. `key_files USER [CONNECTION]` prints the paths; CONNECTION has the format of `sshd -C`.

`append_key USER FILE LINES` also creates the file. sshd reads it as the user, who must not become the owner of anything
outside the home directory.
"""

# Prints for each file whether it is `present`, `absent` or `read-only`, and its path.
_FIND = f"""
# find the authorized keys file
{KEY_FILES}
files=$(key_files "$@")
[ -z "$files" ] || printf '%s\\n' "$files" | while IFS= read -r file; do
  state=present folder=$(dirname "$(readlink -m "$file")")
  while [ ! -e "$folder" ]; do folder=$(dirname "$folder"); done
  if [ ! -e "$file" ]; then state=absent; elif [ ! -f "$file" ] || [ ! -w "$file" ]; then state=read-only; fi
  [ -w "$folder" ] || state=read-only
  printf '%s %s\\n' "$state" "$file"
done
"""


class NoKeyFile(HostError):
    """A host on which no key can be authorized."""

    def __init__(self, ssh: Ssh, seen: str, *, next_step: str) -> None:
        what = f"cannot authorize an SSH key for {ssh.access.user!r}"
        super().__init__(what, fault=HostFault.NOT_READY, host=ssh.access.host, seen=seen, next_step=next_step)


def find_key_file(ssh: Ssh, client: str = "") -> str:
    """Return the path of a writable file that sshd reads for the SSH user. It may not exist yet. Changes nothing.

    :param client: address from which the key logs in, for `Match` blocks.
    :raises NoKeyFile: there is none, or sshd cannot read its configuration.
    """
    access = ssh.access
    connection = f"laddr={access.address},lport={peer_port(ssh)}" + (f",addr={client},host={client}" if client else "")
    done = ssh.script(_FIND, access.user, connection, check=False)
    if done.rc:
        raise NoKeyFile(
            ssh,
            f"sshd -T failed: {'; '.join(done.stderr.splitlines()[-3:])}",
            next_step=f"correct the configuration of sshd until {on_host(access.host, 'sshd -t')} shows no error",
        )
    files = [line.split(" ", 1) for line in done.stdout.splitlines()]
    if usable := [path for wanted in ("present", "absent") for state, path in files if state == wanted]:
        return usable[0]
    raise NoKeyFile(
        ssh,
        f"cannot write to {', '.join(path for _, path in files)}" if files else "sshd has AuthorizedKeysFile none",
        next_step=f"name a writable file, such as /etc/ssh/keys/%u, under AuthorizedKeysFile in the configuration of "
        f"sshd on {access.host}, and reload sshd",
    )
