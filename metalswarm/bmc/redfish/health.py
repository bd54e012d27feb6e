"""Health, failing parts and event log of a system (DSP0268: `Status`, LogService, LogEntry)."""

from collections.abc import Iterator, Mapping
from datetime import UTC, datetime
from typing import Any

from metalswarm.bmc.interface import Event, Health, Part, printable, worst
from metalswarm.bmc.redfish.connection import RedfishConnection
from metalswarm.bmc.redfish.http import Answer, object_at
from metalswarm.bmc.redfish.systems import link_to, member_paths, members_of, next_page

_HEALTH = {"OK": Health.OK, "Warning": Health.WARNING, "Critical": Health.CRITICAL}
_FAILING = (Health.WARNING, Health.CRITICAL)
_NOT_FOUND = (404, 405, 501)
# Some BMCs always answer 500 for a resource. Repeating the request would leave no time for the others.
# Supermicro licenses single resources, and forbids the others.
_BROKEN = (403, 500)
_INTRUSIONS = {"HardwareIntrusion": "the case was opened", "TamperingDetected": "tampering detected"}
# Properties that contain parts or link to them; `*` is any vendor. Memory is last: each module costs a request.
_PARTS = (
    *("Members", "Power", "PowerSubsystem", "PowerSupplies", "Voltages", "Redundancy"),
    *("Thermal", "ThermalSubsystem", "Fans", "Temperatures"),
    *("LeakDetection", "ThermalSubsystem/LeakDetection", "LeakDetectors"),
    *("Storage", "Drives", "StorageControllers", "Controllers", "Volumes", "SimpleStorage", "Devices"),
    *("Oem/*/Links/SmartStorage", "Links/ArrayControllers", "Links/HostBusAdapters"),
    *("Links/PhysicalDrives", "Links/LogicalDrives", "Oem/*/SmartStorageBattery", "Oem/*/Links/Devices"),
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
    status = object_at(resource, "Status")
    # OpenBMC lists an absent temperature sensor as enabled and critical, without a reading.
    if status.get("State") == "Absent" or resource.get("ReadingCelsius", 0) is None:
        return None
    return worst(_HEALTH.get(str(status.get(key))) for key in ("Health", "HealthRollup"))


class _Reader:
    """Reader that continues after a resource that the BMC refuses, and reports it later."""

    def __init__(self, connection: RedfishConnection) -> None:
        self._connection = connection
        self._visited: set[str] = set()
        self._refused: dict[str, Answer] = {}

    def get(self, path: str) -> Answer:
        """Read a resource. The answer is empty if it is refused or does not exist, as for a part that was removed."""
        answer = self._connection.request("GET", path, f"read {path}", final=_BROKEN)
        if not answer.ok and answer.status not in _NOT_FOUND:
            self._refused[path] = answer
        return answer if answer.ok else Answer(answer.status)

    def below(self, parent: Mapping[str, Any], keys: str) -> Iterator[Mapping[str, Any]]:
        """Yield the objects at a path of properties, like `Links/Chassis`. Links are followed, each once."""
        key, _, rest = keys.partition("/")
        for item in _objects(list(parent.values()) if key == "*" else parent.get(key)):
            resource = item if any(not name.startswith("@") for name in item) else self._follow(item)
            yield from self.below(resource, rest) if rest else (resource,)

    def _follow(self, link: Mapping[str, Any]) -> Mapping[str, Any]:
        path = link_to(link)
        if not path or path.rstrip("/") in self._visited:
            return {}
        self._visited.add(path.rstrip("/"))
        resource = self.get(path).json()
        if next_page(resource):
            resource["Members"] = list(members_of(self, path))
        return resource

    def check(self) -> None:
        """Raise a BmcError if a resource was refused."""
        if self._refused:
            first, *others = self._refused
            more = f" and {len(others)} more" if others else ""
            raise self._connection.refusal(self._refused[first], f"does not return {first}{more}")


def failing_parts(connection: RedfishConnection, root: Mapping[str, Any], system: Mapping[str, Any]) -> Iterator[Part]:
    """Yield the parts of a system and its chassis that are not healthy.

    :param root: the service root.
    :raises BmcError: a failed request. For a refused resource, only after all other parts.
    """
    reader, overall = _Reader(connection), decode_health(system)
    named: set[str] = set()
    for owner in _owners(reader, root, system):
        for part in _failing_below(reader, owner):
            named.add(part.detail)
            yield part
        # The conditions of a part are repeated in the resources above it.
        for message, health in _conditions(owner).items():
            if not any(message in detail for detail in named):
                named.add(message)
                yield Part(_name(owner), health, message)
        # As over IPMI, an intrusion alone is no fault. But some BMCs count it in the system's health.
        intrusion = _INTRUSIONS.get(str(object_at(owner, "PhysicalSecurity").get("IntrusionSensor")))
        if intrusion and overall in _FAILING:
            yield Part("Intrusion sensor", overall, f"{intrusion}; close it and reset the sensor")
    reader.check()


def _owners(reader: _Reader, root: Mapping[str, Any], system: Mapping[str, Any]) -> Iterator[Mapping[str, Any]]:
    """Yield a system and its chassis. OpenBMC's system links to only one of them, but the others link back."""
    yield from reader.below(system, "Links/Chassis")
    yield system
    for chassis in reader.below(root, "Chassis/Members"):
        systems = _objects(object_at(chassis, "Links").get("ComputerSystems"))
        if [each.get("@odata.id") for each in systems] == [system.get("@odata.id")]:
            yield chassis


def _failing_below(reader: _Reader, parent: Mapping[str, Any]) -> Iterator[Part]:
    """Yield the innermost failing parts: a disk, and not the storage system that fails because of it."""
    for keys in _PARTS:
        if _DUPLICATES.get(keys) in parent:
            continue
        for resource in reader.below(parent, keys):
            explained = False
            for part in _failing_below(reader, resource):
                explained = True
                yield part
            health = worst((decode_health(resource), *_conditions(resource).values()))
            if not explained and health in _FAILING:
                yield _part(resource, health)


def _conditions(resource: Mapping[str, Any]) -> dict[str, Health]:
    """Return the severity of each problem that a resource reports, by its message."""
    status = object_at(resource, "Status")
    return {
        printable(str(each.get("Message") or each.get("MessageId"))): health
        for each in _objects(status.get("Conditions"))
        if (health := _HEALTH.get(str(each.get("Severity")))) in _FAILING and status.get("State") != "Absent"
    }


def _name(resource: Mapping[str, Any]) -> str:
    names = map(resource.get, ("Name", "FanName", "ProductName", "Id", "@odata.id"))
    return printable(str(next(filter(None, names), "unnamed part")))


def _part(resource: Mapping[str, Any], health: Health) -> Part:
    name, location = _name(resource), resource.get("PhysicalLocation") or resource.get("Location")
    label = object_at(location, "PartLocation").get("ServiceLabel") or resource.get("DeviceLocator")
    place = label or (isinstance(location, str) and location)
    state, serial = object_at(resource, "Status").get("State"), resource.get("SerialNumber")
    details = (
        resource.get("FailurePredicted") is True and "failure predicted",
        state != "Enabled" and state,
        place != name and place,
        serial and f"serial number {serial}",
        *_conditions(resource),
    )
    return Part(name, health, printable(", ".join(str(each) for each in details if each)))


def read_events(connection: RedfishConnection, system: Mapping[str, Any], most: int) -> tuple[Event, ...]:
    """Read the latest entries of the system event log, oldest first.

    A BMC without a log of the type SEL lists its hardware log first. The others have logins and diagnostics.

    :raises BmcError: a failed request.
    """
    reader, manager = _Reader(connection), link_to(system, "Links", "ManagedBy")
    owners = (system, reader.get(manager).json() if manager else {})
    collections = filter(None, (link_to(owner, "LogServices") for owner in owners))
    services = [reader.get(path).json() for each in collections for path in member_paths(reader, each)]
    logs = [log for log in services if link_to(log, "Entries")]
    chosen = [log for log in logs if log.get("LogEntryType") == "SEL"]
    if not chosen:
        reader.check()  # the refused log may be the right one
    latest: list[Mapping[str, Any]] = []
    for log in chosen or logs[:1]:
        for page in _both_ends(connection, link_to(log, "Entries"), most):
            entries = (entry for entry in _objects(page.get("Members")) if entry.get("Message"))
            latest = sorted((*latest, *entries), key=_created)[-most:]
    return tuple(Event(printable(str(one.get("Created") or "")), printable(str(one["Message"]))) for one in latest)


def _both_ends(connection: RedfishConnection, path: str, most: int) -> Iterator[Mapping[str, Any]]:
    """Yield the pages with the first and the last `most` entries of a log, because either end may be the newest.

    If the BMC gives no count, or refuses or ignores `$skip`, yield all pages. The connection's deadline limits that.
    """
    visited: set[str] = set()
    following, read, may_skip = path, 0, True
    while following and following not in visited:
        visited.add(following)
        answer = connection.request("GET", following, f"read {following}", final=_BROKEN)
        if not answer.ok:
            raise connection.refusal(answer, f"does not return {following}")
        page = answer.json()
        yield page
        following, count = next_page(page), page.get("Members@odata.count")
        read += len(_objects(page.get("Members")))
        if may_skip and following and isinstance(count, int) and most <= read < count - most:
            may_skip, end = False, f"{path}?$skip={count - most}"
            page = connection.request("GET", end, f"read {end}", final=_BROKEN).json()
            # A BMC that ignores the query returns its first page again.
            if page.get("Members") and next_page(page) not in (*visited, following):
                yield page
                following = next_page(page)


def _created(entry: Mapping[str, Any]) -> datetime:
    try:
        time = datetime.fromisoformat(str(entry.get("Created")))
    except ValueError:
        time = datetime.min
    return time if time.tzinfo else time.replace(tzinfo=UTC)


def _objects(value: Any) -> list[Mapping[str, Any]]:
    return [item for item in (value if isinstance(value, list) else [value]) if isinstance(item, dict)]
