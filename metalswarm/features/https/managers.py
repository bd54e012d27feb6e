"""Calls of `metalswarm-https` on the managers of a cluster."""

import json
from collections.abc import Collection
from contextlib import suppress
from ipaddress import IPv4Interface, ip_network
from itertools import chain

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
_GATEWAYS = """
systemctl --quiet is-active docker.service || exit 0
timeout 20 docker --host unix:///var/run/docker.sock network inspect --format '{{json .IPAM.Config}}' docker_gwbridge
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


def ask_exposed(ctx: Context, cluster: ClusterSpec) -> list[str]:
    """Return a line for each certificate and account of an earlier seed that is still valid, from the first answer."""
    for host in usable_managers(ctx, cluster) if ctx.fleet.seed_number > 1 else ():
        with suppress(HostError):  # the manager has a finding of its own
            return connect(ctx, host).script(_ASK, "exposed").stdout.splitlines()
    return []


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


def read_gateways(ctx: Context, cluster: ClusterSpec) -> list[IPv4Interface]:
    """Return the addresses from which Docker relays IPv6 to the proxies, on the managers that answer."""

    def ask(host: str) -> list[dict[str, str]]:
        try:
            return json.loads(connect(ctx, host).script(_GATEWAYS).stdout or "[]") or []
        except HostError:
            return []

    gateways = set()
    for config in chain.from_iterable(in_parallel(ask, usable_managers(ctx, cluster)).values()):
        if (subnet := ip_network(config["Subnet"], strict=False)).version == 4:
            gateways.add(IPv4Interface(f"{config.get('Gateway') or subnet[1]}/{subnet.prefixlen}"))
    return sorted(gateways)


def read_log(host: str) -> str:
    command = 'journalctl -n 30 -u "metalswarm-https*"'
    return f"run {on_host(host, command)}, which shows the errors of its certificate service"
