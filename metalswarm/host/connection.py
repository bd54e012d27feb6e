"""The SSH connection to a host of the inventory."""

from __future__ import annotations

from metalswarm.context import Context
from metalswarm.ssh.session import Ssh
from metalswarm.wait import LOOK_SECONDS


def connect(ctx: Context, host: str, seconds: float = LOOK_SECONDS, *, is_quiet: bool = False) -> Ssh:
    """Return the run's connection to a host.

    :param is_quiet: show no progress while the host does not answer.
    :raises HostError: no connection within these seconds.
    """
    deadline = ctx.run.deadline(seconds)
    return ctx.ssh.connect(ctx.access(host), deadline=deadline.look(seconds) if is_quiet else deadline)
