"""Sensors and event log of the small BMC (IPMI 2.0, sections 31, 33, 35 and 43)."""

import struct
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass

from lab.faults.hardware import DISK, POWER_SUPPLY, is_faulty
from lab.faults.rules import Action, ActiveFaults

_OK, _ABSENT = b"\x00", b"\xcb"
_VERSION, _BMC, _SPECIFIC, _SCANNING, _LAST = 0x51, 0x20, 0x6F, 0xC0, 0xFFFF
_WRITTEN = 1_700_000_000  # time of the repository's last change


@dataclass(frozen=True)
class _Sensor:
    """Discrete sensor of a part.

    :ivar kind: sensor type (table 42-3).
    :ivar part: name of the part for rules; empty if it never fails.
    :ivar failure: offset of the state that a fault sets.
    :ivar present: False for an empty slot.
    """

    name: str
    kind: int
    part: str = ""
    failure: int = 0
    present: bool = True


_SENSORS = (
    _Sensor("PSU 1", 0x08),
    _Sensor("PSU 2", 0x08, POWER_SUPPLY, failure=1),
    _Sensor("Disk 1", 0x0D, DISK, failure=2),
    _Sensor("Disk 2", 0x0D, present=False),
)


def sensor_commands(faults: ActiveFaults) -> dict[tuple[int, int], Callable[[bytes], bytes]]:
    """Return the handlers, by netfn and command."""
    records = [_record(number, sensor) for number, sensor in enumerate(_SENSORS, start=1)]
    return {
        (0x0A, 0x20): lambda data: _info(records),
        (0x0A, 0x23): lambda data: _get(records, data),
        (0x0A, 0x40): lambda data: _info(_log(faults)),
        (0x0A, 0x43): lambda data: _get(_log(faults), data),
        (0x0A, 0x48): lambda data: _OK + struct.pack("<I", int(time.time())),
        (0x04, 0x2D): lambda data: _reading(_SENSORS[data[0] - 1], faults),
    }


def _record(number: int, sensor: _Sensor) -> bytes:
    """Make a compact sensor record."""
    body = bytes((_BMC, 0, number, 0, 0, 0, 0, sensor.kind, _SPECIFIC)).ljust(26, b"\0")
    body += bytes((0xC0 | len(sensor.name),)) + sensor.name.encode()
    return struct.pack("<HBBB", number, _VERSION, 0x02, len(body)) + body


def _reading(sensor: _Sensor, faults: ActiveFaults) -> bytes:
    if not sensor.present:
        return _ABSENT
    failed = faults.pick(sensor.part, Action.BREAK) is not None
    return _OK + bytes((0, _SCANNING, 1 | failed << sensor.failure))


def _log(faults: ActiveFaults) -> list[bytes]:
    """Make the event log, with one entry for each failed part."""
    failed = [(number, sensor) for number, sensor in enumerate(_SENSORS, start=1) if is_faulty(faults, sensor.part)]
    return [
        struct.pack("<HBIH", entry, 0x02, int(time.time()), _BMC)
        + bytes((0x04, sensor.kind, number, _SPECIFIC, sensor.failure, 0xFF, 0xFF))
        for entry, (number, sensor) in enumerate(failed, start=1)
    ]


def _info(records: Sequence[bytes]) -> bytes:
    return _OK + struct.pack("<BHHIIB", _VERSION, len(records), 0, _WRITTEN, _WRITTEN, 0)


def _get(records: Sequence[bytes], data: bytes) -> bytes:
    """Answer Get SDR or Get SEL Entry. Records are numbered from 1."""
    _, asked, offset, length = struct.unpack("<HHBB", data)
    number = {0: 1, _LAST: len(records)}.get(asked, asked)
    if not 1 <= number <= len(records):
        return _ABSENT
    following = number + 1 if number < len(records) else _LAST
    return _OK + struct.pack("<H", following) + records[number - 1][offset : offset + length]
