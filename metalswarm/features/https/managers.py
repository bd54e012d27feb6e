"""Calls of `metalswarm-https` on the managers of a cluster."""

from __future__ import annotations

import json

from metalswarm.advice import on_host
from metalswarm.context import Context
from metalswarm.errors import HostError
from metalswarm.features.https.files import COMMAND
from metalswarm.features.https.program.plan import DomainReport
from metalswarm.parallel import in_parallel
from metalswarm.settings.spec import ClusterSpec
from metalswarm.ssh.session import Ssh
from metalswarm.wait import LOOK_SECONDS

# A request to its socket would start a stopped engine.
_REPORT = f"""
systemctl --quiet is-active docker.service || {{ echo 'Docker Engine is stopped' >&2; exit 1; }}
exec {COMMAND.installed} report
"""


def usable_managers(ctx: Context, cluster: ClusterSpec) -> list[str]:
    hosts = (ctx.fleet.hosts[name] for name in cluster.managers)
    return [host.name for host in hosts if not (host.hold or host.given_up or ctx.fencing.known(host.name))]


def connect(ctx: Context, host: str) -> Ssh:
    return ctx.ssh.connect(ctx.access(host), deadline=ctx.run.deadline(LOOK_SECONDS), auth_grace=0)


def ask_managers(ctx: Context, cluster: ClusterSpec) -> dict[str, list[DomainReport] | str]:
    """Return the domains of each manager, or why it gave none."""

    def ask(host: str) -> list[DomainReport] | str:
        try:
            return [DomainReport(**row) for row in json.loads(connect(ctx, host).script(_REPORT).stdout)]
        except HostError as error:
            return error.brief

    return in_parallel(ask, usable_managers(ctx, cluster))


def read_log(host: str) -> str:
    command = 'journalctl -n 30 -u "metalswarm-https*"'
    return f"run {on_host(host, command)}, which shows the errors of its certificate service"
