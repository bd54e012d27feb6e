"""The files of the key `https` on a manager."""

from __future__ import annotations

from importlib.resources import files

from metalswarm.host.script import HostScript

HOME = "/var/lib/metalswarm-https"
SETTINGS = f"{HOME}/settings.json"
COMMAND = HostScript(
    "metalswarm-https",
    f'#!/bin/sh\ncd {HOME} && exec python3 -m program.main {HOME} "$@"\n',
    installed="/usr/local/sbin/metalswarm-https",
)
PROGRAM = {
    f"{HOME}/program/{file.name}": file.read_text(encoding="utf-8")
    for file in sorted(files(f"{__package__}.program").iterdir(), key=str)
    if file.name.endswith(".py")
}
FOLLOWER, TIMER = "metalswarm-https.service", "metalswarm-https-renew.timer"
UNITS = {
    TIMER: """\
[Unit]
Description=Look for missing and due HTTPS certificates every minute

[Timer]
OnActiveSec=1min
OnUnitInactiveSec=1min
AccuracySec=5s

[Install]
WantedBy=timers.target
""",
    "metalswarm-https-renew.service": f"""\
[Unit]
Description=Order missing and due HTTPS certificates

[Service]
Type=oneshot
# A request to its socket would start a stopped engine.
ExecCondition=systemctl --quiet is-active docker.service
ExecStart=/usr/bin/env sh {COMMAND.installed} renew
TimeoutStartSec=1h
# The journal gets the program's lines, but not each start and end.
SyslogLevel=notice
LogLevelMax=notice
""",
    FOLLOWER: f"""\
[Unit]
Description=Copy HTTPS certificates between Consul and the proxy

[Service]
ExecStart=/usr/bin/env sh {COMMAND.installed} follow
Restart=always
RestartSec=5

[Install]
WantedBy=multi-user.target
""",
}
