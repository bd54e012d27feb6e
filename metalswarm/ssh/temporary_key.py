"""A temporary SSH key with which one host, the target, reads data from another, the source.

The private key stays in the target's memory. On the source, the key can only run one script, which is in memory too.
"""

from __future__ import annotations

import shlex
from dataclasses import replace
from functools import cached_property

from metalswarm.advice import on_host
from metalswarm.errors import HostError, HostFault
from metalswarm.ssh.key_file import KEY_FILES, LOCK, find_key_file
from metalswarm.ssh.process import Completed
from metalswarm.ssh.server_end import peer_port
from metalswarm.ssh.session import Ssh

__all__ = ["REMOVE_KEY", "TemporaryKey"]

# Separates the script's output from that of start-up files like `~/.bashrc`, on both streams.
_STARTED = "metalswarm: script started"
_NOT_STARTED = "metalswarm: script not started"
_UNREACHABLE = "ssh: connect to host"
# `ufw limit` rejects the sixth connection within this time. It counts rejected ones too, so polling prolongs the ban.
_LIMIT_SECONDS = 30
_LOGINS = "/run/metalswarm-logins"

_COMMON = f"""\
{LOCK}
{KEY_FILES}
umask 077
folder_of() {{ echo "/run/$1" | tr ' ' /; }}
enter() {{ mkdir -p "$(folder_of "$1")"; cd "$(folder_of "$1")"; touch -d "+$2 seconds" key-expires; }}"""

# Arguments: name, seconds until it expires, host key of the source. Standard input: the client.
_CREATE = f"""
# create a temporary key
{_COMMON}
enter "$1" "$2"
mkdir -p {_LOGINS}
cat >client
ssh-keygen -q -t ed25519 -N '' -C "$1" -f key </dev/null
echo "source $3" >known_hosts
cat key.pub
"""

# Arguments: name, seconds until it expires, user, key file, command prefix, public key. Standard input: the script.
_AUTHORIZE = f"""
# authorize a temporary key
{_COMMON}
enter "$1" "$2"
cat >serve
printf '%s\\n' "$4" >key-file
append_key "$3" "$4" "$(printf 'restrict,expiry-time="%s",command="%ssh %s/serve" %s' \\
  "$(date -r key-expires +%Y%m%d%H%M%S)" "$5" "$PWD" "$6")"
"""

# Arguments: address of the source, options of ssh. A pipe hides the status of its first command.
_CLIENT = f"""
cd "${{0%/*}}" || exit
address=$1; shift
limited() {{
  grep -q '^{_UNREACHABLE}' log &&
    [ -n "$(find {_LOGINS} -name "$address" -newermt '{_LIMIT_SECONDS} seconds ago')" ]
}}
rm -f failed
until : >log; ssh -F /dev/null -E log -T -i key "$@" -- "$address" serve; do
  limited || {{ cat log >&2; : >failed; break; }}
  sleep {_LIMIT_SECONDS + 1}
done | {{
  while IFS= read -r line; do
    case $line in *'{_STARTED}') touch "{_LOGINS}/$address"; exec cat ;; esac
  done
  echo '{_NOT_STARTED}' >&2
  exit 1
}} && [ ! -e failed ]
"""

_OPTIONS = (
    "BatchMode=yes",
    "HostKeyAlias=source",
    "IdentitiesOnly=yes",
    "LogLevel=ERROR",  # hides the server's banner
    "ServerAliveInterval=15",
    "StrictHostKeyChecking=yes",
    "UserKnownHostsFile=known_hosts",
)

# A reboot deletes `key-file`, and earlier releases always used the home directory. A broken configuration of sshd must
# not fail this script, because services wait for it, and a key without its script can do nothing.
REMOVE_KEY = f"""
# remove a temporary key
{_COMMON}
files=$(key_files "$2" || :; echo "$(home_of "$2")/.ssh/authorized_keys")
expired=$(find /run/metalswarm-*/*/key-expires ! -newermt now -printf '%h\\n' 2>/dev/null || :)
for folder in "$(folder_of "$1")" $expired; do
  [ ! -S "$folder/control" ] || ssh -F /dev/null -S "$folder/control" -O exit source || :
  [ ! -e "$folder/key-file" ] || files=$(printf '%s\\n' "$files"; cat "$folder/key-file")
  rm -rf "$folder"
done
ours='^restrict,expiry-time=.* '
printf '%s\\n' "$files" | while IFS= read -r file; do
  [ -f "$file" ] || continue
  sed -En "s/$ours(metalswarm-[a-z]+( [0-9a-f]+)?)\\$/\\\\1/p" "$file" | while read -r name; do
    [ -e "$(folder_of "$name")/serve" ] || {{ sed -i --follow-symlinks "/$ours$name\\$/d" "$file"; sync "$file"; }}
  done
done
"""
"""Script for both hosts. It closes the connection, and removes the key and those that killed runs have left.

Arguments: name of the key, SSH user.
"""


class TemporaryKey:
    """Lets the target run one script on the source. Run :data:`REMOVE_KEY` on both hosts afterwards.

    :param name: `metalswarm-WORD`, then a space and a hexadecimal ID if several can exist at once. It is the key's
        comment, and, with a slash for the space, its directory in /run on both hosts.
    """

    def __init__(self, source: Ssh, target: Ssh, name: str) -> None:
        self._source, self._target, self._name = source, target, name

    @cached_property
    def port(self) -> int:
        """The SSH port at which the target reaches the source."""
        return peer_port(self._source)

    def authorize(self, script: str, *, seconds: float, keep_open: bool = False) -> None:
        """Create the key, and let it run `script` as root on the source.

        :param seconds: until the key expires.
        :param keep_open: all runs share one connection, which is opened again only if it is lost.
        :raises NoKeyFile: the source cannot authorize a key.
        """
        access, lifetime = self._source.access, str(int(seconds) + 1)
        file = find_key_file(self._source, self._target.access.address)
        options = [*_OPTIONS, f"User={access.user}", f"Port={self.port}", f"ConnectTimeout={20 if keep_open else 10}"]
        if keep_open:
            options += ["ControlMaster=auto", f"ControlPath={self._folder}/control", f"ControlPersist={lifetime}"]
        client = shlex.join(["set", "--", access.address, *(f"-o{option}" for option in options)]) + _CLIENT
        key = self._target.script(_CREATE, self._name, lifetime, self._source.host_key, stdin=client).stdout.strip()
        serve = f"echo '{_STARTED}' >&2; echo '{_STARTED}'\n{script}\n"
        prefix = "" if access.user == "root" else "sudo -n "
        self._source.script(_AUTHORIZE, self._name, lifetime, access.user, file, prefix, key, stdin=serve)

    def pull(self, script: str, *args: str, stdin: bytes = b"", timeout: float) -> Completed:
        """Run a script on the target, and return its result, whatever its exit status.

        Its first argument is a command that ignores its own arguments, and has the streams of the source's script.

        :raises HostError: the source's script did not start.
        """
        client = f"sh {self._folder}/client"
        done = self._target.script(script, client, *args, stdin=stdin, timeout=timeout, check=False)
        if _NOT_STARTED in done.stderr:
            raise self._no_login("; ".join(done.stderr.partition(_NOT_STARTED)[0].splitlines()[-3:]))
        return replace(done, stderr=done.stderr.rpartition(f"{_STARTED}\n")[2])

    @property
    def _folder(self) -> str:
        return f"/run/{self._name.replace(' ', '/')}"

    def _no_login(self, seen: str) -> HostError:
        source, target = self._source.access, self._target.access.host
        log = on_host(source.host, "journalctl -n 20 -t sshd -t sshd-session")
        if _UNREACHABLE in seen:
            next_step = f"let {target} reach port {self.port} of {source.address}: check firewalls and routes"
        elif "Permission denied (" in seen:
            next_step = f"let sshd on {source.host} accept {source.user!r} from {target}. {log} shows why it refuses"
        else:
            next_step = (
                f"look at the log of sshd with {log}. If it accepted the login, check that ForceCommand and start-up "
                f"files like ~{source.user}/.bashrc let commands from {target} run"
            )
        return HostError(
            f"cannot log in to {source.host} with a temporary SSH key",
            fault=HostFault.COMMAND,
            host=target,
            seen=seen or "the login shell ended without running the command",
            next_step=next_step,
        )
