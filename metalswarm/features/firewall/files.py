"""The script, the units and the nftables table of the firewall, and the script's answers. No I/O."""

from collections.abc import Collection, Iterator
from dataclasses import dataclass

from metalswarm.features.firewall.spec import BOOT_PORTS, FirewallSpec
from metalswarm.host.program import HostProgram
from metalswarm.host.script import HostScript

SCRIPT = HostScript.load(__package__, "firewall.sh")
PATH = "/etc/metalswarm-firewall/firewall.sh"

_AT_BOOT = f"""\
[Unit]
Description=Metalswarm firewall
DefaultDependencies=no
Wants=network-pre.target
Before=network-pre.target sysinit.target
After=local-fs.target nftables.service

[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=/usr/bin/env sh {PATH} boot

[Install]
WantedBy=sysinit.target
"""

# It runs only while Docker does, because its requests to the socket would start a stopped engine.
_WITH_DOCKER = f"""\
[Unit]
Description=Metalswarm firewall: published ports for IPv6
Requisite=docker.service
PartOf=docker.service
After=docker.service
StartLimitIntervalSec=0

[Service]
ExecStart=/usr/bin/env sh {PATH} follow
Restart=always
RestartSec=5

[Install]
WantedBy=docker.service
"""

UNITS = {"metalswarm-firewall.service": _AT_BOOT, "metalswarm-firewall-ports.service": _WITH_DOCKER}
PROGRAM = HostProgram(files={PATH: SCRIPT.text}, units=UNITS, remover=SCRIPT)
"""The script enables the units, once it has checked the first rules."""

# Both hooks come after connection tracking (-200). Docker rewrites the destination of published ports between them
# (-100), so `restrict` sees the published number, and `admit` sees whether Docker has published it.
# Only replies pass by their state, so an address that is removed loses its open connections too.
# For a container without an IPv6 address, Docker rewrites nothing, and its proxy listens on the `published` port.
_TABLE = """\
table inet metalswarm
delete table inet metalswarm
table inet metalswarm {{
    set members4 {{ type ipv4_addr; }}
    set members6 {{ type ipv6_addr; }}
    set published {{ type inet_proto . inet_service; }}
    chain trusted {{
        iifname {{ "lo", "docker0", "docker_gwbridge" }} accept
        iifname "br-*" accept
        ip saddr @members4 accept
        ip6 saddr @members6 accept
        {trusted}
    }}
    chain restrict {{
        type filter hook prerouting priority -150; policy accept;
        jump trusted
        {cluster}
        ct direction reply accept
        {restricted}
    }}
    chain admit {{
        type filter hook prerouting priority -90; policy drop;
        jump trusted
        ct direction reply accept
        ct state related accept
        ct status dnat accept
        meta l4proto 58 accept comment "ICMPv6"
        udp sport . udp dport {{ 67 . 68, 547 . 546 }} accept comment "DHCP client"
        {boot}
        fib daddr type != local drop
        meta l4proto 1 accept comment "ICMP"
        meta nfproto ipv6 meta l4proto . th dport @published accept
        {listed}
    }}
{chains}}}
"""
# Routers do not forward these groups.
_VRRP = 'ip daddr 224.0.0.0/24 ip protocol 112 accept comment "VRRP"'


def render_rules(spec: FirewallSpec) -> str:
    """Return the commands that replace the table. Its sets are empty."""
    ports = spec.sources
    parts = {
        "trusted": (*_from(spec.members, "accept"), *([_VRRP] if spec.vrrp else [])),
        "cluster": (f"{_to(port)} drop" for port in spec.cluster_ports),
        "restricted": (f"{_to(port)} jump sources{at}" for at, port in enumerate(ports)),
        "boot": (f'iifname "{name}" {_to(port)} accept' for name in spec.boot for port in BOOT_PORTS),
        "listed": (f"{_to(port)} accept" for port in ports),
    }
    chains = "".join(
        f"    chain sources{at} {{ {'; '.join([*_from(sources, 'return'), 'drop'])}; }}\n"
        for at, sources in enumerate(ports.values())
    )
    return _TABLE.format(chains=chains, **{name: "\n        ".join(rules) for name, rules in parts.items()})


def _to(port: str) -> str:
    return "{1} dport {0}".format(*port.split("/"))


def _from(networks: Collection[str], verdict: str) -> Iterator[str]:
    """Yield a rule for each network, because older versions of nft refuse a set whose networks overlap."""
    return (f"{'ip6' if ':' in network else 'ip'} saddr {network} {verdict}" for network in networks)


@dataclass(frozen=True)
class Installed:
    """The answer to `observe`.

    :ivar rules: SHA-256 of the confirmed rules; empty before the first ones.
    :ivar files: compare the digest of :data:`PROGRAM`.
    """

    installed: bool = False
    rules: str = ""
    files: str = ""
    member: tuple[str, ...] = ()
    fault: tuple[str, ...] = ()


@dataclass(frozen=True)
class Survey:
    """The answer to `survey`.

    :ivar rival: other programs that manage the packet filter.
    :ivar link: all network interfaces.
    :ivar bridge: Docker's bridges with a name of their own.
    :ivar listens: ports of other programs than Docker.
    :ivar ssh: value of SSH_CONNECTION.
    """

    has_nft: bool = False
    rival: tuple[str, ...] = ()
    link: tuple[str, ...] = ()
    bridge: tuple[str, ...] = ()
    listens: tuple[str, ...] = ()
    ssh: str = ""


@dataclass(frozen=True)
class Confirmation:
    """The answer to `keep`. Nothing is kept if the timer was first."""

    kept: bool = False
