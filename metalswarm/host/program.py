"""Declaration of a program that Metalswarm leaves on a host. `installation.py` observes, installs and removes it."""

import hashlib
from collections.abc import Mapping
from dataclasses import dataclass, field
from functools import cached_property

from metalswarm.cluster.verdict import Difference
from metalswarm.host.python_program import PythonProgram
from metalswarm.host.script import HostScript, as_bytes, revision_of


@dataclass(frozen=True, kw_only=True)
class HostProgram:
    """Files, units and packages that belong together. Packages stay on a host when the rest is removed.

    :ivar files: contents by path, in the order in which they are written.
    :ivar modes: by path, for the files that do not have 0600.
    :ivar directory: it belongs to the program alone, and is removed with all data in it.
    :ivar python: it is installed in `directory`, before the other files.
    :ivar units: texts by name, such as `a.timer`, or `docker.service.d/a.conf` for a drop-in.
    :ivar running: units that are enabled and started.
    :ivar restarts: an installation restarts the units in `running`, which would otherwise keep their old code.
    :ivar enabled: units that are enabled, but that the feature starts at a moment of its own.
    :ivar commands: programs that it calls. A missing one is installed from the package with its name.
    :ivar packages: further packages.
    :ivar dnf_packages: they replace `packages` in the RHEL family.
    :ivar unfinished_mark: a file that the feature leaves on the host until it has proved the installation.
    :ivar remover: its command `remove` deletes the files and drop-ins, because it must undo their effects first.
    """

    files: Mapping[str, bytes | str] = field(default_factory=dict, repr=False)
    modes: Mapping[str, int] = field(default_factory=dict)
    directory: str = ""
    python: PythonProgram | None = None
    units: Mapping[str, str] = field(default_factory=dict)
    running: tuple[str, ...] = ()
    restarts: bool = False
    enabled: tuple[str, ...] = ()
    commands: tuple[str, ...] = ()
    packages: tuple[str, ...] = ()
    dnf_packages: tuple[str, ...] = ()
    unfinished_mark: str = ""
    remover: HostScript | None = None

    @property
    def contents(self) -> dict[str, bytes | str]:
        """`files`, and the files of `python`."""
        return {**(self.python.files_in(self.directory) if self.python else {}), **self.files}

    @cached_property
    def revision(self) -> str:
        return revision_of(*self.contents.values(), *self.units.values())

    @property
    def digest(self) -> str:
        """Output of `cat FILES UNITS | sha256sum`, for a script that reports its files along with its own state."""
        return hashlib.sha256(b"".join(map(as_bytes, (*self.contents.values(), *self.units.values())))).hexdigest()


@dataclass(frozen=True)
class ProgramState:
    """A program on a host, compared with its declaration.

    :ivar exists: the host has any of its files.
    """

    exists: bool = False
    faults: tuple[str, ...] = ()

    def differences(self, subject: str, *, is_wanted: bool) -> tuple[Difference, ...]:
        if not is_wanted:
            return (Difference(subject, "installed", "none"),) if self.exists else ()
        if not self.exists:
            return (Difference(subject, "none", "installed"),)
        return tuple(Difference(subject, fault) for fault in self.faults)
