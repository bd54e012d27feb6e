"""The file from which a host's sshd reads the authorized keys of a user, and the lock for changing it."""

from metalswarm.advice import on_host
from metalswarm.errors import HostError, HostFault
from metalswarm.script_files import read_script
from metalswarm.ssh.server_end import peer_port
from metalswarm.ssh.session import Ssh

LOCK = read_script(__package__, "lock_keys.sh")
KEY_FILES = read_script(__package__, "key_files.sh")
_FIND = read_script(__package__, "find_key_file.sh")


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
