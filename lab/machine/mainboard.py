"""Machine while its power is on: the first process of a mount and a process namespace, which boots the system.

`python -m lab.machine.mainboard DIRECTORY HOST` runs a host of the lab in DIRECTORY; the host's BMC starts it.
When this process ends, the kernel ends all processes of the machine and unmounts its disk. The BMC sends SIGTERM for a
soft shutdown, SIGHUP for a reset and SIGKILL for power off.
"""

import os
import signal
import subprocess
import sys
from collections.abc import Callable
from enum import Enum, StrEnum
from functools import partial
from pathlib import Path

from lab.bmc.chassis import BootFlags, boot_clock, read_flags, write_flags
from lab.faults.kinds import KINDS
from lab.faults.rules import Action, Fault, StoredFaults, read_faults
from lab.faults.system import fault_units, install_units
from lab.machine.bios import Bios
from lab.machine.disk import DiskState, MachineDisk, install_system
from lab.machine.emulator import Emulator
from lab.machine.system import REBOOT_STATUS, boot_command, end_everything, ensure_cgroups, start_system
from lab.machine.user_mode import shut_down, start_kernel, write_disk_image
from lab.process import output, replace_file
from lab.spec import HostSpec, LabSpec, read_lab

_WATCHED = (signal.SIGCHLD, signal.SIGTERM, signal.SIGHUP)


class Boot(StrEnum):
    """Decision of the firmware at a start."""

    INSTALL = "install"
    DISK = "disk"
    NO_SYSTEM = "no system on disk"
    REFUSED = "install refused"


def decide_boot(flags: BootFlags, disk: DiskState, *, limit: int, now: float) -> Boot:
    """Choose a network install if valid boot flags ask for it, else the disk.

    :param limit: number of installs in a row without an ownership marker; the next one is refused.
    :param now: seconds of the boot clock.
    """
    if flags.valid(now) and flags.device == "pxe":
        return Boot.INSTALL if disk.claimed or disk.unclaimed < limit else Boot.REFUSED
    return Boot.DISK if disk.installed else Boot.NO_SYSTEM


class _End(Enum):
    OFF = "power off"
    AGAIN = "boot again"


class _Mainboard:
    def __init__(self, lab: LabSpec, host: HostSpec) -> None:
        self._lab, self._host = lab, host
        self._directory = host.machine_directory
        self._disk = MachineDisk(self._directory)
        self._faults = StoredFaults(host.faults, host.fault_counts[1])

    def run(self) -> None:
        """Boot, and boot again after a reboot or a reset, until the system powers itself off."""
        signal.pthread_sigmask(signal.SIG_BLOCK, _WATCHED)
        # /proc is still that of the outer namespace, where the BMC sends its signals.
        replace_file(self._directory / "leader", os.readlink("/proc/self") + "\n")
        # Programs look up processes by number, and systemd-nspawn leaves files in /run/systemd.
        output(["mount", "-t", "proc", "-o", "nosuid,nodev,noexec", "proc", "/proc"])
        Path("/run/systemd").mkdir(parents=True, exist_ok=True)
        output(["mount", "-t", "tmpfs", "-o", "nosuid,nodev,mode=755", "tmpfs", "/run/systemd"])
        again = True
        while again:
            again = self._boot() is _End.AGAIN
            end_everything()
            self._disk.unmount()

    def _boot(self) -> _End:
        flags_path = self._host.bmc_directory / "bootflags"
        flags = read_flags(flags_path)
        obeyed = BootFlags() if self._faults.pick("boot", Action.DISK) else flags
        limit = self._lab.install_limit
        decision = decide_boot(obeyed, self._disk.observe(), limit=limit, now=boot_clock())
        # Every start uses the flags up, whether they are obeyed or not.
        write_flags(flags_path, flags.consumed())
        if (bios := Bios(self._directory)).pending():
            bios.boot(ignored=self._faults.pick("bios", Action.IGNORE) is not None)
        if self._faults.pick("boot", Action.HANG):
            self._report("hangs")
            return self._hang()
        if self._host.firmware:
            from_cd = obeyed.valid(boot_clock()) and obeyed.device == "cdrom"
            return self._emulate(from_network=decision in (Boot.INSTALL, Boot.REFUSED), from_cd=from_cd)
        self._report(decision)
        if decision in (Boot.NO_SYSTEM, Boot.REFUSED):
            return self._hang()
        image = (self._lab.directory / "image").resolve()
        if decision is Boot.INSTALL:
            self._disk.wipe()
        self._disk.mount(image)
        if decision is Boot.INSTALL:
            install_system(self._disk.root, self._lab, self._host)
            if self._lab.own_kernel:
                write_disk_image(self._disk.root, self._lab, self._host)
            self._disk.finish(image)
        return self._run_kernel() if self._lab.own_kernel else self._run_container()

    def _run_kernel(self) -> _End:
        kernel = start_kernel(self._lab, self._host)
        return self._watch(kernel, soft=partial(shut_down, self._host), restarts=REBOOT_STATUS.__eq__)

    def _run_container(self) -> _End:
        every = [Fault(0, "", tuple(rule for kind in KINDS for rule in kind.rules()), 0)]
        install_units(self._disk.root, fault_units(read_faults(self._host.faults)), fault_units(every))
        cgroups = ensure_cgroups(self._lab.cgroup, self._host.name)
        command = boot_command(self._lab, self._host, self._disk, cgroups)
        system = start_system(command, self._directory / "console.log")
        # Popen.terminate would reap the exit status that `_reap` waits for.
        soft = partial(os.kill, system.pid, signal.SIGTERM)
        return self._watch(system, soft=soft, restarts=REBOOT_STATUS.__eq__)

    def _emulate(self, *, from_network: bool, from_cd: bool) -> _End:
        """Run an emulated machine, whose own firmware finds a system."""
        self._report("network boot" if from_network else "boot from CD" if from_cd else "boot from disk")
        emulator = Emulator(self._lab, self._host, from_network=from_network, from_cd=from_cd)
        return self._watch(emulator.process, soft=emulator.shut_down, restarts=lambda status: emulator.restarts())

    def _hang(self) -> _End:
        """Keep the power on without a system, until a reset; only power off ends it otherwise."""
        while signal.sigwait(_WATCHED) != signal.SIGHUP:
            pass
        return _End.AGAIN

    def _watch(
        self, system: subprocess.Popen[bytes], *, soft: Callable[[], None], restarts: Callable[[int], bool]
    ) -> _End:
        """Wait for the end of the system, and pass signals of the BMC on.

        :param soft: asks the system to shut down.
        :param restarts: tells from the exit status if the system ended for a restart.
        """
        while True:
            received = signal.sigwait(_WATCHED)
            if received == signal.SIGHUP:
                self._report("reset")
                return _End.AGAIN
            if received == signal.SIGTERM:
                soft()
            status = self._reap(system.pid)
            if status is not None:
                self._report(f"system ended with status {status}")
                return _End.AGAIN if restarts(status) else _End.OFF

    @staticmethod
    def _reap(system: int) -> int | None:
        """Reap all ended processes; return the exit status of `system` if it is one of them."""
        ended = None
        while True:
            try:
                pid, status = os.waitpid(-1, os.WNOHANG)
            except ChildProcessError:
                return ended
            if pid == 0:
                return ended
            if pid == system:
                ended = os.waitstatus_to_exitcode(status)

    def _report(self, event: str) -> None:
        """Write what the firmware does into the file that `metalswarm lab status` shows, and into the log."""
        replace_file(self._directory / "firmware", event + "\n")
        sys.stdout.write(f"{self._host.name}: {event}\n")
        sys.stdout.flush()


if __name__ == "__main__":
    _lab = read_lab(Path(sys.argv[1]))
    assert _lab, f"no lab in {sys.argv[1]}"
    _Mainboard(_lab, _lab.machine(sys.argv[2])).run()
