"""FRU information: read in pieces, and damaged in every place."""

import struct
from dataclasses import fields
from pathlib import Path
from types import SimpleNamespace

import pytest
from hypothesis import given
from hypothesis import strategies as st

from metalswarm.bmc.ipmi.fru import Fru, parse_fru, read_fru
from metalswarm.bmc.rmcp.packets import Reply, Request
from tests.unit.bmc.fru_image import fru_image, text_field

GOLDEN = Path(__file__).parents[2] / "golden" / "bmc"
IMAGE = fru_image()
WHOLE = Fru("ACME", "Server 1", "SN0001", "CH0001", "BD0001")


def test_what_it_says() -> None:
    assert parse_fru(IMAGE) == WHOLE
    assert WHOLE.serials == ("SN0001", "CH0001", "BD0001")


def test_the_image_that_the_simulator_serves() -> None:
    image = bytes.fromhex((GOLDEN / "fru-server.hex").read_text(encoding="utf-8"))
    assert parse_fru(image) == Fru("ACME", "Server 1", "7XK2PQ1", "CH7XK2", "CN7016356R0")


@pytest.mark.parametrize("filler", ["", "0000000", "N/A", "To be filled by O.E.M.", "Default string", "XXXXXX", "None"])
def test_what_a_maker_forgot_is_no_serial_number(filler: str) -> None:
    assert parse_fru(fru_image(serial=filler)).serial == ""


def test_areas_that_are_missing() -> None:
    header = bytes((1, 0, 0, 0, 0, 0, 0, 0xFF))
    assert parse_fru(header) == Fru()
    assert parse_fru(b"") == Fru()
    assert parse_fru(bytes(8)) == Fru()


@given(at=st.integers(0, len(IMAGE) - 1), bit=st.integers(0, 7))
def test_one_wrong_bit_makes_no_other_serial_number(at: int, bit: int) -> None:
    damaged = bytearray(IMAGE)
    damaged[at] ^= 1 << bit
    found = parse_fru(bytes(damaged))
    for each in fields(Fru):
        assert getattr(found, each.name) in (getattr(WHOLE, each.name), "", "Board 1")


@given(cut=st.integers(0, len(IMAGE)))
def test_an_image_cut_short(cut: int) -> None:
    found = parse_fru(IMAGE[:cut])
    assert found.serial in ("", WHOLE.serial)


@given(st.binary(max_size=400))
def test_noise_is_read_to_its_end(noise: bytes) -> None:
    parse_fru(noise)
    parse_fru(bytes((1, 0, 1, 1, 1, 0, 0, 0xFC)) + noise)


class Bmc:
    """Serves an image.

    :param most: bytes that it gives at once.
    """

    address = SimpleNamespace(address="10.0.0.1", host="n1")

    def __init__(self, image: bytes, *, most: int = 255, stops_after: int = 999) -> None:
        self.image, self.most, self.left = image, most, stops_after

    def request(self, request: Request, what: str) -> Reply:
        if request.command == 0x10:
            return Reply(0, struct.pack("<HB", len(self.image), 0))
        _, offset, count = struct.unpack("<BHB", request.data)
        self.left -= 1
        if self.left < 0:
            return Reply(0xFF, b"")
        if count > self.most:
            return Reply(0xC8, b"")  # ipmi_sim's word for it; others say 0xCA
        data = self.image[offset : offset + count]
        return Reply(0, bytes((len(data),)) + data)


@pytest.mark.parametrize("most", [255, 28, 8])
def test_read_in_pieces(most: int) -> None:
    assert read_fru(Bmc(IMAGE, most=most)) == WHOLE


@pytest.mark.parametrize("answers", range(12))
def test_a_bmc_that_stops_in_the_middle(answers: int) -> None:
    assert read_fru(Bmc(IMAGE, most=28, stops_after=answers)).serial in ("", WHOLE.serial)


def test_a_bmc_that_gives_nothing_and_says_that_it_does() -> None:
    silent, without = Bmc(IMAGE), Bmc(IMAGE)
    silent.request = lambda request, what: Reply(0, b"\xff\xff\x00" if request.command == 0x10 else b"\x00")
    without.request = lambda request, what: Reply(0xC1, b"")
    assert read_fru(silent) == read_fru(without) == Fru()


def test_a_long_field_is_text_like_any_other() -> None:
    assert text_field("A" * 60)[0] == 0xC0 | 60
    assert parse_fru(fru_image(product="A" * 60)).product == "A" * 60


def test_a_number_in_bcd_is_left_out() -> None:
    area = bytes((1, 2, 0)) + bytes((1 << 6 | 2, 0x01, 0x23)) * 3
    area += b"\xc1" + bytes(15 - len(area) - 1)
    header = bytes((1, 0, 0, 0, 1, 0, 0, 0xFE))
    assert parse_fru(header + area + bytes((-sum(area) & 0xFF,))) == Fru()
