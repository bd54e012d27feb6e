"""Machine behind a BMC: power, boot flags and power restore policy, in memory or of a lab's host."""

import signal
import subprocess
import time
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Protocol

from lab.process import replace_file

CHASSIS = Path(__file__).with_name("chassis.sh")

OFF, ON, CYCLE, RESET, DIAGNOSTIC, SOFT = range(6)
"""Chassis controls (IPMI 2.0, section 28.3)."""

_VALID, _PERSISTENT, _EFI = 0x80, 0x40, 0x20
_DEVICES = {0: "none", 1: "pxe", 2: "disk", 3: "safe", 4: "diagnostics", 5: "cdrom", 6: "setup", 15: "floppy"}
_FLAG_SECONDS = 60
_CYCLE_SECONDS = 5.0


@dataclass(frozen=True)
class BootFlags:
    """Boot flags of a BMC (IPMI 2.0, table 28-14, parameter 5), in a file that chassis.c writes too.

    :ivar expiry: second of the boot clock after which the valid bit is cleared; 0 for never.
    """

    data: bytes = bytes(5)
    expiry: int = 0

    def valid(self, now: float) -> bool:
        return bool(self.data[0] & _VALID) and not (self.expiry and now > self.expiry)

    @classmethod
    def of(cls, data: bytes, *, lasting: bool) -> BootFlags:
        """Make new flags.

        :param lasting: keep the valid bit when no boot follows within a minute.
        """
        expires = data[0] & _VALID and not lasting
        return cls(data, int(boot_clock()) + _FLAG_SECONDS if expires else 0)

    def shown(self) -> bytes:
        """Return the five bytes, without the valid bit when the flags have expired."""
        return self.data if self.valid(boot_clock()) else bytes((self.data[0] & 0x7F,)) + self.data[1:]

    @property
    def persistent(self) -> bool:
        return bool(self.data[0] & _PERSISTENT)

    @property
    def efi(self) -> bool:
        return bool(self.data[0] & _EFI)

    @property
    def device(self) -> str:
        number = self.data[1] >> 2 & 0x0F
        return _DEVICES.get(number, f"device {number}")

    def consumed(self) -> BootFlags:
        """Return the flags after a boot: a one-shot loses its valid bit, a persistent device its expiry."""
        if self.persistent:
            return replace(self, expiry=0)
        return BootFlags(bytes([self.data[0] & ~_VALID & 0xFF]) + self.data[1:])


def boot_clock() -> float:
    """Return the seconds since boot, by the clock of the expiry."""
    return time.clock_gettime(time.CLOCK_BOOTTIME)


def read_flags(path: Path) -> BootFlags:
    """Read the boot flags; all bits are 0 before the first change."""
    try:
        data, expiry = path.read_text().split()
    except FileNotFoundError:
        return BootFlags()
    return BootFlags(bytes.fromhex(data), int(expiry))


def write_flags(path: Path, flags: BootFlags) -> None:
    replace_file(path, f"{flags.data.hex()} {flags.expiry}\n")


def read_restore(path: Path) -> int:
    """Read the number of the power restore policy (IPMI 2.0, section 28.8); 0, always off, before the first change."""
    try:
        return int(path.read_text())
    except FileNotFoundError:
        return 0


def write_restore(path: Path, policy: int) -> None:
    replace_file(path, f"{policy}\n")


class Machine(Protocol):
    """Machine that a BMC controls."""

    def is_on(self) -> bool: ...

    def control(self, number: int) -> bool:
        """Carry out a chassis control; False when it failed."""

    def flags(self) -> bytes:
        """Return the five bytes of the boot flags, without the valid bit when the flags have expired."""

    def set_flags(self, flags: bytes, *, lasting: bool) -> None:
        """Store the boot flags.

        :param lasting: keep the valid bit when no boot follows within a minute.
        """

    def restore(self) -> int:
        """Return the number of the power restore policy."""

    def set_restore(self, policy: int) -> None: ...


class MemoryMachine:
    """Machine in memory, with power, boot flags and power restore policy only.

    :ivar boots: boot device of each start, in order.
    """

    def __init__(self) -> None:
        self.power = 0
        self.kept = BootFlags()
        self.policy = 0
        self.boots: list[str] = []

    def is_on(self) -> bool:
        return bool(self.power)

    def control(self, number: int) -> bool:
        starts = {ON: not self.power, CYCLE: True, RESET: bool(self.power)}.get(number, False)
        self.power = {OFF: 0, ON: 1, CYCLE: 1, RESET: self.power, SOFT: 0}.get(number, self.power)
        if starts:
            self.boots.append(self.kept.device if self.kept.valid(boot_clock()) else "default")
            self.kept = self.kept.consumed()
        return True

    def flags(self) -> bytes:
        return self.kept.shown()

    def set_flags(self, flags: bytes, *, lasting: bool) -> None:
        self.kept = BootFlags.of(flags, lasting=lasting)

    def restore(self) -> int:
        return self.policy

    def set_restore(self, policy: int) -> None:
        self.policy = policy


class LabMachine:
    """Host of a lab, controlled through the same program and files as by ipmi_sim.

    :param directory: folder of the machine.
    :param flags: file of the boot flags.
    :param restore: file of the power restore policy.
    """

    def __init__(self, directory: Path, flags: Path, restore: Path) -> None:
        self._directory = directory
        self._flags = flags
        self._restore = restore

    def is_on(self) -> bool:
        return self._chassis("get", "power").stdout.strip() == b"power:1"

    def control(self, number: int) -> bool:
        if number == CYCLE:
            return self._cycle()
        command = {OFF: ("power", "0"), ON: ("power", "1"), RESET: ("reset", "1"), SOFT: ("shutdown", "1")}.get(number)
        return command is None or self._chassis("set", *command).returncode == 0

    def _cycle(self) -> bool:
        """Switch off, wait until the power is off, switch on; like ipmi_sim, answer no request meanwhile."""
        self._chassis("set", "power", "0")
        end = time.monotonic() + _CYCLE_SECONDS
        while self.is_on():
            if time.monotonic() > end:
                return False
            time.sleep(0.05)
        return self._chassis("set", "power", "1").returncode == 0

    def flags(self) -> bytes:
        return read_flags(self._flags).shown()

    def set_flags(self, flags: bytes, *, lasting: bool) -> None:
        write_flags(self._flags, BootFlags.of(flags, lasting=lasting))

    def restore(self) -> int:
        return read_restore(self._restore)

    def set_restore(self, policy: int) -> None:
        write_restore(self._restore, policy)

    def _chassis(self, *command: str) -> subprocess.CompletedProcess[bytes]:
        return subprocess.run(
            ["/bin/sh", str(CHASSIS), str(self._directory), *command],
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.DEVNULL,
            check=False,
            # The BMC's process blocks the signals that it waits for; the machine must get them.
            preexec_fn=lambda: signal.pthread_sigmask(signal.SIG_SETMASK, ()),
        )
