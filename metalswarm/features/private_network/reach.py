"""Tests of the tunnels between the hosts of a cluster."""

from collections.abc import Collection
from dataclasses import dataclass

from metalswarm.advice import on_host
from metalswarm.context import Context
from metalswarm.errors import HostError, SettingsError
from metalswarm.features.backups.peers import connect_briefly
from metalswarm.features.private_network.files import SCRIPT
from metalswarm.host.firewall import Filter, observe_filter, was_ready
from metalswarm.host.plan import Shortfall
from metalswarm.parallel import in_parallel
from metalswarm.settings.sections.private_network import INTERFACE
from metalswarm.settings.spec import ClusterSpec
from metalswarm.ssh.session import Ssh

_TRUST = f"firewall-cmd --zone=trusted --change-interface={INTERFACE}"
_ADMIT = {
    "ufw": f"ufw allow in on {INTERFACE}",
    "firewalld": f"{_TRUST} --permanent && {_TRUST}",
    "nft": f"nft insert rule {{where}} iifname {INTERFACE} accept",
    "iptables": f"iptables -I INPUT -i {INTERFACE} -j ACCEPT",
}


@dataclass(frozen=True)
class _Probed:
    """The answer to `unreached`.

    :ivar connected: the peers with a recent handshake.
    """

    installed: bool = False
    silent: tuple[str, ...] = ()
    connected: tuple[str, ...] = ()


def probe(ctx: Context, ssh: Ssh, others: Collection[str]) -> dict[str, bool] | None:
    """Return the hosts that do not answer through the tunnel; None if the asked host has no tunnel yet.

    The value is True if the tunnel itself works, so that a packet filter must have dropped the probe.
    """
    names = {ctx.fleet.hosts[name].access.address: name for name in others}
    found = SCRIPT.ask(ssh, _Probed, "unreached", stdin="".join(f"{address}\n" for address in names))
    silent = {names[address]: address in found.connected for address in found.silent}
    return dict(sorted(silent.items())) if found.installed else None


def probe_from(ctx: Context, host: str, others: Collection[str]) -> dict[str, bool] | None:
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
    silent = probe(ctx, ssh, others) or {}
    answers = in_parallel(lambda name: probe_from(ctx, name, [host.name]), silent)
    if not (running := [name for name, answer in answers.items() if answer is not None]):
        return None
    filtering = [name for name in running if silent[name]]
    filtering += [host.name] if any(True in (answer or {}).values() for answer in answers.values()) else []
    return describe_unreached(ctx.fleet.clusters[host.cluster], host.name, running, admit_tunnel(ctx, filtering))


def admit_tunnel(ctx: Context, hosts: Collection[str]) -> str:
    """Return the advice for hosts whose own packet filter drops what comes through a working tunnel."""

    def advise(host: str) -> str:
        try:
            seen = observe_filter(connect_briefly(ctx, ctx.access(host)))
        except HostError:
            seen = Filter()
        if seen.kind not in _ADMIT:
            return f"admit the interface {INTERFACE} in the packet filter of {host}"
        at_boot = "" if seen.kind in ("firewalld", "ufw") else ", and add that rule to those that it loads at boot"
        return f"run {on_host(host, _ADMIT[seen.kind].format(where=seen.where))}{at_boot}"

    return ", and ".join(in_parallel(advise, hosts).values())


def describe_unreached(cluster: ClusterSpec, host: str, others: Collection[str], admit: str = "") -> Shortfall:
    """:param admit: result of :func:`admit_tunnel`."""
    assert cluster.private_network
    seen = f"{host} cannot reach {', '.join(others)} through the private network"
    port = (
        f"open {cluster.private_network.port}/udp between their addresses in the inventory, in the firewalls of the "
        "hosts and of their providers"
    )
    if admit:  # WireGuard's last handshake also looks recent for three minutes after the tunnel has broken
        return Shortfall(
            f"{seen}, whose tunnel has just worked", f"{admit}. If they could reach each other before, {port}"
        )
    return Shortfall(
        seen,
        f"{port}. Of two hosts behind NAT, one needs this port forwarded. If `metalswarm status` shows other settings "
        "on one of them, run `pulumi up --refresh`",
    )
