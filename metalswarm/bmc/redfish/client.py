"""BMC over Redfish."""

from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, field, replace
from typing import Any

from metalswarm.bmc.errors import failure
from metalswarm.bmc.interface import (
    BmcIdentity,
    BootDevice,
    BootTarget,
    CdBoot,
    Event,
    Health,
    Identifiers,
    Part,
    Power,
    Versions,
    printable,
)
from metalswarm.bmc.power import (
    RETRY,
    Between,
    ChassisControl,
    Outcome,
    settled_power,
    switch_cycle,
    switch_off,
    switch_on,
)
from metalswarm.bmc.quirks import BOOK, Treatment, asks_firmware, treatment_of
from metalswarm.bmc.redfish.auth import describe
from metalswarm.bmc.redfish.bios import RedfishBios
from metalswarm.bmc.redfish.boot import decode_override, set_override
from metalswarm.bmc.redfish.cd_boot import AttributeBoot, OverrideBoot
from metalswarm.bmc.redfish.changes import etag_of
from metalswarm.bmc.redfish.connection import ROOT, RedfishConnection
from metalswarm.bmc.redfish.health import decode_health, failing_parts, read_events
from metalswarm.bmc.redfish.http import is_path, object_at
from metalswarm.bmc.redfish.identifiers import host_macs, read_cards, text_of, uuid_of
from metalswarm.bmc.redfish.identify import set_identify
from metalswarm.bmc.redfish.media import RedfishMedia
from metalswarm.bmc.redfish.power_restore import POLICY, read_restore, set_restore
from metalswarm.bmc.redfish.systems import device_of, find_system, link_to, member_paths, systems_of
from metalswarm.errors import BmcError, BmcFault
from metalswarm.settings.spec import PowerRestore
from metalswarm.settings.values.identifiers import own_serial, own_uuid

_STATES: dict[str, Power | Between] = {
    "On": Power.ON,
    "Off": Power.OFF,
    "PoweringOn": Between("PoweringOn", Power.ON),
    "PoweringOff": Between("PoweringOff", Power.OFF),
}

# In order of preference; later names have the same effect.
_RESETS: dict[ChassisControl, tuple[str, ...]] = {
    ChassisControl.ON: ("On", "ForceOn"),
    ChassisControl.OFF: ("ForceOff",),
    ChassisControl.SOFT_SHUTDOWN: ("GracefulShutdown",),
    ChassisControl.RESET: ("ForceRestart",),
    ChassisControl.CYCLE: ("PowerCycle",),
    ChassisControl.DIAGNOSTIC_INTERRUPT: ("Nmi",),
}


def decode_power_state(system: Mapping[str, Any]) -> Power | Between:
    """Decode the power state. Unknown states and `Paused`, which ignores "on", are neither on nor off."""
    word = system.get("PowerState")
    return _STATES.get(str(word), Between(str(word) if word else "not given"))


def offered_resets(action: Mapping[str, Any], info: Mapping[str, Any] | None = None) -> tuple[str, ...] | None:
    """List the reset types that a BMC offers. None if it has no list; then the standard types are allowed.

    :param action: the system's description of its reset action.
    :param info: the resource named by its `@Redfish.ActionInfo`, if any.
    """
    values = action.get("ResetType@Redfish.AllowableValues")
    parameters = (info or {}).get("Parameters")
    for parameter in parameters if isinstance(parameters, list) else ():
        if isinstance(parameter, dict) and parameter.get("Name") == "ResetType" and not values:
            values = parameter.get("AllowableValues")
    return tuple(str(value) for value in values) if values and isinstance(values, list) else None


def reset_type(control: ChassisControl, offered: tuple[str, ...] | None) -> str | None:
    """Choose the reset type for a chassis control. None if the BMC offers none."""
    return next((kind for kind in _RESETS[control] if offered is None or kind in offered), None)


@dataclass
class Service:
    """Data of one BMC that is cached between sessions. Used only by the caller that holds the BMC.

    :ivar root: the service root; empty if unknown.
    :ivar systems: path of each host's system.
    :ivar offers_basic: see :class:`metalswarm.bmc.redfish.auth.Authorization`.
    :ivar settings: path to write a property of a system to: the system, or its settings resource.
    """

    root: dict[str, Any] = field(default_factory=dict)
    systems: dict[str, str] = field(default_factory=dict)
    offers_basic: bool | None = None
    settings: dict[tuple[str, str], str] = field(default_factory=dict)


_FRESH = 1.0  # seconds for which the state read at opening counts as current
_NOT_OFFERED, _INTERNAL_ERROR = 405, 500


class RedfishBmc:
    """Implementation of :class:`metalswarm.bmc.interface.Bmc` and :class:`metalswarm.bmc.interface.RestoresPower`.

    Made by the pool; used by one thread at a time.

    :param service: cached data from earlier sessions of this run.
    """

    reads_sensors = False

    def __init__(self, connection: RedfishConnection, service: Service) -> None:
        self._connection = connection
        self._service = service
        self.address = connection.address
        self._treatment: Treatment = BOOK
        self._system: dict[str, Any] = {}
        self._path = ""
        self._tag = ""
        self._seen_at = float("-inf")
        self._firmware = ""

    def open(self) -> None:
        """Find the host's system and read it.

        :raises BmcError: by fault; see :class:`RedfishConnection` and :func:`find_system`.
        """
        service = self._service
        if not service.root:
            root = self._connection.get(ROOT, public=True).json()
            if "RedfishVersion" not in root and not link_to(root, "Systems"):
                raise failure(
                    self.address, BmcFault.PROTOCOL, "does not support Redfish", seen=f"{ROOT} is no service root"
                )
            service.root = root
        if is_path(sessions := link_to(service.root, "Links", "Sessions")):
            self._connection.sessions = sessions
        self._connection.authorization.offers_basic = service.offers_basic
        self._learn()
        if self.address.host not in service.systems:
            service.systems[self.address.host] = find_system(self._connection, service.root)
        self._path = service.systems[self.address.host]
        self._read_system()
        service.offers_basic = self._connection.authorization.offers_basic
        self._learn()
        self._seen_at = self._now()

    def power(self) -> Power:
        return settled_power(self, self._connection.deadline)

    def power_on(self) -> None:
        switch_on(self, self._connection.deadline)

    def power_off(self, *, soft: float) -> None:
        switch_off(self, self._connection.deadline, soft=soft)

    def power_cycle(self) -> None:
        switch_cycle(self, self._connection.deadline)

    def identify(self, *, on: bool) -> None:
        set_identify(self._connection, self._path, on=on)

    def read(self) -> Power | Between:
        """Read the power state."""
        return decode_power_state(self._read_system())

    def send(self, action: ChassisControl) -> Outcome:
        """Send one reset.

        :raises BmcError: PRIVILEGE, UNREACHABLE, or a login error; never for a lost answer.
        """
        description = object_at(self._system, "Actions", "#ComputerSystem.Reset")
        info = description.get("@Redfish.ActionInfo")
        named = "ResetType@Redfish.AllowableValues" in description
        described = self._connection.get(info).json() if isinstance(info, str) and not named else None
        offered = offered_resets(description, described)
        kind = reset_type(action, offered)
        if kind is None:
            return Outcome(f"not offered by this BMC (it offers {', '.join(offered or ())})", _NOT_OFFERED)
        target = description.get("target") or f"{self._path}/Actions/ComputerSystem.Reset"
        try:
            answer = self._connection.request(
                "POST", str(target), f"reset {kind}", body={"ResetType": kind}, repeatable=False
            )
        except BmcError as error:
            if error.fault is BmcFault.TIMEOUT and not self._connection.deadline.passed:
                return Outcome(f"{kind}: no answer", None, RETRY)
            raise
        later = self._connection.retry_after(answer)
        return Outcome(
            f"{kind}: {describe(answer)}",
            0 if answer.ok else answer.status,
            None if later is None else max(RETRY, later),
            unspecified=answer.status == _INTERNAL_ERROR,
        )

    def boot_device(self) -> BootDevice:
        boot = self.read_boot()[0]
        try:
            return decode_override(boot)
        except ValueError as error:
            raise failure(self.address, BmcFault.PROTOCOL, "invalid boot override", seen=str(error)) from None

    def set_boot_device(self, target: BootTarget, *, once: bool, efi: bool | None) -> None:
        wanted = BootDevice(target) if target is BootTarget.DEFAULT else BootDevice(target, once, efi)
        set_override(self, self._connection, wanted, self._treatment)

    def read_boot(self) -> tuple[dict[str, Any], str, str]:
        """Return the pending `Boot` object, the path to write it to, and its ETag."""
        resource, path, tag = self._pending(
            "Boot", lambda found: "BootSourceOverrideTarget" in object_at(found, "Boot")
        )
        return object_at(resource, "Boot"), path, tag

    def power_restore(self) -> PowerRestore | None:
        return read_restore(self, self._connection)

    def set_power_restore(self, policy: PowerRestore) -> None:
        set_restore(self, self._connection, policy)

    def read_policy(self) -> tuple[dict[str, Any], str, str]:
        """Return the resource with the pending power restore policy, its path, and its ETag."""
        return self._pending(POLICY, lambda found: POLICY in found)

    def _pending(self, what: str, shows: Callable[[dict[str, Any]], bool]) -> tuple[dict[str, Any], str, str]:
        """Return the resource that accepts changes of a property, its path, and its ETag.

        A system may name a settings resource (DSP0266, "Settings resource"). Properties of that resource are changed
        there.
        """
        path = self._service.settings.get((self._path, what))
        if path is not None and path != self._path:
            answer = self._connection.get(path)
            return answer.json(), path, etag_of(answer)
        system = self._read_system()
        elsewhere = link_to(system, "@Redfish.Settings", "SettingsObject")
        if path is None and elsewhere:
            answer = self._connection.get(elsewhere)
            if shows(answer.json()):
                self._service.settings[self._path, what] = elsewhere
                return answer.json(), elsewhere, etag_of(answer)
        self._service.settings[self._path, what] = self._path
        return system, self._path, self._tag

    def identity(self) -> BmcIdentity:
        maker = str(self._system.get("Manufacturer") or self._service.root.get("Vendor") or "unknown")
        return BmcIdentity(maker, str(self._system.get("Model") or "unknown"), self._firmware_version())

    def guid(self) -> str:
        """Return the system's UUID or serial number, with a prefix, because IPMI uses other ids."""
        if uuid := own_uuid(str(self._system.get("UUID") or "")):
            return f"uuid:{uuid}"
        serial = own_serial(str(self._system.get("SerialNumber") or ""))
        return f"serial:{serial}" if serial else ""

    def identifiers(self) -> Identifiers:
        return Identifiers(
            serial=own_serial(text_of(self._system.get(self._treatment.serial))),
            uuid=str(uuid_of(self._system) or ""),
            macs=host_macs(read_cards(self._connection, self._system)),
        )

    def has_other_systems(self) -> bool:
        return len(list(member_paths(self._connection, systems_of(self._service.root)))) > 1

    def health(self) -> Health | None:
        """Return the health that the system had when it was last read in this session."""
        return decode_health(self._system)

    def failing_parts(self) -> Iterator[Part]:
        return failing_parts(self._connection, self._service.root, self._system)

    def events(self, most: int) -> tuple[Event, ...]:
        return read_events(self._connection, self._system, most)

    def versions(self) -> Versions:
        identity = self.identity()
        model = f"{identity.manufacturer} {identity.product}" if self._system.get("Model") else ""
        return Versions(*map(printable, (model, str(self._system.get("BiosVersion") or ""), identity.firmware)))

    def bios(self) -> RedfishBios | None:
        path = link_to(self._system, "Bios")
        return RedfishBios(self._connection, path, self._treatment) if path else None

    def virtual_media(self) -> RedfishMedia:
        return RedfishMedia(self._connection, self._system, self._treatment)

    def cd_boot(self) -> CdBoot:
        versions = self._treatment.cd_versions
        if versions and self._firmware_version().partition(".")[0] not in versions:
            return AttributeBoot(self, self._connection, link_to(self._system, "Links", "ManagedBy"))
        return OverrideBoot(self, self._connection, self._treatment)

    def _now(self) -> float:
        return self._connection.deadline.run.clock()

    def _read_system(self) -> dict[str, Any]:
        """Read the system. The state read at opening serves for the first call."""
        if self._now() - self._seen_at > _FRESH:
            try:
                answer = self._connection.get(self._path)
            except BmcError:
                # The path may have changed: search for the system again next time.
                self._service.systems.pop(self.address.host, None)
                self._service.root = {}
                raise
            self._system, self._tag = answer.json(), etag_of(answer)
        self._seen_at = float("-inf")
        return self._system

    def _learn(self) -> None:
        device = device_of(self._service.root, self._system)
        if self._system and asks_firmware(device):
            device = replace(device, firmware=self._firmware_version())
        self._treatment = treatment_of(device)
        self._connection.learn(busy=self._treatment.busy, full=self._treatment.full)

    def _firmware_version(self) -> str:
        manager = link_to(self._system, "Links", "ManagedBy")
        if not self._firmware and manager:
            self._firmware = str(self._connection.get(manager).json().get("FirmwareVersion") or "")
        return self._firmware

    def close(self) -> None:
        self._connection.close()
