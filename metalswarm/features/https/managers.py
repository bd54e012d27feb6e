"""Calls of `metalswarm-https` on the managers of a cluster."""

from __future__ import annotations

import json
from collections.abc import Collection

from metalswarm.advice import on_host
from metalswarm.context import Context
from metalswarm.errors import HostError
from metalswarm.features.https.files import COMMAND
from metalswarm.features.https.program.plan import DomainReport
from metalswarm.features.https.program.routes import RouteReport
from metalswarm.host.connection import connect
from metalswarm.parallel import in_parallel
from metalswarm.settings.spec import ClusterSpec

# A request to its socket would start a stopped engine.
_ASK = f"""
systemctl --quiet is-active docker.service || {{ echo 'Docker Engine is stopped' >&2; exit 1; }}
exec {COMMAND.installed} "$@"
"""


def usable_managers(ctx: Context, cluster: ClusterSpec) -> list[str]:
    hosts = (ctx.fleet.hosts[name] for name in cluster.managers)
    return [host.name for host in hosts if not (host.hold or host.given_up or ctx.fencing.known(host.name))]


def ask_managers(ctx: Context, cluster: ClusterSpec) -> dict[str, list[DomainReport] | str]:
    """Return the domains of each manager, or why it gave none."""

    def ask(host: str) -> list[DomainReport] | str:
        try:
            return [DomainReport(**row) for row in json.loads(connect(ctx, host).script(_ASK, "report").stdout)]
        except HostError as error:
            return error.brief

    return in_parallel(ask, usable_managers(ctx, cluster))


def ask_proxies(ctx: Context, cluster: ClusterSpec, services: Collection[str] = ()) -> dict[str, RouteReport | str]:
    """Return the routes of each manager that runs a proxy, or why it gave none.

    :param services: ask only about these.
    """

    def ask(host: str) -> RouteReport | str | None:
        try:
            content = json.loads(connect(ctx, host).script(_ASK, "routes", *sorted(services)).stdout)
        except HostError as error:
            return error.brief
        return RouteReport.of(content) if content else None

    return {host: answer for host, answer in in_parallel(ask, usable_managers(ctx, cluster)).items() if answer}


def read_log(host: str) -> str:
    command = 'journalctl -n 30 -u "metalswarm-https*"'
    return f"run {on_host(host, command)}, which shows the errors of its certificate service"
