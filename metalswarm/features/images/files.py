"""The script and the units that remove old images."""

from metalswarm.host.script import HostScript

SCRIPT = HostScript.load(__package__, "remove-images.sh")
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
