"""Refusal of forwarded connections by the SSH server."""

from typing import TypeGuard

import asyncssh

from metalswarm.advice import on_host
from metalswarm.errors import HostError, HostFault


class ForwardingForbidden(HostError):
    """An SSH server whose configuration does not allow a forwarded connection. Another attempt cannot help."""

    def __init__(self, user: str, target: str, reason: str, *, host: str, jump: str = "") -> None:
        """Make the error.

        :param target: address and port of the forwarded connection.
        :param jump: name of the jump host that refused to connect to `host`.
        """
        server = f"sshd on {jump}" if jump else "sshd"
        super().__init__(
            f"{server} forbids forwarding",
            # A refusing jump host says nothing about the host behind it.
            fault=HostFault.SETUP if jump else HostFault.NOT_READY,
            host=host,
            tried=[f"forward a connection to {target}"],
            seen=f"administratively prohibited: {reason}",
            next_step=(
                f"{_allowed(user, host, jump)}. DisableForwarding, PermitOpen, and `restrict` or `no-port-forwarding` "
                "in "
                "authorized_keys also forbid it"
            ),
        )


def _allowed(user: str, host: str, jump: str) -> str:
    """Return how to allow forwarding for a user, before all other settings of the server."""
    if jump:
        return (
            f"set `AllowTcpForwarding yes` for {user!r} in /etc/ssh/sshd_config on the {jump}, and reload its SSH "
            "server"
        )
    file = "/etc/ssh/sshd_config.d/00-metalswarm.conf"
    lines = f"printf 'Match User {user}\\nAllowTcpForwarding yes\\nMatch all\\n' >{file}"
    return f"run {on_host(host, f'{lines}; systemctl reload ssh || systemctl reload sshd')}"


def is_forbidden(error: BaseException) -> TypeGuard[asyncssh.ChannelOpenError]:
    """Return True if the server's configuration forbids the connection. A closed port is another error."""
    return isinstance(error, asyncssh.ChannelOpenError) and error.code == asyncssh.OPEN_ADMINISTRATIVELY_PROHIBITED
