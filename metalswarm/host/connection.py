"""The SSH connection to a host of the inventory."""

from metalswarm.context import Context
from metalswarm.settings.access import Access
from metalswarm.ssh.session import Ssh
from metalswarm.wait import LOOK_SECONDS

BRIEF_SECONDS = 8.0


def connect(ctx: Context, host: str | Access, seconds: float = LOOK_SECONDS, *, is_quiet: bool = False) -> Ssh:
    """Return the run's connection to a host.

    :param is_quiet: show no progress while the host does not answer.
    :raises HostError: no connection within these seconds.
    """
    deadline = ctx.run.deadline(seconds)
    access = ctx.access(host) if isinstance(host, str) else host
    return ctx.ssh.connect(access, deadline=deadline.look(seconds) if is_quiet else deadline)


def connect_quietly(ctx: Context, host: str | Access) -> Ssh:
    """Connect to a host whose silence the caller expects and reports."""
    return connect(ctx, host, BRIEF_SECONDS, is_quiet=True)
