"""The files of the key `https` on a manager."""

import json

from metalswarm.compose.syntax.names import PROXY_DIRECTORY
from metalswarm.host.program import HostProgram
from metalswarm.host.python_program import PythonProgram
from metalswarm.host.script import HostScript

HOME = "/var/lib/metalswarm-https"
SETTINGS = f"{HOME}/settings.json"
LEGO_FOLDER = f"{HOME}/lego"
COMMAND = HostScript(
    "metalswarm-https",
    f'#!/bin/sh\nexec python3 -IS {HOME} "$@"\n',
    installed="/usr/local/sbin/metalswarm-https",
)
PYTHON = PythonProgram("metalswarm.features.https.program.main")
_API_ROUTER = {"rule": "PathPrefix(`/api`)", "entryPoints": ["metalswarm"], "service": "api@internal"}
PROXY_FILES = {f"{PROXY_DIRECTORY}/api.yml": json.dumps({"http": {"routers": {"metalswarm-api": _API_ROUTER}}})}
"""The route to Traefik's API. Its entry point listens only on the loopback address of the proxy's container."""
_UNITS = {
    "metalswarm-https-renew.timer": """\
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
# For the proxy of the host, through which lego reaches the ACME server.
EnvironmentFile=-/etc/environment
# A request to its socket would start a stopped engine.
ExecCondition=systemctl --quiet is-active docker.service
ExecStart=/usr/bin/env sh {COMMAND.installed} renew
TimeoutStartSec=1h
# The journal gets the program's lines, but not each start and end.
SyslogLevel=notice
LogLevelMax=notice
""",
    # A timer of its own, because the proxy needs the route for challenges while `renew` waits for the lock.
    # `consul watch` would keep its first token and CA after their rotation.
    "metalswarm-https-sync.timer": """\
[Unit]
Description=Keep the copying of HTTPS certificates running

[Timer]
OnActiveSec=1s
OnUnitInactiveSec=5s
AccuracySec=100ms

[Install]
WantedBy=timers.target
""",
    "metalswarm-https-sync.service": f"""\
[Unit]
Description=Copy HTTPS certificates between Consul and the proxy
# An update restarts the timer, and the new program then replaces the running one.
PartOf=metalswarm-https-sync.timer

[Service]
# Consul does not answer early in a boot. That must not mark the system as degraded.
ExecStart=-/usr/bin/env sh {COMMAND.installed} follow
SyslogLevel=notice
LogLevelMax=notice
""",
}
PROGRAM = HostProgram(
    files={COMMAND.installed: COMMAND.text, **PROXY_FILES},
    modes={COMMAND.installed: 0o755},
    directory=HOME,
    python=PYTHON,
    units=_UNITS,
    running=("metalswarm-https-renew.timer", "metalswarm-https-sync.timer"),
    restarts=True,
)
"""The parts that all managers share."""
