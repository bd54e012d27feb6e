"""Agents that somebody has stopped. An update starts them instead of waiting for them."""

from collections.abc import Collection

from metalswarm.consul import spec as paths
from metalswarm.context import Context
from metalswarm.errors import SILENT, HostError
from metalswarm.host.connection import connect_quietly
from metalswarm.host.service import observe_unit, start
from metalswarm.ssh.session import Ssh


def start_stopped(ctx: Context, ssh: Ssh) -> bool:
    """Start the host's agent if it is configured, stopped, and not about to start. Return True if it was started.

    Metalswarm itself disables an agent that it stops for good.

    :raises HostError: the agent does not start; has the cause.
    """
    seen = observe_unit(ssh, paths.UNIT)
    if not seen.enabled or seen.active not in ("inactive", "failed") or seen.job:
        return False
    # A new server is enabled before its turn to join. Without a configuration, systemd skips its start.
    if ssh.read(paths.CONFIG) is None:
        return False
    ctx.run.progress(f"{ssh.access.host}: Consul was stopped, starting it")
    start(ssh, paths.UNIT, deadline=ctx.run.deadline(ctx.fleet.deadlines.consul), data=paths.DATA)
    return True


def start_stopped_on(ctx: Context, hosts: Collection[str]) -> None:
    """Start the stopped agents of members. Hosts that do not answer are left out.

    :raises HostError: see :func:`start_stopped`.
    """
    for name in hosts:
        try:
            ssh = connect_quietly(ctx, name)
        except HostError as error:
            if error.fault not in SILENT:
                raise
            continue
        start_stopped(ctx, ssh)
