"""IPMI commands of the small BMC (IPMI 2.0, sections 20, 22 and 28)."""

import struct
from collections.abc import Callable, Mapping
from dataclasses import dataclass

from lab.bmc.chassis import CYCLE, DIAGNOSTIC, OFF, ON, RESET, SOFT, Machine
from lab.bmc.sensors import sensor_commands
from lab.bmc.session import SUITES, Behaviour
from lab.faults.hardware import FIRMWARE
from lab.faults.rules import Action, ActiveFaults

_USER, _MOST = 3, 10  # some BMCs reserve user 2


@dataclass
class UserTable:
    """User of the BMC, in slot 3, and deviations that may change while it runs (sections 22.27 to 22.30).

    :ivar keeps: number of bytes of a new password that are stored; the rest is dropped without an error.
    :ivar refuses: completion code for every Set User Password; 0 to carry it out.
    :ivar forgets: number of new passwords to accept without storing them.
    :ivar cannot_test: refuse the operation "test password".
    :ivar namesakes: list the user's name in slot 2 too, with another password.
    :ivar changes: number of stored passwords.
    """

    keeps: int = 20
    refuses: int = 0
    forgets: int = 0
    cannot_test: bool = False
    namesakes: bool = False
    changes: int = 0

    def commands(
        self, name: bytes, read: Callable[[], bytes], write: Callable[[bytes], None]
    ) -> dict[tuple[int, int], Callable[[bytes], bytes]]:
        """Return the handlers, by netfn and command.

        :param read, write: access to the password for logins.
        """
        return {
            (6, 0x44): lambda data: bytes((0, _MOST, 1, 0, 0x34)),
            (6, 0x46): lambda data: self._name(data, name),
            (6, 0x47): lambda data: self._password(data, read, write),
        }

    def _name(self, data: bytes, name: bytes) -> bytes:
        if not 1 <= data[0] <= _MOST:
            return b"\xcc"
        listed = data[0] == _USER or (self.namesakes and data[0] == 2)
        return b"\x00" + (name if listed else b"").ljust(16, b"\0")

    def _password(self, data: bytes, read: Callable[[], bytes], write: Callable[[bytes], None]) -> bytes:
        user, operation, field = data[0] & 0x3F, data[1] & 0x03, data[2:]
        if len(field) != (20 if data[0] & 0x80 else 16):
            return b"\xc7"
        password = field.rstrip(b"\0")
        if operation == 3:
            if self.cannot_test:
                return b"\xcc"
            return b"\x00" if user == _USER and password == read() else b"\x80"
        if operation != 2 or user != _USER:
            return b"\xcc"
        if self.refuses:
            return bytes((self.refuses,))
        if self.forgets > 0:
            self.forgets -= 1
            return b"\x00"
        write(password[: self.keeps])
        self.changes += 1
        return b"\x00"


CLOSE_SESSION = (6, 0x3C)
_OK, _BUSY, _UNKNOWN, _UNSUPPORTED, _UNSPECIFIED = b"\x00", b"\xc0", b"\xc1", b"\x80", b"\xff"
_CONTROLS = {OFF: "off", ON: "on", CYCLE: "cycle", RESET: "reset", DIAGNOSTIC: "diagnostic", SOFT: "soft"}
_STARTING = (ON, CYCLE, RESET)
_FLAGS, _CLEARING, _MAILBOX = 5, 3, 7
_KEEP_VALID = 0x08
_NAMES = {
    (6, 0x01): "device",
    (6, 0x37): "guid",
    (6, 0x3B): "privilege",
    CLOSE_SESSION: "close",
    (0, 0x01): "status",
    (0, 0x06): "restore",
    (0, 0x08): "set option",
    (0, 0x09): "get option",
}


def event_of(netfn: int, command: int, data: bytes) -> str:
    """Name a command for rules: `ask:control:off`, `ask:set option:5`, `ask:status`, else `ask:6/0x54`."""
    if (netfn, command) == (0, 0x02):
        return f"ask:control:{_CONTROLS.get(data[0] & 0x0F, data[0])}"
    name = _NAMES.get((netfn, command))
    if name is None:
        return f"ask:{netfn}/{command:#04x}"
    return f"ask:{name}:{data[0] & 0x7F}" if name.endswith("option") else f"ask:{name}"


class Commands:
    """Commands and the machine that they control.

    :param more: further handlers, by netfn and command.
    :ivar executed: numbers of the chassis controls that were carried out, in order.
    :ivar options: boot options other than the boot flags, by number.
    """

    def __init__(
        self,
        machine: Machine,
        guid: bytes,
        behaviour: Behaviour,
        faults: ActiveFaults,
        clock: Callable[[], float],
        more: Mapping[tuple[int, int], Callable[[bytes], bytes]] | None = None,
    ) -> None:
        self.behaviour = behaviour
        self.faults = faults
        self.executed: list[int] = []
        self.options: dict[int, bytes] = {}
        self._machine = machine
        self._guid = guid
        self._more = dict(more or {})
        self._clock = clock
        self._shown_late: list[int] = []
        self._shown_until = 0.0
        self._shown = 0

    def execute(self, netfn: int, command: int, data: bytes) -> bytes:
        """Carry out a command of a session; return completion code and data."""
        commands: dict[tuple[int, int], Callable[[bytes], bytes]] = {
            (6, 0x01): self._device_id,
            (6, 0x37): lambda data: _OK + self._guid,
            (6, 0x3B): self._privilege,
            (6, 0x54): self.cipher_suites,
            CLOSE_SESSION: lambda data: _OK,
            (0, 0x01): self._status,
            (0, 0x02): self._control,
            (0, 0x06): self._set_restore,
            (0, 0x08): self._set_option,
            (0, 0x09): self._get_option,
            **sensor_commands(self.faults),
            **self._more,
        }
        if self.behaviour.busy > 0 and netfn == 0:
            self.behaviour.busy -= 1
            return _BUSY
        rule = self.faults.pick(event_of(netfn, command, data), Action.REFUSE)
        if rule:
            return bytes((rule.code,))
        handler = commands.get((netfn, command))
        return handler(data) if handler else _UNKNOWN

    def execute_sessionless(self, command: int, data: bytes) -> bytes:
        """Carry out a command without a session; return completion code and data."""
        if command == 0x38:
            return bytes((0, 0x01, 0x80, 0x04, 0x02, 0, 0, 0, 0))
        if command == 0x54:
            return self.cipher_suites(data)
        if command == 0x37:
            return _OK + self._guid
        return _UNKNOWN

    def cipher_suites(self, data: bytes) -> bytes:
        records = b"".join(
            bytes((0xC0, suite.number, auth, 0x40 | integrity, 0x80 | confidentiality))
            for (auth, integrity, confidentiality), suite in SUITES.items()
            if suite.number in self.behaviour.suites
            and not self.faults.find(f"login:open:{suite.number}", Action.REFUSE)
        )
        start = (data[2] & 0x3F) * 16
        return bytes((0, 0x01)) + records[start : start + 16]

    def _device_id(self, data: bytes) -> bytes:
        # Without a fault, the version is that of the lab's ipmi_sim.
        major = 8 if self.faults.pick(FIRMWARE, Action.BREAK) else 9
        return (
            bytes((0, 0x23, 1, major, 0x08, 2, 0x9F)) + struct.pack("<I", self.behaviour.manufacturer)[:3] + b"\x02\x0f"
        )

    def _privilege(self, data: bytes) -> bytes:
        return bytes((0, data[0])) if data[0] <= self.behaviour.highest else b"\x81"

    def _status(self, data: bytes) -> bytes:
        power = int(self._machine.is_on())
        if self._shown_late:
            power = self._shown_late.pop(0)
        elif self._clock() < self._shown_until:
            power = self._shown
        return bytes((0, power | self._machine.restore() << 5, 0, 0))

    def _set_restore(self, data: bytes) -> bytes:
        if self.behaviour.no_restore:
            return bytes((self.behaviour.no_restore,))
        if self.behaviour.forgets_restore > 0:
            self.behaviour.forgets_restore -= 1
        elif data[0] < 3 and self.behaviour.restores >> data[0] & 1:
            self._machine.set_restore(data[0])
        return bytes((0, self.behaviour.restores))

    def _control(self, data: bytes) -> bytes:
        number = data[0] & 0x0F
        event = event_of(0, 0x02, data)
        if self.behaviour.deaf_power > 0:
            self.behaviour.deaf_power -= 1
            return _OK
        if self.faults.pick(event, Action.IGNORE):
            return _OK
        self.executed.append(number)
        if self.behaviour.lag:
            self._shown_late = [int(self._machine.is_on())] * self.behaviour.lag
        if late := self.faults.pick(event, Action.LAG):
            self._shown, self._shown_until = int(self._machine.is_on()), self._clock() + late.latency
        flags = self._machine.flags()
        # The valid bit without the persistent bit is a one-shot.
        if number in _STARTING and flags[0] & 0xC0 == 0x80 and self.faults.pick(event, Action.LOSE):
            self._machine.set_flags(bytes(5), lasting=True)
        return _OK if self._machine.control(number) else _UNSPECIFIED

    def _set_option(self, data: bytes) -> bytes:
        number = data[0] & 0x7F
        if number == _MAILBOX and not self.behaviour.mailbox:
            return _UNSUPPORTED
        if number != _FLAGS:
            self.options[number] = data[1:]
            return _OK
        if self.behaviour.forgets_flags > 0:
            self.behaviour.forgets_flags -= 1
        elif not self.faults.pick(f"ask:set option:{_FLAGS}", Action.IGNORE):
            lasting = bool(self.options.get(_CLEARING, b"\x00")[0] & _KEEP_VALID)
            self._machine.set_flags(data[1:6], lasting=lasting)
        return _OK

    def _get_option(self, data: bytes) -> bytes:
        number = data[0] & 0x7F
        if number == _FLAGS:
            return bytes((0, 1, _FLAGS)) + self._machine.flags()
        kept = self.options.get(number)
        return _UNSUPPORTED if kept is None else bytes((0, 1, number)) + kept
