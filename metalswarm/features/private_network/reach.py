"""Tests of the tunnels between the hosts of a cluster."""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import dataclass

from metalswarm.context import Context
from metalswarm.errors import HostError, SettingsError
from metalswarm.features.backups.peers import connect_briefly
from metalswarm.features.private_network.files import SCRIPT
from metalswarm.host.firewall import was_ready
from metalswarm.host.plan import Shortfall
from metalswarm.parallel import in_parallel
from metalswarm.settings.spec import ClusterSpec
from metalswarm.ssh.session import Ssh


@dataclass(frozen=True)
class _Probed:
    """The answer to `unreached`."""

    installed: bool = False
    silent: tuple[str, ...] = ()


def probe(ctx: Context, ssh: Ssh, others: Collection[str]) -> list[str] | None:
    """Return the hosts that do not answer through the tunnel; None if the asked host has no tunnel yet."""
    names = {ctx.fleet.hosts[name].access.address: name for name in others}
    found = SCRIPT.ask(ssh, _Probed, "unreached", stdin="".join(f"{address}\n" for address in names))
    return sorted(names[address] for address in found.silent) if found.installed else None


def probe_from(ctx: Context, host: str, others: Collection[str]) -> list[str] | None:
    """Like :func:`probe`, and also None for a host that does not answer."""
    try:
        return probe(ctx, connect_briefly(ctx, ctx.access(host)), others)
    except HostError, SettingsError:
        return None


def find_unreached(ctx: Context, ssh: Ssh) -> Shortfall | None:
    """Name the peers that a host cannot reach, although they run and have their tunnel."""
    host = ctx.fleet.hosts.get(ssh.access.host)
    if host is None or host.cluster is None or not host.access.outer:
        return None
    others = [one.name for one in ctx.fleet.members(host.cluster) if one.name != host.name and was_ready(ctx, one)]
    # Each silent peer probes this host in turn. A peer behind NAT must open their tunnel itself. If it has a session
    # with the host's former system, it renews that after 15 s of unanswered data, and otherwise only after minutes.
    answers = in_parallel(lambda name: probe_from(ctx, name, [host.name]), probe(ctx, ssh, others) or ())
    if running := [name for name, answer in answers.items() if answer is not None]:
        return describe_unreached(ctx.fleet.clusters[host.cluster], host.name, running)
    return None


def describe_unreached(cluster: ClusterSpec, host: str, others: Collection[str]) -> Shortfall:
    assert cluster.private_network
    return Shortfall(
        f"{host} cannot reach {', '.join(others)} through the private network",
        f"open {cluster.private_network.port}/udp between their addresses in the inventory, in the firewalls of the "
        "hosts and of their providers. Of two hosts behind NAT, one needs this port forwarded. If `metalswarm status` "
        "shows other settings on one of them, run `pulumi up --refresh`",
    )
