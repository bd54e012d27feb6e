"""The script, the units and the fixed rules of the closed ports, and the script's answers. No I/O."""

from dataclasses import dataclass, replace

from metalswarm.compose.consul import API_PORT
from metalswarm.features.closed_ports.spec import BMC, ClosedPorts
from metalswarm.features.firewall.spec import PORTAINER_PORT, SWARM_PORT
from metalswarm.host.program import HostProgram
from metalswarm.host.script import HostScript

SCRIPT = HostScript.load(__package__, "closed_ports.sh")
HOME = "/etc/metalswarm-ports"
AT_BOOT, FOLLOWER = "metalswarm-ports.service", "metalswarm-ports-follow.service"

# The services in `After` replace the rules of other programs when they start.
_AT_BOOT = f"""\
[Unit]
Description=Metalswarm: close the cluster's ports
After=firewalld.service nftables.service ufw.service netfilter-persistent.service iptables.service ip6tables.service
Before=docker.service consul.service metalswarm-backup-keeper.service

[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=/usr/bin/env sh {HOME}/closed_ports.sh load

[Install]
WantedBy=multi-user.target
"""

# It runs only while Docker does, because its requests to the socket would start a stopped engine.
_FOLLOWER = f"""\
[Unit]
Description=Metalswarm: admit the swarm's nodes and Consul's clients to the cluster's ports
Requisite=docker.service
PartOf=docker.service
After=docker.service
StartLimitIntervalSec=0

[Service]
ExecStart=/usr/bin/env sh {HOME}/closed_ports.sh follow
Restart=always
RestartSec=5

[Install]
WantedBy=docker.service
"""

UNITS = {AT_BOOT: _AT_BOOT, FOLLOWER: _FOLLOWER}
PROGRAM = HostProgram(units=UNITS, enabled=(AT_BOOT, FOLLOWER), remover=SCRIPT)

# The table `mangle` comes before the rules of ufw, firewalld and Docker, and none of them writes to it. The chains only
# drop or return, so every other packet meets those rules as before. The script inserts the rules for addresses.
# A container connects to other hosts from its host's address, so only its own host can tell it from a member.
# A host's own bridge may be named `br-*` too, so its members are admitted first.
_RULES = """\
:METALSWARM-IN - [0:0]
:METALSWARM-OUT - [0:0]
:METALSWARM-SWARM - [0:0]
:METALSWARM-CONSUL - [0:0]
:METALSWARM-APIS - [0:0]
:METALSWARM-MEMBERS - [0:0]
:METALSWARM-EGRESS - [0:0]
:METALSWARM-CONTAINERS - [0:0]
:METALSWARM-BMCS - [0:0]
-A METALSWARM-IN -i lo -j RETURN
-A METALSWARM-IN -m conntrack --ctdir REPLY -j RETURN
-A METALSWARM-IN -i docker_gwbridge -g METALSWARM-CONTAINERS
-A METALSWARM-IN -i docker0 -g METALSWARM-CONTAINERS
-A METALSWARM-SWARM -g METALSWARM-MEMBERS
-A METALSWARM-CONSUL -g METALSWARM-APIS
-A METALSWARM-APIS -g METALSWARM-MEMBERS
-A METALSWARM-MEMBERS -i br-+ -g METALSWARM-CONTAINERS
-A METALSWARM-OUT -m conntrack --ctstate ESTABLISHED,RELATED -j RETURN
-A METALSWARM-OUT -i docker_gwbridge -g METALSWARM-EGRESS
-A METALSWARM-OUT -i docker0 -g METALSWARM-EGRESS
-A METALSWARM-OUT -i br-+ -g METALSWARM-EGRESS
"""
# Docker forwards this port to a container, past the chain INPUT. Other ports may lead to a container's 9443 too.
_TO_PORTAINER = (
    f"-I METALSWARM-OUT -p tcp -m conntrack --ctstate DNAT --ctorigdstport {PORTAINER_PORT} --ctdir ORIGINAL "
    "-g METALSWARM-IN"
)


def render_rules(spec: ClosedPorts) -> str:
    """Return the input of iptables-restore for both IP versions, and lines like those of the host's list."""
    chains = {f"{SWARM_PORT}/tcp": "SWARM", f"{API_PORT}/tcp": "CONSUL"}
    lines = [
        *(f"-A METALSWARM-IN {_to(port)} -g METALSWARM-{chains.get(port, 'MEMBERS')}" for port in spec.ports),
        *(f"-A METALSWARM-IN {_to(port)} -g METALSWARM-{chains.get(port, 'APIS')}" for port in spec.apis),
        *([_TO_PORTAINER] if f"{PORTAINER_PORT}/tcp" in spec.apis else []),
        *(f"-A METALSWARM-CONTAINERS {_to(port)} -j DROP" for port in spec.shut),
        *([] if BMC in spec.containers else ["-A METALSWARM-EGRESS -j METALSWARM-BMCS"]),
        *([] if spec.has_firewall else ["-A METALSWARM-MEMBERS -j DROP"]),
        *(f"admin {network}" for network in spec.admins),
        *(f"trusted {network}" for network in spec.members),
    ]
    return _RULES + "".join(f"{line}\n" for line in lines)


def _to(port: str) -> str:
    return "-p {1} --dport {0}".format(*port.split("/"))


def program_of(spec: ClosedPorts) -> HostProgram:
    return replace(PROGRAM, files={f"{HOME}/closed_ports.sh": SCRIPT.text, f"{HOME}/rules": render_rules(spec)})


@dataclass(frozen=True)
class Installed:
    """The answer to `observe`.

    :ivar files: compare the digest of :func:`program_of`.
    :ivar interface: the one that it was given.
    :ivar entry: the lines of its list, like `member 10.77.0.11`.
    :ivar learned: the addresses of the other nodes that its swarm has.
    :ivar missing: the package with iptables.
    :ivar is_rhel: its system may keep the kernel modules for iptables in another package.
    """

    installed: bool = False
    files: str = ""
    interface: str = ""
    entry: tuple[str, ...] = ()
    learned: tuple[str, ...] = ()
    fault: tuple[str, ...] = ()
    missing: str = ""
    is_rhel: bool = False
