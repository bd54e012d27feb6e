"""Register of the labs that are up on this machine: the folder of each, and the kernel limit that all need."""

from pathlib import Path

from lab.process import locked
from lab.spec import LabError, LabSpec, lab_file

# Each host runs an init system and perhaps an engine, all as root of this machine. The kernel allows root 128 inotify
# instances; some dozen processes more and services fail to start without a visible reason.
_LIMIT = Path("/proc/sys/fs/inotify/max_user_instances")
_WANTED = 4096
_REGISTER = Path("/run/metalswarm-limits")
"""Folder with the limit's old value, and a file for each lab with the lab's folder; a reboot resets both."""


def other_lab(spec: LabSpec, *, register: Path = _REGISTER) -> Path | None:
    """Return the folder of another lab that is up under the same name, and so has its interface and processes.

    A lab whose folder was deleted belongs to nobody: any lab of its name may remove the rest.
    """
    try:
        folder = Path((register / f"lab-{spec.name}").read_text())
    except FileNotFoundError:
        return None
    return folder if folder != spec.directory and lab_file(folder).exists() else None


def add_lab(spec: LabSpec, *, setting: Path = _LIMIT, register: Path = _REGISTER) -> bool:
    """Register a lab and raise the kernel limit; True when the limit was changed.

    :raises LabError: another lab is up under this name.
    """
    with locked(register.with_suffix(".lock")):
        if folder := other_lab(spec, register=register):
            raise LabError(
                f"another lab {spec.name} is up on this machine",
                seen=f"its directory is {folder}",
                next_step=f"metalswarm lab --name {spec.name} --directory {folder} down",
            )
        register.mkdir(exist_ok=True)
        (register / f"lab-{spec.name}").write_text(str(spec.directory))
        found = int(setting.read_text())
        if found >= _WANTED:
            return False
        previous = register / "previous"
        if not previous.exists():
            # Written before the change: a process that is killed in between does not lose the old value.
            previous.write_text(f"{found}\n")
        setting.write_text(f"{_WANTED}\n")
        return True


def remove_lab(spec: LabSpec, *, setting: Path = _LIMIT, register: Path = _REGISTER) -> bool:
    """Remove a lab from the register. After the last one, restore the kernel limit; True when it was changed."""
    changed = False
    lock = register.with_suffix(".lock")
    with locked(lock):
        (register / f"lab-{spec.name}").unlink(missing_ok=True)
        if register.exists() and not list(register.glob("lab-*")):
            previous = register / "previous"
            # A value that an administrator has set meanwhile stays.
            if previous.exists() and int(setting.read_text()) == _WANTED:
                setting.write_text(previous.read_text())
                changed = True
            previous.unlink(missing_ok=True)
            register.rmdir()
        if not register.exists():
            lock.unlink()
    return changed
