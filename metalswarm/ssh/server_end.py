"""The SSH connection as sshd sees it. Behind NAT, its address and port differ from those in the inventory."""

from metalswarm.ssh.session import Ssh

# `sudo` removes the variable, so it is read from the nearest parent process that has it.
CONNECTION = """\
pid=$$ connection=
while [ -z "$connection" ] && [ "$pid" -gt 1 ]; do
  connection=$(tr '\\0' '\\n' <"/proc/$pid/environ" | sed -n 's/^SSH_CONNECTION=//p')
  pid=$(sed -n 's/^PPid:[[:space:]]*//p' "/proc/$pid/status")
done"""
"""Shell lines that set `connection` to the address and port of the client, then those of the server."""

_SCRIPT = f"""
# find the address and port of sshd
{CONNECTION}
echo "${{connection:?the SSH server does not set SSH_CONNECTION}}"
"""


def server_end(ssh: Ssh) -> tuple[str, int]:
    """Return the address and port at which sshd has accepted this connection."""
    *_, address, port = ssh.script(_SCRIPT).stdout.split()
    return address, int(port)


def client_address(ssh: Ssh) -> str:
    """Return the address from which this connection reaches sshd."""
    return ssh.script(_SCRIPT).stdout.split()[-4]


def peer_port(ssh: Ssh) -> int:
    """Return the host's SSH port for the other hosts of its cluster."""
    return server_end(ssh)[1] if ssh.access.ssh_address or ssh.access.outer else ssh.access.port
