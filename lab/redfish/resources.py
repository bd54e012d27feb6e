"""Resources of the Redfish BMC (DSP0268) as documents by path, and the systems behind them."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Protocol

from lab.bmc.chassis import OFF, ON, RESET, SOFT, BootFlags, LabMachine

RESETS = ["On", "ForceOff", "GracefulShutdown", "ForceRestart"]
TARGETS = ["None", "Pxe", "Hdd", "Cd", "Usb", "BiosSetup", "Diags", "Utilities"]
BMC_MAC = "02:00:00:00:00:b1"
POLICIES = ["AlwaysOff", "LastState", "AlwaysOn"]

Documents = dict[str, dict[str, Any]]


@dataclass(frozen=True)
class SystemSpec:
    """Identity of a system.

    :ivar macs: hardware addresses of the network cards, in their order.
    """

    id: str = "1"
    uuid: str = "4c4c4544-0042-4b10-8056-b7c04f4a3132"
    serial: str = "LAB0001"
    manufacturer: str = "Metalswarm Lab"
    model: str = "Small BMC"
    macs: Sequence[str] = ()


def normal(path: str) -> str:
    """Remove query and final slash from a path."""
    return path.partition("?")[0].rstrip("/") or "/"


def documents(systems: Sequence[SystemSpec], *, settings: bool = False, action_info: bool = False) -> Documents:
    """Make the documents of a BMC with these systems.

    :param settings: take changes of the boot override at a settings resource.
    :param action_info: list the reset types in a resource of their own.
    """
    root = "/redfish/v1"
    tree: Documents = {
        root: {
            "@odata.id": "/redfish/v1/",
            "@odata.type": "#ServiceRoot.v1_5_0.ServiceRoot",
            "Id": "RootService",
            "Name": "Root Service",
            "RedfishVersion": "1.6.0",
            "Systems": {"@odata.id": f"{root}/Systems"},
            "Managers": {"@odata.id": f"{root}/Managers"},
            "AccountService": {"@odata.id": f"{root}/AccountService"},
            "SessionService": {"@odata.id": f"{root}/SessionService"},
            "Links": {"Sessions": {"@odata.id": f"{root}/SessionService/Sessions"}},
        },
        f"{root}/Systems": {
            "@odata.id": f"{root}/Systems",
            "Members@odata.count": len(systems),
            "Members": [{"@odata.id": f"{root}/Systems/{system.id}"} for system in systems],
        },
        f"{root}/Managers/bmc": {
            "@odata.id": f"{root}/Managers/bmc",
            "Id": "bmc",
            "FirmwareVersion": "1.2.3",
            "EthernetInterfaces": {"@odata.id": f"{root}/Managers/bmc/EthernetInterfaces"},
        },
    }
    tree |= _cards(f"{root}/Managers/bmc/EthernetInterfaces", [BMC_MAC])
    for system in systems:
        tree |= _system(f"{root}/Systems/{system.id}", system, settings=settings, action_info=action_info)
    return tree


def accounts(collection: str) -> Documents:
    """Make the documents of the account service, with an unused account first, as on many BMCs."""
    service, paths = collection.rpartition("/")[0], [f"{collection}/{number}" for number in (1, 2)]
    return {
        service: {"@odata.id": service, "Accounts": {"@odata.id": collection}},
        collection: {"@odata.id": collection, "Members": [{"@odata.id": path} for path in paths]},
        **{path: {"@odata.id": path, "Id": path[-1], "UserName": "", "Password": None} for path in paths},
    }


def _system(path: str, system: SystemSpec, *, settings: bool, action_info: bool) -> Documents:
    reset: dict[str, Any] = {"target": f"{path}/Actions/ComputerSystem.Reset"}
    tree: Documents = {}
    if action_info:
        info = f"{path}/ResetActionInfo"
        reset["@Redfish.ActionInfo"] = info
        tree[info] = {
            "@odata.id": info,
            "Parameters": [{"Name": "ResetType", "Required": True, "AllowableValues": RESETS}],
        }
    else:
        reset["ResetType@Redfish.AllowableValues"] = RESETS
    boot = {"BootSourceOverrideTarget@Redfish.AllowableValues": TARGETS}
    tree[path] = {
        "@odata.id": path,
        "@odata.type": "#ComputerSystem.v1_13_0.ComputerSystem",
        "Id": system.id,
        "Name": f"System {system.id}",
        "UUID": system.uuid,
        "SerialNumber": system.serial,
        "Manufacturer": system.manufacturer,
        "Model": system.model,
        "Boot": boot,
        "PowerRestorePolicy": POLICIES[0],
        "PowerRestorePolicy@Redfish.AllowableValues": POLICIES,
        "Links": {"ManagedBy": [{"@odata.id": "/redfish/v1/Managers/bmc"}]},
        "Actions": {"#ComputerSystem.Reset": reset},
    }
    if system.macs:
        tree[path]["EthernetInterfaces"] = {"@odata.id": f"{path}/EthernetInterfaces"}
        tree |= _cards(f"{path}/EthernetInterfaces", system.macs)
    if settings:
        tree[path]["@Redfish.Settings"] = {"SettingsObject": {"@odata.id": f"{path}/SD"}}
        tree[f"{path}/SD"] = {"@odata.id": f"{path}/SD", "Id": "SD", "Boot": dict(boot)}
    return tree


def _cards(collection: str, macs: Sequence[str]) -> Documents:
    paths = [f"{collection}/{number}" for number, _ in enumerate(macs, start=1)]
    tree: Documents = {
        path: {"@odata.id": path, "Id": path.rpartition("/")[2], "PermanentMACAddress": mac.upper(), "MACAddress": mac}
        for path, mac in zip(paths, macs, strict=True)
    }
    return tree | {collection: {"@odata.id": collection, "Members": [{"@odata.id": path} for path in paths]}}


_VALID, _PERSISTENT, _EFI = 0x80, 0x40, 0x20
_DEVICES = {"None": 0, "Pxe": 1, "Hdd": 2, "Utilities": 3, "Diags": 4, "Cd": 5, "BiosSetup": 6, "Usb": 15}
_TARGETS = {number: target for target, number in _DEVICES.items()}
_CONTROLS = {"On": ON, "ForceOff": OFF, "GracefulShutdown": SOFT, "ForceRestart": RESET}


class RedfishMachine(Protocol):
    """System behind a BMC, in Redfish's words."""

    def power(self) -> str:
        """Return the `PowerState`."""

    def reset(self, kind: str) -> None:
        """Carry out a `ResetType`."""

    def boot(self) -> dict[str, str]:
        """Return the three properties of the boot override."""

    def set_boot(self, override: Mapping[str, str]) -> None:
        """Change the given properties of the boot override."""

    def restore(self) -> str:
        """Return the `PowerRestorePolicy`."""

    def set_restore(self, policy: str) -> None: ...


@dataclass
class RedfishMemoryMachine:
    """System in memory.

    :ivar state: present power state.
    :ivar shown: power states that the next reads show instead, in order.
    :ivar executed: resets that were carried out, in order.
    :ivar override: properties of the boot override.
    :ivar policy: power restore policy.
    """

    state: str = "Off"
    shown: list[str] = field(default_factory=list)
    executed: list[str] = field(default_factory=list)
    override: dict[str, str] = field(
        default_factory=lambda: {
            "BootSourceOverrideEnabled": "Disabled",
            "BootSourceOverrideTarget": "None",
            "BootSourceOverrideMode": "UEFI",
        }
    )
    policy: str = POLICIES[0]

    def power(self) -> str:
        return self.shown.pop(0) if self.shown else self.state

    def reset(self, kind: str) -> None:
        self.executed.append(kind)
        if kind in ("On", "ForceOn", "ForceRestart", "GracefulRestart", "PowerCycle"):
            self.state = "On"
        elif kind in ("ForceOff", "GracefulShutdown"):
            self.state = "Off"

    def boot(self) -> dict[str, str]:
        return dict(self.override)

    def set_boot(self, override: Mapping[str, str]) -> None:
        self.override.update(override)

    def restore(self) -> str:
        return self.policy

    def set_restore(self, policy: str) -> None:
        self.policy = policy


class RedfishLabMachine:
    """Host of a lab, with the same power switch and files as its IPMI BMC.

    :param machine: folder of the machine.
    :param flags: file of the boot flags.
    :param restore: file of the power restore policy.
    """

    def __init__(self, machine: Path, flags: Path, restore: Path) -> None:
        self._machine = LabMachine(machine, flags, restore)

    def power(self) -> str:
        return "On" if self._machine.is_on() else "Off"

    def reset(self, kind: str) -> None:
        if not self._machine.control(_CONTROLS[kind]):
            raise RuntimeError(f"the machine does not carry out {kind}")

    def boot(self) -> dict[str, str]:
        flags = BootFlags(self._machine.flags())
        mode = "UEFI" if flags.efi else "Legacy"
        if not flags.valid(0):
            return _boot("Disabled", "None", mode)
        enabled = "Continuous" if flags.persistent else "Once"
        return _boot(enabled, _TARGETS.get(flags.data[1] >> 2 & 0x0F, "None"), mode)

    def set_boot(self, override: Mapping[str, str]) -> None:
        wanted = self.boot() | dict(override)
        enabled = wanted["BootSourceOverrideEnabled"]
        first = 0
        if enabled != "Disabled":
            first = _VALID | (_PERSISTENT if enabled == "Continuous" else 0)
            first |= _EFI if wanted["BootSourceOverrideMode"] == "UEFI" else 0
        device = _DEVICES[wanted["BootSourceOverrideTarget"]] << 2
        self._machine.set_flags(bytes((first, device if first else 0, 0, 0, 0)), lasting=True)

    def restore(self) -> str:
        return POLICIES[self._machine.restore()]

    def set_restore(self, policy: str) -> None:
        self._machine.set_restore(POLICIES.index(policy))


def _boot(enabled: str, target: str, mode: str) -> dict[str, str]:
    return {
        "BootSourceOverrideEnabled": enabled,
        "BootSourceOverrideTarget": target,
        "BootSourceOverrideMode": mode,
    }
