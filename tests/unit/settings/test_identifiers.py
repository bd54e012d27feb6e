"""Serial numbers and UUIDs: equal whatever their form, and no proof if a maker never filled them in."""

from pathlib import Path

import pytest

from metalswarm.errors import SettingsError
from metalswarm.settings.problems import Problems
from metalswarm.settings.reading.inventory import read_inventory
from metalswarm.settings.values.identifiers import own_serial, own_uuid, same_serial, same_uuid

UUID = "4c4c4544-0042-4b10-8056-b7c04f4a3132"


@pytest.mark.parametrize(
    "text",
    ["", " ", "0", "0000000000", "1111111111", "XXXXXXXX", "..........", "None", "N/A", "INVALID", "empty", "Unknown",
     "Not Applicable", "Default string", "To be filled by O.E.M.", "To Be Filled By O.E.M. ", "0123456789",
     "1234567890", "123456789012345", "C1234567", "Serial Number", "System Serial Number", "Chassis Serial Number",
     "(none)", "NotSpecified", "MB-1234567890", "SSN12345678901234567"],
)  # fmt: skip
def test_a_placeholder_is_no_serial_number(text: str) -> None:
    assert own_serial(text) == ""
    assert same_serial(text, text) is None
    assert same_serial(text, "7XK2PQ1") is None


@pytest.mark.parametrize(
    "text", ["7XK2PQ1", "S1", "1", "12", "123456", "S012345678X", "CZ12345678", "0000012", "VMware-56 4d"]
)
def test_a_real_serial_number_is_kept(text: str) -> None:
    assert own_serial(f" {text}\t") == text


def test_serial_numbers_are_equal_in_any_case_and_with_spaces() -> None:
    assert same_serial("7xk2pq1 ", " 7XK2PQ1") is True
    assert same_serial("7xk2pq1", "7xk2pq2") is False
    assert same_serial(None, "7xk2pq2") is None


@pytest.mark.parametrize(
    "text",
    ["00000000-0000-0000-0000-000000000000", "FFFFFFFF-FFFF-FFFF-FFFF-FFFFFFFFFFFF", "0102030405060708090a0b0c0d0e0f10",
     "04030201-0605-0807-090a-0b0c0d0e0f10", "100f0e0d0c0b0a090807060504030201", "03000200-0400-0500-0006-000700080009",
     "00020003-0004-0005-0006-000700080009", "Default string", ""],
)  # fmt: skip
def test_a_uuid_of_the_firmware_template_identifies_nothing_in_any_byte_order(text: str) -> None:
    assert own_uuid(text) == ""
    assert same_uuid(text, text) is None
    assert same_uuid(text, UUID) is None


def test_uuids_are_equal_in_both_byte_orders() -> None:
    assert same_uuid(UUID.upper(), "44454c4c-4200-104b-8056-b7c04f4a3132") is True
    assert same_uuid(UUID, UUID[:-1] + "3") is False
    assert own_uuid("00000000-0000-0000-0000-AC1F6B123456") == "00000000-0000-0000-0000-ac1f6b123456"


def serials(folder: Path, first: str, second: str) -> dict[str, str | None]:
    """Read an inventory of two hosts with these serial numbers."""
    (folder / "inv.yaml").write_text(
        "hosts:\n"
        f"  n1: {{address: 10.77.1.11, bmc: none, serial: {first}}}\n"
        f"  n2: {{address: 10.77.1.12, bmc: none, serial: {second}}}\n",
        encoding="utf-8",
    )
    problems = Problems()
    facts = read_inventory(["inv.yaml"], folder, problems).facts
    problems.raise_if_any()
    return {name: host.serial for name, host in facts.items()}


def test_the_inventory_takes_a_serial_number_without_its_spaces(tmp_path: Path) -> None:
    assert serials(tmp_path, '"7XK2PQ1 "', "7XK2PQ2") == {"n1": "7XK2PQ1", "n2": "7XK2PQ2"}


def test_the_inventory_refuses_typographic_quotes_and_one_serial_number_for_two_hosts(tmp_path: Path) -> None:
    with pytest.raises(SettingsError, match=r"hosts\.n1\.serial = “7XK2PQ1”: .*plain quotes"):
        serials(tmp_path, "“7XK2PQ1”", "A1")
    with pytest.raises(SettingsError, match=r"hosts\.n2\.serial = 7XK2PQ1: is also used by n1"):
        serials(tmp_path, "7xk2pq1", "7XK2PQ1")
    assert len(serials(tmp_path, "Default string", "Default string")) == 2
