"""Sensors and event log over IPMI (IPMI 2.0, chapters 31 to 35), decoded by pyghmi."""

import struct
from collections.abc import Iterator
from contextlib import contextmanager
from functools import cached_property
from types import SimpleNamespace
from typing import Any

from pyghmi.constants import Health as Severity
from pyghmi.exceptions import PyghmiException
from pyghmi.ipmi.events import EventHandler
from pyghmi.ipmi.oem.generic import OEMHandler
from pyghmi.ipmi.sdr import SDR, SDREntry

from metalswarm.bmc.errors import failure
from metalswarm.bmc.interface import Event, Health, Part, printable
from metalswarm.bmc.ipmi.commands import NO_COMMAND, require
from metalswarm.bmc.ipmi.connection import IpmiConnection
from metalswarm.bmc.ipmi.pyghmi import SessionCommand
from metalswarm.bmc.rmcp.packets import Request
from metalswarm.errors import BmcFault

_STORAGE, _SENSOR = 0x0A, 0x04
_SDR_INFO, _SEL_INFO, _SEL_ENTRY, _READING = 0x20, 0x40, 0x43, 0x2D
_FIRST, _LAST = 0x0000, 0xFFFF
_BMC = 0x20
_SIX_BIT_ASCII = 2
# Sensor types that describe no part (table 42-3): intrusion, security, logging, buttons, boots, the operating system,
# watchdog, LAN and sessions.
_NO_PARTS = frozenset({0x05, 0x06, 0x10, 0x14, 0x1D, 0x1E, 0x1F, 0x20, 0x23, 0x27, 0x2A})
# pyghmi does not check the data that it decodes.
_UNREADABLE = (PyghmiException, NotImplementedError, LookupError, ValueError, ArithmeticError, struct.error)


class _Record(SDREntry):  # type: ignore[misc]
    """Sensor data record. pyghmi's own decoder never returns from a name in 6-bit ASCII (section 43.15)."""

    def tlv_decode(self, tlv: int, data: bytearray) -> Any:
        if tlv >> 6 != _SIX_BIT_ASCII:
            return super().tlv_decode(tlv, data)
        packed = data[: tlv & 0x1F]
        bits = int.from_bytes(packed, "little")
        return "".join(chr(0x20 + (bits >> 6 * place & 0x3F)) for place in range(len(packed) * 8 // 6)).rstrip()


class _Repository(SDR):  # type: ignore[misc]
    def make_sdr_entry(self, sdrbytes: bytearray) -> _Record:
        return _Record(sdrbytes, self.ipmicmd.get_event_constants(), False, self.mfg_id, self.prod_id)


class _Command(SessionCommand):
    """Command without pyghmi's vendor code, which would log in to the BMC's web server."""

    def oem_init(self) -> None:
        self._oem = OEMHandler(None, None)


class _Log(EventHandler):  # type: ignore[misc]
    """Reader of the event log that starts at the entry `first`."""

    first = _FIRST

    def _fetch_entries(self, ipmicmd: Any, startat: int, targetlist: list[Any], rsvid: int = 0) -> Any:
        return super()._fetch_entries(ipmicmd, startat or self.first, targetlist, rsvid)


class Sensors:
    """Sensors and event log of one BMC. Each sensor is read at most once."""

    def __init__(self, connection: IpmiConnection) -> None:
        self._connection = connection
        self._command = _Command(connection)

    @cached_property
    def parts(self) -> tuple[Part, ...]:
        """One part for each sensor that has a reading.

        :raises BmcError: a failed request. COMMAND: invalid data.
        """
        with self._decoding("sensors"):
            return tuple(filter(None, map(self._read, self._records.sensors.values())))

    def events(self, most: int) -> tuple[Event, ...]:
        """Read the latest entries of the event log, oldest first.

        :raises BmcError: as for :attr:`parts`.
        """
        entries = self._count(_SEL_INFO, "Get SEL Info")
        if not entries:
            return ()
        with self._decoding("event log"):
            log = _Log(self._records, self._command)
            log.first = self._start(most) if entries > most else _FIRST
            return tuple(map(_event, log.fetch_sel(self._command)[-most:]))

    @cached_property
    def _records(self) -> Any:
        """Sensor data records. pyghmi cannot read an empty repository."""
        has_records = self._count(_SDR_INFO, "Get SDR Repository Info")
        return _Repository(self._command) if has_records else SimpleNamespace(sensors={}, fru={})

    def _count(self, command: int, what: str) -> int:
        """Return the number of sensor data records or log entries; 0 if the BMC does not support them."""
        reply = self._connection.request(Request(_STORAGE, command), what)
        if reply.code in NO_COMMAND:
            return 0
        return int.from_bytes(require(self._connection.address, what, reply, 3)[1:3], "little")

    def _read(self, sensor: Any) -> Part | None:
        # The sensors of other controllers need bridged requests.
        if not sensor.readable or sensor.sensor_owner != _BMC or sensor.sensor_type_number in _NO_PARTS:
            return None
        request = Request(_SENSOR, _READING, bytes((sensor.sensor_number,)), sensor.sensor_lun)
        reply = self._connection.request(request, "Get Sensor Reading")
        if reply.code:
            return None
        # The byte with the states is optional.
        reading = sensor.decode_sensor_reading(self._command, bytearray(reply.data.ljust(3, b"\0")))
        if reading.unavailable:
            return None
        value = [] if reading.value is None else [f"{reading.value:g} {reading.units}"]
        return Part(printable(reading.name), _health(reading.health), printable(", ".join([*reading.states, *value])))

    def _start(self, most: int) -> int:
        """Find an entry that is `most` entries from the end, because reading a full log takes minutes.

        An entry links only to the next one. If the ids are not evenly spaced, the whole log is read.
        """
        first, last = self._entry(_FIRST), self._entry(_LAST)
        if first is None or last is None:
            return _FIRST
        start = last[0] - (most - 1) * (first[1] - first[0])
        return start if first[0] < start < last[0] and self._entry(start) else _FIRST

    def _entry(self, number: int) -> tuple[int, int] | None:
        """Return the id of a log entry and that of the next one; None if there is no such entry."""
        request = Request(_STORAGE, _SEL_ENTRY, struct.pack("<HHBB", 0, number, 0, 0xFF))
        reply = self._connection.request(request, "Get SEL Entry")
        if reply.code:
            return None
        following, own = struct.unpack_from("<HH", reply.data)
        return own, following

    @contextmanager
    def _decoding(self, what: str) -> Iterator[None]:
        try:
            yield
        except _UNREADABLE as error:
            seen = f"{type(error).__name__}: {error}"
            raise failure(self._connection.address, BmcFault.COMMAND, f"cannot read its {what}", seen=seen) from None


def _health(severity: int) -> Health:
    if severity >= Severity.Critical:
        return Health.CRITICAL
    return Health.WARNING if severity else Health.OK


def _event(entry: dict[str, Any]) -> Event:
    words = [entry.get("component") or entry.get("component_type"), entry.get("event"), entry.get("event_data")]
    text = ": ".join(str(word) for word in words if word) or "vendor-specific entry"
    return Event(entry.get("timestamp", ""), printable(text + (" (deasserted)" if entry.get("deassertion") else "")))
