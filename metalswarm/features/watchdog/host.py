"""The watchdog's service on a host."""

from metalswarm.features.contract import OnHost
from metalswarm.features.watchdog.files import SCRIPT, SERVICE, UNIT
from metalswarm.features.watchdog.plan import State
from metalswarm.host.service import UNIT_FOLDER, ensure_active, ensure_units, observe_unit, remove_unit
from metalswarm.ssh.session import File, Ssh
from metalswarm.wait import Deadline


class Host(OnHost[bool, State]):
    def observe(self) -> State:
        return read_state(self.ssh) if self.spec or self.change.expected else State.MISSING

    def apply(self) -> str:
        deadline = self.ctx.run.deadline(self.ctx.fleet.deadlines.ready)
        if self.spec:
            install(self.ssh, deadline)
        else:
            uninstall(self.ssh, deadline)
        return ""


def read_state(ssh: Ssh) -> State:
    contents = ssh.read_all(SCRIPT.installed, f"{UNIT_FOLDER}/{UNIT}")
    if not any(contents):
        return State.MISSING
    if contents != [SCRIPT.text.encode(), SERVICE.encode()]:
        return State.OTHER_FILES
    unit = observe_unit(ssh, UNIT)
    return State.RUNNING if unit.up and unit.enabled else State.STOPPED


def install(ssh: Ssh, deadline: Deadline) -> None:
    ensure_units(ssh, {UNIT: SERVICE}, [File(SCRIPT.installed, SCRIPT.text, 0o644)], enabled=[UNIT])
    ensure_active(ssh, UNIT, deadline=deadline, restarted=True)


def uninstall(ssh: Ssh, deadline: Deadline) -> None:
    remove_unit(ssh, UNIT, deadline=deadline)
    ssh.remove(SCRIPT.installed)
