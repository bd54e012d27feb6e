"""The files of a timer's program on a host."""

from dataclasses import dataclass
from functools import cached_property

from metalswarm.host.python_program import PythonProgram
from metalswarm.host.script import revision_of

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


@dataclass(frozen=True)
class TimerProgram:
    """The function `main` in `tick.py` of a feature, with the modules that it imports."""

    feature: str
    description: str

    @property
    def unit(self) -> str:
        return f"metalswarm-{self.feature}"

    @property
    def folder(self) -> str:
        return f"/var/lib/{self.unit}"

    @property
    def units(self) -> dict[str, str]:
        values = {"description": self.description, "folder": self.folder}
        return {f"{self.unit}.timer": _TIMER.format(**values), f"{self.unit}.service": _SERVICE.format(**values)}

    @cached_property
    def python(self) -> PythonProgram:
        return PythonProgram(f"metalswarm.features.{self.feature}.tick")

    @property
    def sources(self) -> dict[str, bytes | str]:
        """Contents by their paths on a host."""
        return self.python.files_in(self.folder)

    @property
    def revision(self) -> str:
        return revision_of(self.python.digest, *self.units.values())
