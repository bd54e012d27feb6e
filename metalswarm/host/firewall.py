"""Ports that a firewall closes between the hosts of a cluster, and the commands that open them."""

import threading
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, replace
from enum import StrEnum
from functools import partial

from metalswarm.advice import on_host
from metalswarm.context import Context
from metalswarm.errors import HostError, SettingsError
from metalswarm.host.connection import connect
from metalswarm.host.plan import Shortfall
from metalswarm.host.script import HostScript, parse_result
from metalswarm.parallel import in_parallel
from metalswarm.settings.models.feature_ports import VRRP, FeaturePort, feature_ports
from metalswarm.settings.sections.layout import addresses_of
from metalswarm.settings.spec import EngineRule, Fleet, HostSpec, PowerState
from metalswarm.ssh.session import Ssh

_SWARM, _GOSSIP, _ENGINE = "2377/tcp", ("7946/tcp", "7946/udp"), "2376/tcp"
_CONSUL_RPC, _CONSUL_GOSSIP = "8300/tcp", ("8301/tcp", "8301/udp")
_MANAGER = ("8000/tcp", "8001/tcp", "8443/tcp")


def needed_ports(fleet: Fleet, host: HostSpec) -> tuple[str, ...]:
    """List the ports of a host that other hosts connect to, as in "7946/udp". Those of features include VRRP."""
    return (*_cluster_ports(fleet, host), *(need.port for need in feature_ports(fleet, host.name)))


def client_addresses(fleet: Fleet, need: FeaturePort) -> set[str]:
    clients = (fleet.hosts[name] for name in need.clients)
    return {
        each for host in clients for each in (host.access.address, *addresses_of(host.access.own_address, host.network))
    }


def _cluster_ports(fleet: Fleet, host: HostSpec) -> tuple[str, ...]:
    if host.cluster is None:
        return ()
    cluster = fleet.clusters[host.cluster]
    return (
        *([_ENGINE] if host.engine is EngineRule.MANAGED else []),
        *([_SWARM] if host.is_manager else []),
        *_GOSSIP,
        f"{cluster.swarm.data_path_port}/udp",
        *([_CONSUL_RPC] if host.is_consul_server else []),
        *_CONSUL_GOSSIP,
        *(_MANAGER if host.is_container_manager else []),
    )


@dataclass(frozen=True)
class Filter:
    """Packet filter of a host, and the ports on which it listens.

    :ivar kind: "firewalld", "ufw", "nft" or "iptables"; empty if no rule refuses a connection to the host.
    :ivar where: zone of firewalld, or table and chain of nft.
    :ivar address: address of the cluster's network interface.
    :ivar listening: as in "7946/udp".
    :ivar managed: it has the table of the key `firewall`.
    :ivar sockets: port and address of each listener.
    :ivar addresses: of all its interfaces.
    """

    kind: str = ""
    where: str = ""
    address: str = ""
    listening: Collection[str] = ()
    managed: bool = False
    sockets: Collection[tuple[str, str]] = ()
    addresses: Collection[str] = ()


@dataclass(frozen=True)
class _FilterReport:
    """Result of observe_filter.sh."""

    address: str = ""
    listens: tuple[str, ...] = ()
    has: tuple[str, ...] = ()
    managed: bool = False
    filter: str = ""


_OBSERVE = HostScript.load(__package__, "observe_filter.sh")
_ANY = ("*", "0.0.0.0", "::")  # noqa: S104


def observe_filter(ssh: Ssh, interface: str = "") -> Filter:
    """Read a host's packet filter and open ports.

    :param interface: of the swarm; empty for the one with the host's address.
    """
    report = parse_result(_FilterReport, _OBSERVE.call(ssh, ssh.access.address, interface).stdout)
    kind, _, where = report.filter.partition(" ")
    sockets = [_socket(listener) for listener in report.listens]
    listening = {port for port, bound in sockets if bound in (*_ANY, report.address)}
    return Filter(kind, where, report.address, listening, report.managed, sockets, list(report.has))


def _socket(listener: str) -> tuple[str, str]:
    """Split a line like `53/udp [fe80::1]%eth0` into the port and the plain address."""
    port, _, address = listener.partition(" ")
    return port, address.partition("%")[0].strip("[]")


class Answer(StrEnum):
    """Answer of a port to a connection from another host."""

    OPEN = "open"
    REFUSED = "refused"
    REJECTED = "rejected"
    SILENT = "silent"
    UNKNOWN = "unknown"


_FIRST_SECONDS, _SECOND_SECONDS = 4, 16

_PROBE = HostScript.load(__package__, "probe_ports.sh")


def blocked(answers: Mapping[str, Answer], seen: Filter) -> tuple[str, ...]:
    """Decide which ports a firewall closes, in the order of the answers.

    :param answers: :class:`Answer` by port. A service does not answer an unknown UDP packet, so the answers have no UDP
        port on which the host listens.
    """
    return tuple(port for port, answer in answers.items() if _is_blocked(port, answer, seen))


def _is_blocked(port: str, answer: Answer, seen: Filter) -> bool:
    if answer == Answer.REFUSED:
        return port in seen.listening
    if answer == Answer.SILENT:
        # Some networks drop the ICMP messages by which a closed UDP port refuses.
        return port.endswith("/tcp") or bool(seen.kind)
    return answer == Answer.REJECTED


def open_command(seen: Filter, ports: Sequence[str], members: Collection[str]) -> str:
    """Return the commands that open ports on the host to some addresses. Empty if its packet filter refuses nothing.

    With UDP ports, which only a cluster needs, they allow IP protocol 50 (ESP),
    which carries encrypted overlay networks.
    """
    loops = []
    for six in ("", "6"):
        addresses = " ".join(sorted(each for each in members if (":" in each) == bool(six)))
        if addresses and (rules := _open_rules(seen, ports, six)):
            loops.append(f"for member in {addresses}; do {' && '.join(rules)} || exit; done")
    return "; ".join(loops)


def _protocols(ports: Sequence[str]) -> dict[str, int]:
    """Return the IP protocols without ports that go with a list, by their names in /etc/protocols."""
    protocols = {"esp": 50} if any(port.endswith("/udp") for port in ports) else {}
    return protocols | ({VRRP: 112} if VRRP in ports else {})


def _open_rules(seen: Filter, ports: Sequence[str], six: str) -> list[str]:
    """Return the commands for the address in `$member`.

    :param six: "6" for IPv6, else empty.
    """
    if seen.kind == "firewalld":
        parts = ["port port={} protocol={}".format(*port.split("/")) for port in ports if port != VRRP]
        parts += [f"protocol value={name}" for name in _protocols(ports)]
        rule = f'--add-rich-rule="rule family=ipv{six or 4} source address=$member $part accept"'
        quoted, command = " ".join(f'"{part}"' for part in parts), f"firewall-cmd --zone={seen.where} {rule}"
        # Without a reload, which removes the rules of other programs.
        return [f"for part in {quoted}; do {command} --permanent && {command} || exit; done"]
    if seen.kind not in _OPEN:
        return []
    rule, esp, vrrp = _OPEN[seen.kind]
    numbers = {kind: ",".join(one.partition("/")[0] for one in ports if one.endswith(kind)) for kind in ("tcp", "udp")}
    rules = [rule.format(kind, found, where=seen.where, six=six) for kind, found in numbers.items() if found]
    without_ports = {"esp": esp, VRRP: "" if six else vrrp}  # the floating address has only IPv4
    rules += [without_ports[name].format(where=seen.where, six=six) for name in _protocols(ports)]
    return [*filter(None, rules)]


# For a protocol with its ports, for ESP, and for VRRP, whose name older versions of ufw do not know.
_OPEN = {
    "ufw": (
        "ufw allow proto {} from $member to any port {}",
        "ufw allow proto esp from $member to any",
        "ufw allow from $member to 224.0.0.0/24",
    ),
    "nft": (
        'nft insert rule {where} ip{six} saddr $member {} dport "{{ {} }}" accept',
        "nft insert rule {where} ip{six} saddr $member meta l4proto esp accept",
        "nft insert rule {where} ip saddr $member meta l4proto 112 accept",
    ),
    "iptables": (
        "ip{six}tables -I INPUT -p {} -s $member -m multiport --dports {} -j ACCEPT",
        "ip{six}tables -I INPUT -p esp -s $member -j ACCEPT",
        "iptables -I INPUT -p 112 -s $member -j ACCEPT",
    ),
}


def open_advice(seen: Filter, ports: Sequence[str], members: Collection[str], *, host: str, peer: str) -> str:
    """Return the advice that opens ports of a host for the members of its cluster."""
    by_hand = _open_by_hand(seen, ports, members, host=host, peer=peer)
    if not seen.managed:
        return by_hand
    return (
        f"run `pulumi up --refresh`, which repairs the firewall of {host}. If {peer} connects from an address that "
        f"is not in the inventory, add it to `firewall.members` in the stack file. Otherwise, {by_hand}"
    )


def _open_by_hand(seen: Filter, ports: Sequence[str], members: Collection[str], *, host: str, peer: str) -> str:
    """Return the advice for a filter that no update changes: the host's own, or else one in the network."""
    if command := open_command(seen, ports, members):
        at_boot = ", and add these rules to the rules that the host loads at boot"
        return f"run {on_host(host, command)}{'' if seen.kind in ('firewalld', 'ufw') else at_boot}"
    numbered = ", ".join(port for port in ports if port != VRRP)
    traffic = " and ".join(filter(None, (numbered, *(f"IP protocol {id_}" for id_ in _protocols(ports).values()))))
    return f"open {traffic} in the network between {peer} and {host}, for members only"


class _SwarmAddresses(dict[str, str]):
    """The address of each host on `swarm.interface`, which a run reads once. Empty for a host that did not answer."""

    def __init__(self) -> None:
        super().__init__()
        self.lock = threading.Lock()


def member_addresses(ctx: Context, cluster: str) -> set[str]:
    """Return the inventory addresses of a cluster's hosts, and those on `swarm.interface` of the hosts that answer."""
    members, interface = list(ctx.fleet.members(cluster)), ctx.fleet.clusters[cluster].swarm.interface

    def read(host: str) -> str:
        try:
            ssh = connect(ctx, host, _PEER_SECONDS)
            return observe_filter(ssh, interface or "").address
        except HostError, SettingsError:
            ctx.run.progress(f"{host}: does not answer, so firewall commands lack its address on {interface}")
            return ""

    known = ctx.shared(_SwarmAddresses)
    with known.lock:
        unread = [host.name for host in members if interface and host.name not in known and was_ready(ctx, host)]
        known.update(in_parallel(read, unread))
    return {address for host in members for address in (host.access.address, known.get(host.name)) if address}


def blocked_by_peer(
    peer: Ssh,
    ssh: Ssh,
    ports: Sequence[str],
    members: Callable[[], Collection[str]] = tuple,
    *,
    interface: str = "",
    untested: Sequence[str] = (),
    outside: bool = False,
) -> Shortfall | None:
    """Connect from another host of the cluster to the ports of a host. Return those that a firewall closes.

    :param ports: as in "7946/udp".
    :param untested: more ports for the advice, so that one command opens all that the host needs.
    :param members: returns the addresses for which the advice opens them, besides that of the peer.
    :param interface: of the swarm, if the settings have one.
    :param outside: the peer is not in the host's cluster, and so not in its private network.
    """
    seen = observe_filter(ssh, interface)
    if ssh.access.outer and outside:
        seen = replace(seen, address=ssh.access.outer)
    elif ssh.access.outer and not _have_tunnels(seen, observe_filter(peer)):
        return None
    tested = [port for port in ports if port.endswith("/tcp") or port not in seen.listening]
    answers = _probe(peer, seen.address, tested, _FIRST_SECONDS)
    # A busy host answers late, so only ports that stay silent for much longer count as blocked.
    if silent := [port for port in blocked(answers, seen) if answers[port] is Answer.SILENT]:
        answers |= _probe(peer, seen.address, silent, _SECOND_SECONDS)
    closed = blocked(answers, seen)
    if not closed:
        return None
    # The peer may not be ready yet.
    sources = {*members(), observe_filter(peer, interface).address} - {""}
    return Shortfall(
        f"a firewall blocks {', '.join(closed)} from {peer.access.host} to {ssh.access.host}",
        open_advice(seen, [*ports, *untested], sources, host=ssh.access.host, peer=peer.access.host),
        tolerated=True,
    )


def _have_tunnels(*hosts: Filter) -> bool:
    return all(host.address in host.addresses for host in hosts)


def _probe(peer: Ssh, address: str, ports: Sequence[str], seconds: int) -> dict[str, Answer]:
    targets = ["{1}/{address}/{0}".format(*port.split("/"), address=address) for port in ports]
    lines = _PROBE.run(peer, str(seconds), *targets, timeout=seconds + 30).splitlines()
    said = dict(line.split() for line in lines)
    return {port: Answer(said.get(port, Answer.UNKNOWN)) for port in ports}


# Peers that are asked, and the seconds for each to answer. Others may still be installing.
_PEERS = 2
_PEER_SECONDS = 3.0


def find_peer(ctx: Context, host: HostSpec) -> Ssh | None:
    """Connect to the next host of the same cluster that was ready before. None if it has none that answers."""
    if host.cluster is None:
        return None
    members = list(ctx.fleet.members(host.cluster))
    place = members.index(host)
    return _first_answering(ctx, host.name, [*members[place + 1 :], *members[:place]])


def _first_answering(ctx: Context, server: str, hosts: Sequence[HostSpec]) -> Ssh | None:
    """Connect to a client of a server. A member's ports are closed to a host until the update that adds it."""
    joined = ctx.saved_members()
    peers = [peer for peer in hosts if was_ready(ctx, peer) and (peer.name in joined or server not in joined)]
    for peer in peers[:_PEERS]:
        try:
            return connect(ctx, peer.name, _PEER_SECONDS)
        except HostError, SettingsError:
            continue
    return None


def was_ready(ctx: Context, host: HostSpec) -> bool:
    """Return True if the host may answer: its key is known, and the settings let Metalswarm contact it."""
    return host.power is PowerState.ON and not host.hold and not host.lost and ctx.is_pinned(host.name)


def check_ports(ctx: Context, ssh: Ssh, *, both_ways: bool = False) -> tuple[Shortfall, ...]:
    """Test the ports of a host from another host of its cluster, and those of its features from a client.

    :param both_ways: also test that host from this one.
    """
    host = ctx.fleet.hosts.get(ssh.access.host)
    if host is None:
        return ()
    try:
        return _check_cluster(ctx, host, ssh, both_ways=both_ways) or _check_features(ctx, ssh)
    except HostError as error:
        ctx.run.progress(f"{host.name}: the ports of its cluster were not tested: {error.brief}")
        return ()


def _check_cluster(ctx: Context, host: HostSpec, ssh: Ssh, *, both_ways: bool) -> tuple[Shortfall, ...]:
    fleet, peer = ctx.fleet, find_peer(ctx, host)
    if host.cluster is None or peer is None:
        return ()
    interface = fleet.clusters[host.cluster].swarm.interface or ""
    members = partial(member_addresses, ctx, host.cluster)
    faults = []
    for client, server in [(peer, ssh), (ssh, peer)] if both_ways else [(peer, ssh)]:
        ports = _cluster_ports(fleet, fleet.hosts[server.access.host])
        needs = feature_ports(fleet, server.access.host)
        untested = [need.port for need in needs if not {*need.clients}.isdisjoint(fleet.clusters[host.cluster].hosts)]
        faults.append(blocked_by_peer(client, server, ports, members, interface=interface, untested=untested))
    return tuple(filter(None, faults))


def _check_features(ctx: Context, ssh: Ssh) -> tuple[Shortfall, ...]:
    """Features use the address in the inventory, whatever `swarm.interface` is. VRRP cannot be probed."""
    faults = []
    for need in feature_ports(ctx.fleet, ssh.access.host):
        hosts = [ctx.fleet.hosts[name] for name in need.clients]
        if need.port != VRRP and (client := _first_answering(ctx, ssh.access.host, hosts)):
            outside = ctx.fleet.hosts[client.access.host].cluster != ctx.fleet.hosts[ssh.access.host].cluster
            clients = partial(client_addresses, ctx.fleet, need)
            faults.append(blocked_by_peer(client, ssh, [need.port], clients, outside=outside))
    return tuple(filter(None, faults))
