"""Causes and cures of a login that sshd accepts, but that runs no command. No I/O."""

import re

from metalswarm.errors import HostError, HostFault
from metalswarm.settings.access import Access, with_port

# The forced command of cloud-init's `disable_root`. It names NONE if the image has no default user.
_OTHER_USER = re.compile(r'Please login as the user "(?!NONE")([a-z_][\w.-]*)"')
# sshd's message after PAM has demanded a new password.
_EXPIRED = "Password change required but no TTY available"
_SSH_PORT = 22


class DisabledUser(HostError):
    """A login that only names another user, as root's login does on cloud images.

    :ivar other: the user that it names.
    """

    def __init__(self, access: Access, other: str, seen: str) -> None:
        self.other = other
        super().__init__(
            f"the login as {access.user!r} is disabled, and the host asks for the user {other!r}",
            fault=HostFault.NOT_READY,
            host=access.host,
            seen=seen,
            next_step=f"set `hosts.{access.host}.ssh.user: {other}` in the inventory",
        )


def explain_blocked_login(access: Access, command: str, seen: str) -> HostError:
    """Return the error for a login that has not run a command.

    :param seen: exit status and output of the login.
    """
    user = access.user
    if hint := _OTHER_USER.search(seen):
        return DisabledUser(access, hint[1], seen)
    if _EXPIRED in seen:
        what = f"the password of {user!r} has expired, so the host runs no commands, even after a login with a key"
        advice = (
            f"log in once with `{_ssh_command(access)}`, and set a new password. "
            "Some providers send the first password by email"
        )
    else:
        what = f"the login shell of {user!r} does not run commands"
        advice = (
            f"on the host's console, correct ~{user}/.bashrc, or the start-up file of another login shell. "
            "Without a terminal it must not end the shell, wait for input or start another program"
        )
    return HostError(what, fault=HostFault.NOT_READY, host=access.host, tried=[command], seen=seen, next_step=advice)


def _ssh_command(access: Access) -> str:
    jump = f" -J {access.jump.user}@{with_port(access.jump.address, access.jump.port)}" if access.jump else ""
    port = "" if access.port == _SSH_PORT else f" -p {access.port}"
    return f"ssh{jump}{port} {access.user}@{access.login_address}"
