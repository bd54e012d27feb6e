"""FRU information of a machine: manufacturer, product and serial numbers, decoded by pyghmi.

An area with a wrong checksum counts as missing. A damaged serial number could identify the wrong machine.
"""

from contextlib import suppress
from dataclasses import dataclass
from typing import Any

from pyghmi.exceptions import PyghmiException
from pyghmi.ipmi.fru import FRU

from metalswarm.bmc.ipmi.connection import IpmiConnection
from metalswarm.bmc.ipmi.pyghmi import SessionCommand
from metalswarm.settings.values.identifiers import own_serial

_HEADER_BYTES = 8
_UNIT = 8
_CHASSIS, _BOARD, _PRODUCT = 2, 3, 4
# Field types with text. BCD fields are skipped, because pyghmi drops their leading zeros.
_TEXT = (2, 3)


@dataclass(frozen=True)
class Fru:
    """Manufacturer, product and serial numbers; empty if missing or a vendor's placeholder.

    :ivar serial: the product's serial number, which the system's firmware shows.
    :ivar chassis_serial, board_serial: other serial numbers, which may be on the machine's label.
    """

    maker: str = ""
    product: str = ""
    serial: str = ""
    chassis_serial: str = ""
    board_serial: str = ""

    @property
    def serials(self) -> tuple[str, ...]:
        return tuple(each for each in (self.serial, self.chassis_serial, self.board_serial) if each)


class _Reader(FRU):  # type: ignore[misc]
    def _decode_tlv(self, offset: int, lang: int = 0) -> tuple[Any, int]:
        value, after = super()._decode_tlv(offset, lang)
        return (value if self.databytes[offset] >> 6 in _TEXT else None), after


def read_fru(connection: IpmiConnection) -> Fru:
    """Read FRU device 0 of a BMC. Return an empty one if it has none."""
    command, reader = SessionCommand(connection), _Reader(rawdata=bytes(_HEADER_BYTES))
    reader.ipmicmd, reader.rawfru = command, b""
    with suppress(PyghmiException, IndexError):  # keep the areas read so far; checksums prove them complete
        reader.fetch_fru(0)
    return parse_fru(bytes(reader.rawfru))


def parse_fru(image: bytes) -> Fru:
    """Decode an FRU image. Skip areas with a wrong checksum."""
    header = bytearray(image[:_HEADER_BYTES])
    if len(header) < _HEADER_BYTES or header[0] & 0x0F != 1 or sum(header) & 0xFF:
        return Fru()
    header[0] = 1
    for area in (_CHASSIS, _BOARD, _PRODUCT):
        if not _is_whole(image, header[area] * _UNIT):
            header[area] = 0
    try:
        fields = _Reader(rawdata=bytes(header) + image[_HEADER_BYTES:]).info
    except PyghmiException, IndexError:
        return Fru()

    def text(name: str) -> str:
        value = str(fields.get(name) or "").strip("\0 \t\r\n\xff")
        return value if value.isprintable() else ""

    return Fru(
        maker=text("Manufacturer") or text("Board manufacturer"),
        product=text("Product name") or text("Board product name"),
        serial=own_serial(text("Serial Number")),
        chassis_serial=own_serial(text("Chassis serial number")),
        board_serial=own_serial(text("Board serial number")),
    )


def _is_whole(image: bytes, start: int) -> bool:
    length = image[start + 1] * _UNIT if start + 1 < len(image) else 0
    area = image[start : start + length]
    return bool(area) and len(area) == length and not sum(area) & 0xFF
