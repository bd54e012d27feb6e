"""The script and the units of the firewall, and the script's answers. No I/O."""

from dataclasses import dataclass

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
