"""The files of a timer's program on a host."""

from collections.abc import Iterable
from dataclasses import dataclass
from functools import cached_property
from importlib.resources import files

from metalswarm.host.script import revision_of

ENGINE_MODULES = ("cluster/timer_records", "features/timers/engine")
_SHARED = ("cluster/cron", "cluster/scheduled_job", *ENGINE_MODULES)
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
    """The function `main` in `tick.py` of a feature, with the modules that it imports.

    :ivar modules: further ones of that feature.
    :ivar others: modules of other packages, by their path.
    """

    feature: str
    description: str
    modules: tuple[str, ...] = ()
    others: tuple[str, ...] = ()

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
    def sources(self) -> dict[str, str]:
        """Texts by their paths on a host."""
        own = (f"features/{self.feature}/{module}" for module in ("tick", *self.modules))
        names = (*_SHARED, *self.others, *own)
        return program_files(self.folder, names, main=f"features.{self.feature}.tick")

    @property
    def revision(self) -> str:
        return revision_of(*self.sources.values(), *self.units.values())


def program_files(folder: str, modules: Iterable[str], *, main: str) -> dict[str, str]:
    """Return the texts, by path, with which `python3 -IS FOLDER` calls the function `main` of that module."""
    package = files("metalswarm")
    texts = {f"metalswarm/{name}.py": package.joinpath(f"{name}.py").read_text("utf-8") for name in modules}
    texts["__main__.py"] = f"from metalswarm.{main} import main\n\nmain()\n"
    return {f"{folder}/{path}": text for path, text in texts.items()}
