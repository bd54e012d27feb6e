"""Test of a swarm's data path: small and full-size packets from one host to another, through the ingress network."""

from collections.abc import Collection
from dataclasses import dataclass

from metalswarm.advice import on_host, restart_docker
from metalswarm.context import Context
from metalswarm.host.connection import connect
from metalswarm.host.firewall import Filter, find_peer, member_addresses, needed_ports, observe_filter, open_advice
from metalswarm.host.plan import Shortfall
from metalswarm.host.script import HostScript
from metalswarm.settings.spec import ClusterSpec
from metalswarm.ssh.session import Ssh
from metalswarm.wait import LOOK_SECONDS, Pending, wait_until

# Bytes that an overlay adds to each packet over IPv4, and that IP and UDP add to their payload.
_VXLAN, _HEADERS = 50, 28
_SANDBOX = "/var/run/docker/netns/ingress_sbox"

# Each node has an interface in the ingress network. Arguments: its namespace, and the host's address in the swarm.
_OBSERVE = """
[ -e "$1" ] || exit 0
inside() { nsenter --net="$1" ip -o -4 "$2" show dev eth0; }
link=$(ip -o addr show | awk -v a="$2" '{sub("/.*", "", $4)} $4 == a {print $2; exit}')
echo $(inside "$1" addr | awk '{sub("/.*", "", $4); print $4; exit}') \\
  $(inside "$1" link | sed 's/.* mtu \\([0-9]*\\) .*/\\1/') $link $(cat "/sys/class/net/$link/mtu")
"""

# A node that has started before the managers tries them again after a minute.
_GOSSIP_SECONDS = 90.0
# Prints "yes" if this node has overlays, and none of them leads to the host with the address $1.
_LACKS = """
known=$(for space in /var/run/docker/netns/[0-9]*-*; do nsenter --net="$space" bridge fdb || true; done 2>/dev/null)
case $known in *" dst $1 "* | '') ;; *) echo yes ;; esac
"""

_SEND = HostScript.load(__package__, "send_datagrams.sh")


@dataclass(frozen=True)
class End:
    """One host at an end of the data path.

    :ivar address, mtu: of its interface in the overlay.
    :ivar link, link_mtu: the host's interface that carries the overlay.
    :ivar ports: all that the host needs open.
    """

    host: str
    address: str
    mtu: int
    link: str
    link_mtu: int
    filter: Filter
    ports: tuple[str, ...]


def check_overlay(ctx: Context, ssh: Ssh) -> Shortfall | None:
    """Send packets from another node to this host. None if they arrive, or if one of the two has no ingress network."""
    host = ctx.fleet.hosts.get(ssh.access.host)
    peer = find_peer(ctx, host) if host else None
    if host is None or host.cluster is None or peer is None:
        return None
    cluster = ctx.fleet.clusters[host.cluster]
    source, target = (_observe(ctx, each, cluster) for each in (peer, ssh))
    if source is None or target is None:
        return None
    sizes = ("1", str(source.mtu - _HEADERS))

    def know_each_other() -> bool | Pending:
        is_known = _are_known(peer, source, ssh, target)
        return is_known or Pending("Swarm's gossip has not connected them yet", last=False)

    what = f"{source.host} and {target.host} know each other's overlay address"
    if not wait_until(what, know_each_other, deadline=ctx.run.deadline(_GOSSIP_SECONDS), interval=2):
        return Shortfall(
            f"{source.host} and {target.host} do not know each other in the overlay; Swarm's gossip does not work",
            restart_docker(target.host),
        )
    arrived = _SEND.run(peer, _SANDBOX, target.address, *sizes).split()
    members = () if arrived else member_addresses(ctx, cluster.id)
    return judge_overlay(cluster, source, target, members, small=sizes[0] in arrived, full=sizes[1] in arrived)


def probe_overlay(ctx: Context, cluster: ClusterSpec, first: str, second: str) -> bool | None:
    """Return True if a small packet between two hosts is answered, without waiting for Swarm's gossip.

    :returns: None if one of them has no ingress network, or does not know the other one yet.
    """
    peer, ssh = (connect(ctx, host, LOOK_SECONDS, is_quiet=True) for host in (first, second))
    source, target = (_observe(ctx, each, cluster) for each in (peer, ssh))
    if source is None or target is None or not _are_known(peer, source, ssh, target):
        return None
    return bool(_SEND.run(peer, _SANDBOX, target.address, "1").split())


def _are_known(peer: Ssh, source: End, ssh: Ssh, target: End) -> bool:
    return not any(one.script(_LACKS, other.filter.address).stdout for one, other in ((peer, target), (ssh, source)))


def _observe(ctx: Context, ssh: Ssh, cluster: ClusterSpec) -> End | None:
    seen = observe_filter(ssh, cluster.swarm.interface or "")
    words = ssh.script(_OBSERVE, _SANDBOX, seen.address, check=False).stdout.split()
    if len(words) != 4:
        return None
    host = ctx.fleet.hosts[ssh.access.host]
    return End(host.name, words[0], int(words[1]), words[2], int(words[3]), seen, needed_ports(ctx.fleet, host))


def judge_overlay(
    cluster: ClusterSpec, source: End, target: End, members: Collection[str], *, small: bool, full: bool
) -> Shortfall | None:
    """Name the cause of lost packets.

    :param members: addresses for which the advice opens ports.
    :param small, full: packets of this size have arrived, and so has their answer.
    """
    if full:
        return None
    between = f"from {source.host} to {target.host}"
    if not small:
        closed, other = (source, target) if source.filter.kind and not target.filter.kind else (target, source)
        by = f"the firewall of {closed.host}" if closed.filter.kind or closed.filter.managed else "the network"
        return Shortfall(
            f"overlay packets {between} get no answer; {by} may drop {cluster.swarm.data_path_port}/udp",
            open_advice(closed.filter, closed.ports, members, host=closed.host, peer=other.host),
        )
    needed, setting = source.mtu + _VXLAN, f"clusters.{cluster.name}.swarm.mtu"
    lost = f"full-size overlay packets {between} are lost: they need MTU {needed}"
    if cluster.private_network:
        step = f"lower `clusters.{cluster.name}.private_network.mtu` to the MTU between the two hosts less 80"
        return Shortfall(f"{lost} in the tunnel", step)
    narrow = min(target, source, key=lambda end: end.link_mtu)
    if narrow.link_mtu < needed:
        return Shortfall(
            f"{lost}, but {narrow.link} of {narrow.host} has MTU {narrow.link_mtu}",
            f"run {on_host(narrow.host, f'ip link set {narrow.link} mtu {needed}')}, and keep this MTU in the host's "
            f"network configuration; or set `{setting}: {narrow.link_mtu}` in the stack file",
        )
    return Shortfall(
        f"{lost}. Both hosts have it, but the network between them does not",
        f"raise the MTU of the switch ports and routers between the two hosts to {needed}; or set `{setting}` in the "
        "stack file to the MTU of that network",
    )
