"""The properties in which the supported systems differ: programs, image store, SELinux, and limit of open files."""

import json
from dataclasses import dataclass

from metalswarm.docker.open_files import LOW_LIMIT, RAISE_LIMIT
from metalswarm.docker.store import store_in_use
from metalswarm.host.script import HostScript
from metalswarm.host.selinux import Mode, read_mode
from metalswarm.model.finding import UPDATE, Cure, Finding
from metalswarm.ssh.session import Ssh

_SCRIPT = HostScript.load(__package__, "system.sh")


@dataclass(frozen=True)
class System:
    """The answer of `system.sh`. Without a running engine, it has only the programs.

    :ivar program: name and version of each.
    :ivar driver_status: that field of `docker info` as JSON, or "silent".
    :ivar open_files: limit that containers inherit from containerd; 0 if daemon.json sets one.
    """

    program: tuple[str, ...] = ()
    driver_status: str = ""
    open_files: int = 0

    @property
    def image_store(self) -> str:
        if self.driver_status == "silent":
            return "unknown"
        return self.driver_status and store_in_use({"DriverStatus": json.loads(self.driver_status)})


def observe_system(ssh: Ssh) -> tuple[System, Mode]:
    return _SCRIPT.ask(ssh, System), read_mode(ssh)


def describe_system(system: System, selinux: Mode) -> tuple[str, ...]:
    store = [f"{system.image_store} image store"] if system.image_store else []
    return (*system.program, *store, f"SELinux {selinux}")


def find_low_limit(host: str, system: System) -> Finding | None:
    if not 0 < system.open_files <= LOW_LIMIT:
        return None
    text = f"containers can open only {system.open_files} files unless they raise their limit"
    cure = Cure(Cure.from_text(RAISE_LIMIT), t", and run {UPDATE}, which restarts the engines in turn")
    return Finding.warning("open-files", f"host {host}", text, cure)
