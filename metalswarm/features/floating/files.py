"""The files of the floating address on a host."""

import shlex
from dataclasses import replace

from metalswarm.features.floating.spec import FloatingSpec
from metalswarm.host.program import HostProgram
from metalswarm.host.script import HostScript

HOME, UNIT = "/etc/metalswarm-floating", "metalswarm-floating.service"
AWAY = f"{HOME}/away"
SCRIPT = HostScript.load(__package__, "floating.sh")
# SELinux lets keepalived use only directories whose names begin with its own.
_RUN = "/run/keepalived-metalswarm"
SERVICE = f"""\
[Unit]
Description=Metalswarm floating address
Wants=network-online.target
# At shutdown, the address leaves before Docker stops.
After=network-online.target docker.service
ConditionPathExists=!{AWAY}
StartLimitIntervalSec=0

[Service]
Type=notify
RuntimeDirectory=metalswarm-floating keepalived-metalswarm
ExecStartPre=/usr/bin/env sh {HOME}/floating.sh configure
ExecStartPre=/usr/bin/env sh {HOME}/floating.sh translate
ExecStart=/usr/sbin/keepalived --dont-fork --vrrp -f {_RUN}/keepalived.conf -p {_RUN}/main.pid -r {_RUN}/vrrp.pid
ExecStopPost=/usr/bin/env sh {HOME}/floating.sh release
KillMode=mixed
# A busy holder must still send its advertisements in time.
Nice=-10
Restart=always
RestartSec=2

[Install]
WantedBy=multi-user.target
"""
UNITS = {
    UNIT: SERVICE,
    # A check that connects while the engine stops would otherwise start it again. Restarts keep their connections.
    "docker.socket.d/metalswarm-floating.conf": "[Socket]\nFlushPending=yes\n",
}
PROGRAM = HostProgram(
    modes={f"{HOME}/floating.sh": 0o700},
    units=UNITS,
    enabled=(UNIT,),
    packages=("keepalived", "nftables", "iputils-arping", "conntrack", "curl"),
    dnf_packages=("keepalived", "nftables", "iputils", "conntrack-tools"),
    remover=SCRIPT,
)


def render_settings(spec: FloatingSpec) -> str:
    values = {"address": (spec.address,), "ports": spec.ports, "api": (spec.api,), "peers": spec.peers}
    return "".join(f"{name}={shlex.quote(' '.join(map(str, words)))}\n" for name, words in values.items())


def program_of(spec: FloatingSpec) -> HostProgram:
    return replace(PROGRAM, files={f"{HOME}/settings": render_settings(spec), f"{HOME}/floating.sh": SCRIPT.text})
