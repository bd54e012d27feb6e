"""Health, failing parts and event log of a system (DSP0268: `Status`, LogService, LogEntry)."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from datetime import UTC, datetime
from typing import Any

from metalswarm.bmc.interface import Event, Health, Part, printable, worst
from metalswarm.bmc.redfish.connection import RedfishConnection
from metalswarm.bmc.redfish.systems import link_to, member_paths, members_of

__all__ = ["decode_health", "failing_parts", "read_events"]

_HEALTH = {"OK": Health.OK, "Warning": Health.WARNING, "Critical": Health.CRITICAL}
_NOT_FOUND = (404, 405, 501)
# Properties that contain parts or link to them. Memory is last, because each module costs a request.
_PARTS = (
    *("Members", "Power", "PowerSubsystem", "PowerSupplies", "Voltages", "Redundancy"),
    *("Thermal", "ThermalSubsystem", "Fans", "Temperatures"),
    *("Storage", "Drives", "StorageControllers", "Controllers", "Volumes", "SimpleStorage", "Devices"),
    *("NetworkAdapters", "Processors", "Memory"),
)
# Many BMCs show the same parts in an older and a newer resource.
_DUPLICATES = {
    "PowerSubsystem": "Power",
    "ThermalSubsystem": "Thermal",
    "Controllers": "StorageControllers",
    "SimpleStorage": "Storage",
}


def decode_health(resource: Mapping[str, Any]) -> Health | None:
    """Decode the health of a resource and its parts. None if it is absent or reports none."""
    status = _object(resource.get("Status"))
    if status.get("State") == "Absent":
        return None
    return worst(_HEALTH.get(str(status.get(key))) for key in ("Health", "HealthRollup"))


def failing_parts(connection: RedfishConnection, system: Mapping[str, Any]) -> Iterator[Part]:
    """Yield the parts of a system and its chassis that are not healthy.

    :raises BmcError: a failed request.
    """
    visited: set[str] = set()
    for chassis in _resources(connection, _object(system.get("Links")).get("Chassis"), visited):
        yield from _failing_below(connection, chassis, visited)
    yield from _failing_below(connection, system, visited)


def _failing_below(connection: RedfishConnection, parent: Mapping[str, Any], visited: set[str]) -> Iterator[Part]:
    """Yield the innermost failing parts: a disk, and not the storage system that fails because of it."""
    for key in _PARTS:
        if _DUPLICATES.get(key) in parent:
            continue
        for resource in _resources(connection, parent.get(key), visited):
            explained = False
            for part in _failing_below(connection, resource, visited):
                explained = True
                yield part
            health = decode_health(resource)
            if not explained and health in (Health.WARNING, Health.CRITICAL):
                yield _part(resource, health)


def _resources(connection: RedfishConnection, value: Any, visited: set[str]) -> Iterator[Mapping[str, Any]]:
    """Yield the objects in a property. Links are followed, each once."""
    for item in map(_object, value if isinstance(value, list) else [value]):
        if any(not key.startswith("@") for key in item):
            yield item
        elif (path := link_to({"link": item}, "link")) and path not in visited:
            visited.add(path)
            resource = _read(connection, path)
            if "Members@odata.nextLink" in resource:
                resource["Members"] = list(members_of(connection, path))
            yield resource


def _read(connection: RedfishConnection, path: str) -> dict[str, Any]:
    """Read a resource. Empty if it does not exist, as for a part that was removed."""
    answer = connection.request("GET", path, f"read {path}")
    if not answer.ok and answer.status not in _NOT_FOUND:
        raise connection.refusal(answer, f"does not return {path}")
    return answer.json() if answer.ok else {}


def _part(resource: Mapping[str, Any], health: Health) -> Part:
    name = resource.get("Name") or resource.get("FanName") or resource.get("Id") or resource.get("@odata.id")
    location = _object(resource.get("PhysicalLocation") or resource.get("Location"))
    place = _object(location.get("PartLocation")).get("ServiceLabel") or resource.get("DeviceLocator")
    state, serial = _object(resource.get("Status")).get("State"), resource.get("SerialNumber")
    details = (
        resource.get("FailurePredicted") is True and "failure predicted",
        state != "Enabled" and state,
        place != name and place,
        serial and f"serial number {serial}",
    )
    return Part(printable(str(name)), health, printable(", ".join(str(each) for each in details if each)))


def read_events(connection: RedfishConnection, system: Mapping[str, Any], most: int) -> tuple[Event, ...]:
    """Read the latest entries of the system event log, oldest first.

    A BMC without a log of the type SEL lists its hardware log first. The others have logins and diagnostics.

    :raises BmcError: a failed request.
    """
    manager = link_to(system, "Links", "ManagedBy")
    owners = (system, _read(connection, manager) if manager else {})
    collections = filter(None, (link_to(owner, "LogServices") for owner in owners))
    services = [_read(connection, path) for each in collections for path in member_paths(connection, each)]
    logs = [log for log in services if link_to(log, "Entries")]
    chosen = [log for log in logs if log.get("LogEntryType") == "SEL"] or logs[:1]
    entries = [entry for log in chosen for entry in members_of(connection, link_to(log, "Entries"))]
    latest = sorted((entry for entry in entries if entry.get("Message")), key=_created)[-most:]
    return tuple(Event(printable(str(one.get("Created") or "")), printable(str(one["Message"]))) for one in latest)


def _created(entry: Mapping[str, Any]) -> datetime:
    try:
        time = datetime.fromisoformat(str(entry.get("Created")))
    except ValueError:
        time = datetime.min
    return time if time.tzinfo else time.replace(tzinfo=UTC)


def _object(value: Any) -> Mapping[str, Any]:
    return value if isinstance(value, dict) else {}
