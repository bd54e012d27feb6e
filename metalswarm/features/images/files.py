"""The script and the units that remove old images."""

from metalswarm.host.program import HostProgram
from metalswarm.host.script import HostScript

SCRIPT = HostScript.load(__package__, "remove-images.sh")
_PATH = "/var/lib/metalswarm/docker/remove-images"
SERVICE_UNIT, _TIMER_UNIT = "metalswarm-images.service", "metalswarm-images.timer"
SERVICE = """[Unit]
Description=Remove old Docker images
Requisite=docker.service
After=docker.service

[Service]
Type=oneshot
ExecStart=/usr/bin/env bash {path} {keep}
"""
TIMER = """[Unit]
Description=Remove old Docker images daily

[Timer]
OnCalendar=daily
RandomizedDelaySec=6h

[Install]
WantedBy=timers.target
"""


def image_removal(keep: int | None) -> HostProgram:
    return HostProgram(
        files={_PATH: SCRIPT.text},
        modes={_PATH: 0o644},
        units={_TIMER_UNIT: TIMER, SERVICE_UNIT: SERVICE.format(path=_PATH, keep=keep)},
        running=(_TIMER_UNIT,),
    )
