"""The script, units and rules of the private network, and the script's answers. No I/O."""

from dataclasses import dataclass, replace

from metalswarm.features.firewall.spec import cluster_ports
from metalswarm.features.private_network.spec import TunnelSpec
from metalswarm.host.program import HostProgram
from metalswarm.host.script import HostScript
from metalswarm.settings.sections.private_network import INTERFACE

SCRIPT = HostScript.load(__package__, "private_network.sh")
RULES = "/etc/metalswarm-private-network/rules.nft"
TUNNEL_UNIT, RULES_UNIT = f"wg-quick@{INTERFACE}.service", "metalswarm-private-network.service"

# A unit of its own, so that the ports stay closed while the tunnel is stopped. It is not ordered before
# sysinit.target, because the RHEL family starts nftables.service after that.
_LOAD_RULES = f"""\
[Unit]
Description=Metalswarm private network: close the cluster's ports outside the tunnel
DefaultDependencies=no
Wants=network-pre.target
Before=network-pre.target
After=local-fs.target nftables.service

[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=/usr/bin/env nft -f {RULES}

[Install]
WantedBy=sysinit.target
"""

_ORDER = """\
[Unit]
# They bind to the tunnel's address.
Before=docker.service consul.service stackengine.service metalswarm-backup-keeper.service
"""

UNITS = {RULES_UNIT: _LOAD_RULES, f"{TUNNEL_UNIT}.d/10-metalswarm.conf": _ORDER}
PROGRAM = HostProgram(units=UNITS, remover=SCRIPT)
"""No unit is enabled with it, because the tunnel needs its keys and peers first."""

# `arrive` runs before the firewall, which admits the tunnel addresses of members on any interface.
# Without `leave`, packets for peers would take the default route in clear text while the tunnel is down.
TABLE = """\
table inet metalswarm_private
delete table inet metalswarm_private
table inet metalswarm_private {{
    chain arrive {{
        type filter hook prerouting priority -160; policy accept;
        iifname {{ "lo", "{interface}" }} accept
        ip saddr {range} drop
        iifname {{ "docker0", "docker_gwbridge" }} accept
        iifname "br-*" accept
        ip daddr {range} drop
        fib daddr type != local accept
        {ports}
    }}
    chain leave {{
        type filter hook postrouting priority 160; policy accept;
        ip daddr {range} oifname != {{ "lo", "{interface}" }} drop
    }}
}}
"""


def render_rules(spec: TunnelSpec) -> str:
    ports = ("{1} dport {0} drop".format(*port.split("/")) for port in cluster_ports(spec.overlay))
    return TABLE.format(interface=INTERFACE, range=spec.range, ports="\n        ".join(ports))


def program_of(spec: TunnelSpec) -> HostProgram:
    return replace(PROGRAM, files={RULES: render_rules(spec)})


@dataclass(frozen=True)
class Installed:
    """The answer to `observe`.

    :ivar interface: SHA-256 of the host's own section in the configuration of WireGuard.
    :ivar peer: name, public key, allowed address and endpoint of each peer there.
    :ivar files: compare the digest of :func:`program_of`.
    :ivar confirmed: the host has once reached its peers.
    """

    installed: bool = False
    interface: str = ""
    peer: tuple[str, ...] = ()
    files: str = ""
    confirmed: bool = False
    fault: tuple[str, ...] = ()


@dataclass(frozen=True)
class Survey:
    """The answer to `survey`.

    :ivar missing: packages.
    :ivar in_kernel: the kernel has WireGuard.
    :ivar route: destination and interface of each IPv4 route.
    :ivar link: interface and MTU on the way to each peer.
    :ivar member: the addresses that it advertises as a swarm node and as a Consul agent.
    :ivar port_taken: another program listens on the tunnel's port.
    :ivar client: address of this SSH connection's client. Like `nameserver`, it is empty once the tunnel is up.
    """

    missing: tuple[str, ...] = ()
    in_kernel: bool = False
    route: tuple[str, ...] = ()
    link: tuple[str, ...] = ()
    member: tuple[str, ...] = ()
    port_taken: bool = False
    client: str = ""
    nameserver: tuple[str, ...] = ()
