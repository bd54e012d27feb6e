"""Health, failing parts and event log over Redfish, in the forms that vendors use."""

from __future__ import annotations

from typing import Any

import pytest

from lab.redfish.resources import SystemSpec, documents
from metalswarm.bmc.interface import Event, Health, Part
from metalswarm.wait import Run

SYSTEM, MANAGER, CHASSIS = "/redfish/v1/Systems/1", "/redfish/v1/Managers/bmc", "/redfish/v1/Chassis/1"


def link(path: str) -> dict[str, str]:
    return {"@odata.id": path}


def members(*paths: str) -> dict[str, Any]:
    return {"Members": [link(path) for path in paths]}


def part(name: str, health: str | None, state: str = "Enabled", **more: Any) -> dict[str, Any]:
    return {"Name": name, "Status": {"Health": health, "State": state}, **more}


def log(path: str, kind: str | None, *entries: tuple[str | None, str | None]) -> dict[str, Any]:
    listed = [{"Created": created, "Message": message} for created, message in entries]
    return {path: {"LogEntryType": kind, "Entries": link(f"{path}/Entries")}, f"{path}/Entries": {"Members": listed}}


@pytest.fixture
def opened(redfish, at, make_pool):
    """Open a BMC whose documents have these further properties. Collections have pages of two members."""

    def _opened(more: dict[str, dict[str, Any]]):
        tree = documents([SystemSpec()])
        tree[SYSTEM]["Links"]["Chassis"] = [link(CHASSIS)]
        tree |= {path: tree.get(path, {}) | document for path, document in more.items()}
        return make_pool().open(at(redfish(tree=tree, page=2)), deadline=Run().deadline(60))

    return _opened


@pytest.mark.parametrize(
    ("status", "health"),
    [
        ({"Health": "OK", "HealthRollup": "Critical"}, Health.CRITICAL),
        ({"Health": "Warning"}, Health.WARNING),
        ({"Health": "OK", "HealthRollup": None}, Health.OK),
        ({"Health": None, "State": "StandbyOffline"}, None),
        ("OK", None),
    ],
)
def test_the_health_is_the_worse_of_the_system_and_its_parts(opened, status, health):
    with opened({SYSTEM: {"Status": status}}) as bmc:
        assert bmc.health() is health


def test_the_disk_is_named_and_not_its_storage_system(opened):
    storage = f"{SYSTEM}/Storage/A"
    bay = {"PartLocation": {"ServiceLabel": "Box 2:Bay 5"}}
    drives = [link(f"{storage}/Drives/{name}/") for name in ("removed", "5")]
    tree = {
        SYSTEM: {"Storage": link(f"{SYSTEM}/Storage")},
        f"{SYSTEM}/Storage": members(storage),
        storage: part("NVMe storage", "Critical", Drives=drives),
        f"{storage}/Drives/5": part("SSD", "Critical", FailurePredicted=True, PhysicalLocation=bay, SerialNumber="S1"),
    }
    with opened(tree) as bmc:
        detail = "failure predicted, Box 2:Bay 5, serial number S1"
        assert list(bmc.failing_parts()) == [Part("SSD", Health.CRITICAL, detail)]


def test_each_part_is_named_once_and_absent_ones_are_not(opened):
    supply = part("PSU\x1b 2", "Critical", "UnavailableOffline")
    fans = [part("Fan 1", None, "Disabled"), part("Fan 2", "Critical", "Absent"), {"Name": "Fan 3"}, None]
    modules = [f"{SYSTEM}/Memory/{number}" for number in range(3)]
    tree = {
        SYSTEM: {"Memory": link(f"{SYSTEM}/Memory")},
        f"{SYSTEM}/Memory": members(*modules),
        modules[2]: part("DIMM", "Warning", DeviceLocator="A3"),
        CHASSIS: {name: link(f"{CHASSIS}/{name}") for name in ("Power", "PowerSubsystem", "Thermal")},
        f"{CHASSIS}/Power": {"PowerSupplies": [supply]},
        f"{CHASSIS}/PowerSubsystem": {"PowerSupplies": [supply]},
        f"{CHASSIS}/Thermal": {"Fans": fans},
    }
    with opened(tree) as bmc:
        assert list(bmc.failing_parts()) == [
            Part("PSU 2", Health.CRITICAL, "UnavailableOffline"),
            Part("DIMM", Health.WARNING, "A3"),
        ]


def test_the_latest_events_come_from_the_system_event_log_of_the_manager(opened):
    logs = f"{MANAGER}/LogServices"
    newest_first = [(f"2026-03-0{day}T10:00:00-05:00", f"day {day}") for day in (5, 4, 3, 2, 1)]
    tree = {MANAGER: {"LogServices": link(logs)}, logs: members(f"{logs}/Audit", f"{logs}/Sel")}
    tree |= log(f"{logs}/Audit", "OEM", ("2026-04-01T00:00:00Z", "login")) | log(f"{logs}/Sel", "SEL", *newest_first)
    with opened(tree) as bmc:
        assert [event.text for event in bmc.events(3)] == ["day 3", "day 4", "day 5"]


def test_without_a_system_event_log_the_first_log_is_read_to_its_last_page(opened):
    logs, time = f"{SYSTEM}/LogServices", "2026-03-01T10:00:00Z"
    tree = {SYSTEM: {"LogServices": link(logs)}, logs: members(f"{logs}/Hardware", f"{logs}/Security")}
    tree |= log(f"{logs}/Hardware", None, (None, "no clock"), (time, None), (time, "disk failed"))
    with opened(tree | log(f"{logs}/Security", None, (time, "login"))) as bmc:
        assert bmc.events(5) == (Event("", "no clock"), Event(time, "disk failed"))


def test_a_bmc_without_parts_and_logs_names_none(opened):
    with opened({}) as bmc:
        assert (list(bmc.failing_parts()), bmc.events(5)) == ([], ())
