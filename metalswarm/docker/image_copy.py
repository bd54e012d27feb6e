"""Copying of images from host to host over SSH.

The target pulls. Its key is made for one copy and stays in its memory. On the source, that key can only run a script
that deletes itself and saves these images. So it works once, even if nobody removes it.
"""

from __future__ import annotations

import secrets
import shlex
from collections.abc import Collection
from contextlib import ExitStack

from metalswarm.ssh.session import Ssh

__all__ = ["copy_images"]

_FOLDER = "/run/metalswarm-image"
_MARK = "metalswarm-image"
_ENGINE = "docker -H unix:///var/run/docker.sock"
# Time from the authorization of a key to its login.
_LOGIN_MINUTES = 5

# Arguments: name of the copy, host key of the source.
_KEY = f"""
# create the key for an image copy
umask 077
mkdir -p "{_FOLDER}/$1.key"
cd "{_FOLDER}/$1.key"
ssh-keygen -q -t ed25519 -N '' -C "{_MARK} $1" -f key </dev/null
echo "source $2" >known_hosts
cat key.pub
"""

# Arguments: name of the copy, user. Several targets may copy from one source at the same time.
_LOCKED = f"""\
umask 077
mkdir -p {_FOLDER}
exec 9<{_FOLDER}
flock 9
keys=$(getent passwd "$2" | cut -d : -f 6)/.ssh/authorized_keys"""

# Further arguments: command prefix, public key. Standard input: the script that the key runs.
_SERVE = f"""
# authorize the key for an image copy
{_LOCKED}
cat >"{_FOLDER}/$1.sh"
[ -d "${{keys%/*}}" ] || install -d -m 700 -o "$2" "${{keys%/*}}"
[ -e "$keys" ] || install -m 600 -o "$2" /dev/null "$keys"
[ -z "$(tail -c 1 "$keys")" ] || echo >>"$keys"
printf 'restrict,expiry-time="%s",command="%ssh {_FOLDER}/%s.sh" %s\\n' \\
  "$(date -d '+{_LOGIN_MINUTES} minutes' +%Y%m%d%H%M%S)" "$3" "$1" "$4" >>"$keys"
"""

# Also removes what killed runs have left.
_END = f"""
# end an image copy
{_LOCKED}
rm -rf "{_FOLDER}/$1.sh" "{_FOLDER}/$1.key"
find {_FOLDER} -mindepth 1 -maxdepth 1 -mmin +{_LOGIN_MINUTES} -exec rm -rf {{}} +
[ -e "$keys" ] || exit 0
for copy in $(sed -n 's/.* {_MARK} \\([0-9a-f]*\\)$/\\1/p' "$keys"); do
  [ -e "{_FOLDER}/$copy.sh" ] || {{ sed -i --follow-symlinks "/ {_MARK} $copy\\$/d" "$keys"; sync "$keys"; }}
done
"""

# Arguments: name of the copy; user, port and address of the source. A pipe hides the status of its first command.
_PULL = f"""
# copy images from another host
cd "{_FOLDER}/$1.key"
exec 3>&1
failed=$({{
  {{
    ssh -n -F /dev/null -l "$2" -p "$3" -i key -o IdentitiesOnly=yes -o BatchMode=yes -o ConnectTimeout=10 \\
      -o StrictHostKeyChecking=yes -o HostKeyAlias=source -o UserKnownHostsFile=known_hosts \\
      -o ServerAliveInterval=15 -- "$4" save || echo $? >&4
  }} | {_ENGINE} image load --quiet >&3
}} 4>&1)
exit "${{failed:-0}}"
"""


def copy_images(source: Ssh, target: Ssh, names: Collection[str], *, seconds: float) -> None:
    """Copy images from the engine of one host to that of another.

    :raises HostError: the target cannot log in, the source lacks an image, or the copy took longer than `seconds`.
    """
    copy, access = secrets.token_hex(8), source.access
    save = f'rm -- "$0" && exec {_ENGINE} image save -- {shlex.join(names)}\n'
    with ExitStack() as cleanup:
        cleanup.callback(target.script, _END, copy, target.access.user)
        key = target.script(_KEY, copy, source.host_key).stdout.strip()
        cleanup.callback(source.script, _END, copy, access.user)
        source.script(_SERVE, copy, access.user, "" if access.user == "root" else "sudo -n ", key, stdin=save)
        target.script(_PULL, copy, access.user, str(access.port), access.address, timeout=seconds)
