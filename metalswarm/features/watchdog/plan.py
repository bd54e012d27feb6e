"""Declaration of the watchdog, which every member has."""

from metalswarm.features.program_plan import OfEveryMember
from metalswarm.host.program import HostProgram
from metalswarm.host.script import HostScript

SCRIPT = HostScript.load(__package__, "watchdog.sh", installed="/var/lib/metalswarm/watchdog.sh")
UNIT = "metalswarm-watchdog.service"
_SERVICE = f"""\
[Unit]
Description=Stop the tasks of this host if its swarm has removed it

[Service]
ExecStart=/usr/bin/env sh {SCRIPT.installed}
Restart=always
RestartSec=5

[Install]
WantedBy=multi-user.target
"""
PROGRAM = HostProgram(
    files={SCRIPT.installed: SCRIPT.text},
    modes={SCRIPT.installed: 0o644},
    units={UNIT: _SERVICE},
    running=(UNIT,),
    restarts=True,
)


class Watchdog(OfEveryMember):
    name = subject = "watchdog"
    revision = PROGRAM.revision


FEATURE = Watchdog()
