"""A temporary SSH key with which one host, the target, reads data from another, the source.

The private key stays in the target's memory. On the source, the key can only run one script, which is in memory too.
"""

import shlex
from dataclasses import replace
from functools import cached_property

from metalswarm.advice import on_host
from metalswarm.errors import HostError, HostFault
from metalswarm.script_files import fill_script, read_script
from metalswarm.settings.sections.private_network import INTERFACE
from metalswarm.ssh.key_file import find_key_file
from metalswarm.ssh.process import Completed
from metalswarm.ssh.server_end import peer_port, server_end
from metalswarm.ssh.session import Ssh

# Separates the script's output from that of start-up files like `~/.bashrc`, on both streams.
_STARTED = "metalswarm: script started"
_NOT_STARTED = "metalswarm: script not started"
_UNREACHABLE = "ssh: connect to host"
_LOGINS = "/run/metalswarm-logins"

_COMMON = read_script(__package__, "temporary_key.sh")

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

_CLIENT = fill_script(
    read_script(__package__, "key_client.sh"),
    started=_STARTED,
    not_started=_NOT_STARTED,
    unreachable=_UNREACHABLE,
    logins=_LOGINS,
)

_OPTIONS = (
    "BatchMode=yes",
    "HostKeyAlias=source",
    "IdentitiesOnly=yes",
    "LogLevel=ERROR",  # hides the server's banner
    "ServerAliveInterval=15",
    "StrictHostKeyChecking=yes",
    "UserKnownHostsFile=known_hosts",
)

REMOVE_KEY = read_script(__package__, "remove_key.sh")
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
        return server_end(self._source)[1] if self._target.access.outer else peer_port(self._source)

    @cached_property
    def address(self) -> str:
        """The address at which the target reaches the source."""
        source = self._source.access
        if not self._target.access.outer:
            return source.own_address
        # The configuration no longer has the tunnel address of a host that is leaving.
        shown = self._source.run(["ip", "-o", "-4", "address", "show", "dev", INTERFACE]).stdout.split()
        return shown[3].partition("/")[0] if shown else source.address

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
        client = shlex.join(["set", "--", self.address, *(f"-o{option}" for option in options)]) + f"\n{_CLIENT}"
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
            next_step = f"let {target} reach port {self.port} of {self.address}: check firewalls and routes"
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
