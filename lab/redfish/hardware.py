"""Health, parts, event log and firmware versions of the Redfish BMC, which follow the armed faults."""

from datetime import UTC, datetime
from typing import Any

from lab.faults.hardware import DISK, FIRMWARE, POWER_SUPPLY, is_faulty
from lab.faults.rules import ActiveFaults

_CHASSIS, _MANAGER = "/redfish/v1/Chassis/1", "/redfish/v1/Managers/bmc"


def hardware_documents(system: str, faults: ActiveFaults) -> dict[str, dict[str, Any]]:
    """Return documents by path. Those of the system and the manager have only the properties to add.

    :param system: path of the system.
    """
    supply, disk, outdated = (is_faulty(faults, part) for part in (POWER_SUPPLY, DISK, FIRMWARE))
    health = "Critical" if supply else "Warning" if disk else "OK"
    storage, log = f"{system}/Storage/1", f"{system}/LogServices/Sel"
    messages = {"PSU 2 has failed.": supply, "Disk 1 predicts a failure.": disk}
    now = datetime.now(UTC).isoformat(timespec="seconds")
    return {
        system: {
            "Status": {**_status("OK"), "HealthRollup": health},
            "BiosVersion": "1.9.0" if outdated else "2.1.0",
            "Storage": _link(f"{system}/Storage"),
            "LogServices": _link(f"{system}/LogServices"),
            "Links": {"ManagedBy": [_link(_MANAGER)], "Chassis": [_link(_CHASSIS)]},
        },
        _MANAGER: {"FirmwareVersion": "1.0.7"} if outdated else {},
        _CHASSIS: {"Power": _link(f"{_CHASSIS}/Power")},
        f"{_CHASSIS}/Power": {
            "PowerSupplies": [
                {"Name": "PSU 1", "Status": _status("OK")},
                {"Name": "PSU 2", "Status": _status("Critical" if supply else "OK")},
            ]
        },
        f"{system}/Storage": {"Members": [_link(storage)]},
        storage: {"Name": "Storage", "Drives": [_link(f"{storage}/Drives/{number}") for number in (1, 2)]},
        f"{storage}/Drives/1": {
            "Name": "Disk 1",
            "FailurePredicted": disk,
            "Status": _status("Warning" if disk else "OK"),
        },
        f"{storage}/Drives/2": {"Name": "Disk 2", "Status": {"State": "Absent", "Health": None}},
        f"{system}/LogServices": {"Members": [_link(log)]},
        log: {"LogEntryType": "SEL", "Entries": _link(f"{log}/Entries")},
        f"{log}/Entries": {"Members": [{"Created": now, "Message": text} for text, shown in messages.items() if shown]},
    }


def _status(health: str) -> dict[str, str]:
    return {"State": "Enabled", "Health": health}


def _link(path: str) -> dict[str, str]:
    return {"@odata.id": path}
