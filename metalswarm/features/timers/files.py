"""Declaration of a timer with its Python program."""

from metalswarm.host.program import HostProgram
from metalswarm.host.python_program import PythonProgram

_SERVICE = """\
[Unit]
Description={description}

[Service]
Type=oneshot
# For the proxy of the host.
EnvironmentFile=-/etc/environment
ExecStart=/usr/bin/python3 -IS {folder}
TimeoutStartSec=5min
UMask=0077
# The journal gets the program's own lines, but not those of systemd about each start.
SyslogLevel=notice
LogLevelMax=notice
"""
_TIMER = """\
[Unit]
Description={description}

[Timer]
OnCalendar=*:*:0/10 UTC
AccuracySec=1s

[Install]
WantedBy=timers.target
"""


def timer_program(feature: str, description: str) -> HostProgram:
    """Declare a timer that calls the function `main` in `tick.py` of a feature every ten seconds."""
    name = f"metalswarm-{feature}"
    values = {"description": description, "folder": f"/var/lib/{name}"}
    return HostProgram(
        directory=values["folder"],
        python=PythonProgram(f"metalswarm.features.{feature}.tick"),
        units={f"{name}.timer": _TIMER.format(**values), f"{name}.service": _SERVICE.format(**values)},
        running=(f"{name}.timer",),
        packages=("python3", "tzdata", "ca-certificates"),
    )
