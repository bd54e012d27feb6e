"""Sensors and event log over IPMI, on `ipmi_sim` and on the small BMC."""

import itertools
import signal
from dataclasses import replace

import pytest

from lab.faults.kinds import kind_named
from lab.faults.rules import Action, Rule
from metalswarm.bmc.interface import Health, Part
from metalswarm.bmc.rmcp.packets import Request
from metalswarm.bmc.rmcp.session import Session
from metalswarm.errors import BmcError
from metalswarm.wait import Run
from tests.bmc.conftest import make_pool
from tests.bmc.ipmi.conftest import address_of

SUPPLY, INTRUSION, FAN = 0x08, 0x05, 0x04
# pyghmi shares the sensor records of BMCs with the same device id.
_manufacturers = itertools.count(0x2001)


def record(name: str, number: int, kind: int, *, lun: int = 0, owner: int = 0x20) -> str:
    """Return the command that describes a discrete sensor."""
    body = bytes((owner, lun, number, 0, 0, 0, 0, kind, 0x6F)).ljust(26, b"\0") + bytes((0xC0 | len(name),))
    return added(0x02, body + name.encode())


def added(record_type: int, body: bytes) -> str:
    return f"main_sdr_add 0x20 {' '.join(map(hex, bytes((0, 0, 0x51, record_type, len(body))) + body))}\n"


def sensor(name: str, number: int, kind: int, state: int, *, lun: int = 0, scans: bool = True) -> str:
    """Return the commands for a discrete sensor that is in one state and has logged it."""
    where, states = f"0x20 {lun} {number}", " ".join(["1" * 15] * 4)
    return record(name, number, kind, lun=lun) + (
        f"sensor_add {where} {kind} 0x6f\n"
        f"sensor_set_event_support {where} enable {'scanning' if scans else 'no-scanning'} per-state {states}\n"
        f"sensor_set_bit {where} {state} 1 1\n"
    )


def slow_fan(number: int) -> str:
    """Return the commands for a fan at 300 RPM, below its lower non-critical threshold."""
    body = bytearray(42)
    body[:9] = 0x20, 0, number, 0, 0, 0, 0x04, FAN, 0x01
    body[16], body[19] = 18, 100
    where, states = f"0x20 0 {number}", " ".join(["0" * 15] * 4)
    return added(0x01, bytes(body) + b"\xc5Fan 1") + (
        f"sensor_add {where} {FAN} 0x01\n"
        f"sensor_set_event_support {where} enable scanning per-state {states}\n"
        f"sensor_set_threshold {where} settable 000001 0 0 0 0 0 5\n"
        f"sensor_set_value {where} 3 0\n"
    )


@pytest.fixture
def opened(start_bmc):
    def _opened(emulation: str, **how: object):
        simulated = start_bmc(emulation=emulation, manufacturer=next(_manufacturers))
        return make_pool().open(replace(simulated.address, **how), deadline=Run().deadline(60))

    return _opened


def test_a_failed_power_supply_on_another_lun_and_a_slow_fan_are_named(opened, driver):
    sensors = sensor("PSU 1", 1, SUPPLY, 0) + sensor("PSU 2", 1, SUPPLY, 1, lun=1) + slow_fan(2)
    with opened(sensors, driver=driver) as bmc:
        assert bmc.health() is Health.CRITICAL
        assert list(bmc.failing_parts()) == [
            Part("PSU 2", Health.CRITICAL, "Failure"),
            Part("Fan 1", Health.WARNING, "lower non-critical threshold, 300 RPM"),
        ]
        assert [event.text for event in bmc.events(5)] == ["PSU 1: Present", "PSU 2: Failure"]


def test_absent_and_disabled_sensors_and_an_opened_case_are_no_faults(opened):
    disabled = sensor("PSU 2", 2, SUPPLY, 1, scans=False)
    # The BMC's own sensor 4 must not be read in place of that of another controller.
    others = record("PSU 3", 3, SUPPLY) + sensor("Intrusion", 4, INTRUSION, 1) + record("PSU 4", 4, SUPPLY, owner=0x2C)
    with opened(sensor("PSU 1", 1, SUPPLY, 0) + disabled + others) as bmc:
        assert (bmc.health(), list(bmc.failing_parts())) == (Health.OK, [])


@pytest.fixture
def cpu_limit():
    """End a decoder that loops, before it fills the memory."""
    before = signal.signal(signal.SIGVTALRM, lambda *_: pytest.fail("the reader does not end"))
    signal.setitimer(signal.ITIMER_VIRTUAL, 3)
    yield
    signal.setitimer(signal.ITIMER_VIRTUAL, 0)
    signal.signal(signal.SIGVTALRM, before)


@pytest.mark.parametrize(("packed", "name"), [("83 f05c4b", "PSU2"), ("84 f05c0312", "PSU 2"), ("83 f05c03 ff", "PSU")])
def test_a_sensor_name_in_6_bit_ascii_is_read(opened, cpu_limit, packed, name):
    body = bytes((0x20, 0, 1, 0, 0, 0, 0, SUPPLY, 0x6F)).ljust(26, b"\0") + bytes.fromhex(packed)
    with opened(sensor("", 1, SUPPLY, 1).replace(record("", 1, SUPPLY), added(0x02, body))) as bmc:
        assert list(bmc.failing_parts()) == [Part(name, Health.CRITICAL, "Failure")]
        assert [event.text for event in bmc.events(5)] == [f"{name}: Failure"]


def test_a_bmc_without_sensors_has_no_health_and_no_events(opened):
    with opened("") as bmc:
        assert (bmc.health(), bmc.events(5)) == (None, ())


def test_only_the_end_of_a_long_event_log_is_read(opened, monkeypatch):
    sent: list[Request] = []
    send = Session.request
    monkeypatch.setattr(Session, "request", lambda self, one, limit: sent.append(one) or send(self, one, limit))
    log = "".join(f"sel_add 0x20 2 0 0 0 0 0x20 0 4 {SUPPLY} {number} 0x6f 1 0xff 0xff\n" for number in range(200))
    with opened(log) as bmc:
        assert [event.text for event in bmc.events(3)] == [f"Sensor 32.{last}.0: Failure" for last in (197, 198, 199)]
    assert len(sent) < 20


@pytest.mark.parametrize(
    ("kind", "parts", "version"),
    [
        ("power-supply-failed", [Part("PSU 2", Health.CRITICAL, "Present, Failure")], "9.08"),
        ("disk-failing", [Part("Disk 1", Health.WARNING, "Present, Predictive drive failure")], "9.08"),
        ("firmware-outdated", [], "8.08"),
    ],
)
def test_faults_of_the_lab(start, pool, kind, parts, version):
    responder = start()
    responder.faults.set(*kind_named(kind).rules())
    with pool.open(address_of(responder), deadline=Run().deadline(60)) as bmc:
        assert (list(bmc.failing_parts()), bmc.versions().bmc) == (parts, version)


def test_sensor_records_that_cannot_be_read_are_an_error_of_that_bmc(start, pool):
    responder = start(manufacturer=next(_manufacturers))
    responder.faults.set(Rule("ask:10/0x23", Action.REFUSE, code=0xFF))
    opened = pool.open(address_of(responder), deadline=Run().deadline(60))
    with opened as bmc, pytest.raises(BmcError, match=r"n1: BMC 127\.0\.0\.1: cannot read its sensors"):
        bmc.health()
