"""Health, failing parts and event log over Redfish, in the forms that vendors use."""

from typing import Any

import pytest

from lab.redfish.resources import SystemSpec, documents
from metalswarm.bmc.interface import Event, Health, Part
from metalswarm.commands.doctor.codes import in_one_line
from metalswarm.commands.doctor.examine import _observe_hardware
from metalswarm.commands.doctor.hardware import hardware_check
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
def serve(redfish):
    """Start a BMC whose documents have these further properties. Collections have pages of two members."""

    def _serve(more: dict[str, dict[str, Any]]):
        tree = documents([SystemSpec()])
        tree[SYSTEM]["Links"]["Chassis"] = [link(CHASSIS)]
        tree |= {path: tree.get(path, {}) | document for path, document in more.items()}
        return redfish(tree=tree, page=2)

    return _serve


@pytest.fixture
def opened(serve, at, make_pool):
    return lambda more: make_pool().open(at(serve(more)), deadline=Run().deadline(60))


@pytest.fixture
def doctor(at, make_pool):
    return lambda responder: _observe_hardware(at(responder), make_pool(), Run().deadline(60))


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


def with_events(health: str, numbers: range, **system: Any) -> dict[str, Any]:
    logs = f"{SYSTEM}/LogServices"
    entries = [(f"2026-03-01T10:{number:02}:00Z", str(number)) for number in numbers]
    tree = {SYSTEM: part("System", health, LogServices=link(logs), **system), logs: members(f"{logs}/Sel")}
    return tree | log(f"{logs}/Sel", "SEL", *entries)


@pytest.mark.parametrize("health", ["OK", "Warning", None])
def test_doctor_finds_a_failed_part_that_the_health_of_the_system_does_not_cover(serve, doctor, health):
    chassis = {CHASSIS: {"Power": {"PowerSupplies": [part("PSU 2", "Critical")]}}}
    seen = doctor(serve(with_events(health, range(1)) | chassis))
    assert (seen.health, seen.parts, len(seen.events)) == (Health.CRITICAL, (Part("PSU 2", Health.CRITICAL),), 1)


@pytest.mark.parametrize("older", [{}, {"Thermal": {"Fans": []}}])
def test_a_leak_is_found_in_a_chassis_that_links_to_the_system_and_in_no_other(serve, doctor, older):
    every = "/redfish/v1/Chassis"
    tree = {"/redfish/v1": {"Chassis": link(every)}, every: members(CHASSIS, f"{every}/Other", f"{every}/Own")}
    for name, system in (("Own", SYSTEM), ("Other", "/redfish/v1/Systems/2")):
        cooling = f"{every}/{name}/ThermalSubsystem"
        tree[f"{every}/{name}"] = {"Links": {"ComputerSystems": [link(system)]}, "ThermalSubsystem": link(cooling)}
        tree[f"{every}/{name}"] |= older
        tree[cooling] = {"LeakDetection": {"LeakDetectors": {"Members": [part(f"{name} leak", "Critical")]}}}
    assert doctor(serve(tree)).parts == (Part("Own leak", Health.CRITICAL),)


@pytest.mark.parametrize(
    ("health", "sensor", "names"),
    [
        ("Critical", "HardwareIntrusion", ["Intrusion sensor"]),
        ("Critical", "Normal", []),
        ("OK", "HardwareIntrusion", []),
    ],
)
def test_an_opened_case_is_named_only_if_the_system_is_unhealthy(serve, doctor, health, sensor, names):
    seen = doctor(serve({SYSTEM: part("System", health), CHASSIS: {"PhysicalSecurity": {"IntrusionSensor": sensor}}}))
    assert (seen.health, [each.name for each in seen.parts]) == (health.lower(), names)


def test_a_temperature_sensor_without_a_reading_is_no_fault(serve, doctor):
    sensors = [part("Empty port", "Critical", ReadingCelsius=None), part("Inlet", "Warning", ReadingCelsius=0)]
    assert doctor(serve({CHASSIS: {"Thermal": {"Temperatures": sensors}}})).parts == (Part("Inlet", Health.WARNING),)


def test_each_condition_is_named_once(serve, doctor):
    hot, cable = {"Message": "Too hot", "Severity": "Critical"}, {"MessageId": "Acme.1.Cable", "Severity": "Warning"}
    processors = [
        {"Name": "CPU 1", "Status": {"Conditions": [hot, hot]}},
        {"Name": "CPU 2", "Status": {"Conditions": [cable], "State": "Absent"}},
    ]
    status = {"Conditions": [hot, cable, {"Message": "Updated", "Severity": "OK"}, None]}
    seen = doctor(serve({SYSTEM: {"Name": "System", "Status": status, "Processors": {"Members": processors}}}))
    assert seen.parts == (Part("CPU 1", Health.CRITICAL, "Too hot"), Part("System", Health.WARNING, "Acme.1.Cable"))


def test_parts_in_the_vendor_resources_of_hpe_are_named(serve, doctor):
    storage, battery = f"{SYSTEM}/SmartStorage", {"ProductName": "Battery", "Status": {"Health": "Warning"}}
    tree = {
        CHASSIS: {"Oem": {"Hpe": {"Links": {"Devices": link(f"{CHASSIS}/Devices")}, "SmartStorageBattery": [battery]}}},
        f"{CHASSIS}/Devices": {"Members": [part("Card", "Warning", Location="Slot 2")]},
        SYSTEM: {"Oem": {"Hpe": {"Links": {"SmartStorage": link(storage)}}}},
        storage: part("Storage", "Critical", Links={"ArrayControllers": link(f"{storage}/Arrays")}),
        f"{storage}/Arrays": members(f"{storage}/Arrays/0"),
        f"{storage}/Arrays/0": part("Array", "Critical", Links={"PhysicalDrives": link(f"{storage}/Disks")}),
        f"{storage}/Disks": {"Members": [part("Disk", "Critical", Location="2I:1:6")]},
    }
    assert doctor(serve(tree)).parts == (
        Part("Battery", Health.WARNING),
        Part("Card", Health.WARNING, "Slot 2"),
        Part("Disk", Health.CRITICAL, "2I:1:6"),
    )


@pytest.mark.parametrize("status", [400, 500])
def test_a_broken_resource_is_named_and_hides_neither_other_parts_nor_the_log(serve, doctor, status):
    memory = {"Members": [part("DIMM", "Warning")]}
    responder = serve(with_events("OK", range(1), Storage=link(f"{SYSTEM}/Storage"), Memory=memory))
    responder.fault({"match": {"path": "Storage"}, "action": "answer", "status": status})
    seen = doctor(responder)
    assert (seen.parts, len(seen.events), responder.asked("GET", "Storage")) == ((Part("DIMM", Health.WARNING),), 1, 1)
    assert f"does not return {SYSTEM}/Storage" in in_one_line(seen.trouble)
    memory["Members"].clear()
    check = hardware_check(doctor(responder))
    assert (check.state, check.good) == ("ok", None)
    assert check.detail == f"some parts could not be read: {in_one_line(seen.trouble)}"


@pytest.mark.parametrize("order", [1, -1], ids=["oldest first", "newest first"])
@pytest.mark.parametrize("skip", ["works", "refused", "ignored", "no count"])
def test_the_latest_events_of_a_log_with_many_pages_are_shown(serve, doctor, monkeypatch, order, skip):
    tree = with_events("Critical", range(50)[::order])
    if skip != "no count":
        tree[f"{SYSTEM}/LogServices/Sel/Entries"]["Members@odata.count"] = 50
    responder = serve(tree)
    if skip == "refused":
        responder.fault({"match": {"path": "skip=45"}, "action": "answer", "status": 400})
    if skip == "ignored":
        page = responder._page
        monkeypatch.setattr(responder, "_page", lambda reply, path, start: page(reply, path, start.replace("45", "")))
    seen = doctor(responder)
    assert ([event.text for event in seen.events], seen.trouble) == (["45", "46", "47", "48", "49"], None)
    assert responder.asked("GET", "Entries") == {"works": 6, "no count": 25}.get(skip, 26)
