"""Redfish resources of a machine's BIOS settings (DSP0266, "Settings resource")."""

from collections.abc import Mapping
from typing import Any

from lab.machine.bios import Bios
from lab.redfish.behaviour import Behaviour
from lab.redfish.http import Reply, refusal

_CHOICES = {
    "LogicalProc": ("Enabled", "Disabled"),
    "ProcVirtualization": ("Enabled", "Disabled"),
    "NumaNodesPerSocket": ("1", "2", "4"),
}
_APPLY_TIME = "@Redfish.SettingsApplyTime"


def bios_documents(system: str, bios: Bios, behaviour: Behaviour) -> dict[str, dict[str, Any]]:
    """Return the documents of the current and the pending values, by path.

    :param system: path of the system.
    """
    path, current = f"{system}/Bios", bios.current()
    settings: dict[str, Any] = {"SettingsObject": {"@odata.id": f"{path}/Pending"}}
    settings |= {"SupportedApplyTimes": ["OnReset"]} if behaviour.apply_times else {}
    return {
        path: {"@odata.id": path, "Attributes": current, "@Redfish.Settings": settings},
        f"{path}/Pending": {"Attributes": (current if behaviour.lists_all_pending else {}) | bios.pending()},
    }


def change_bios(bios: Bios, behaviour: Behaviour, body: Mapping[str, Any]) -> Reply:
    """Store pending values, or refuse all of them."""
    if body.get(_APPLY_TIME) != ({"ApplyTime": "OnReset"} if behaviour.apply_times else None):
        return refusal(400, "Base.1.8.PropertyValueNotInList", f"{_APPLY_TIME} is missing or not supported")
    if behaviour.one_bios_change and bios.pending():
        return refusal(400, behaviour.one_bios_change, "Other values are pending")
    current, values = bios.current(), body.get("Attributes") or {}
    for name, value in values.items():
        if name not in current:
            return refusal(400, "Base.1.8.PropertyUnknown", f"{name} is no attribute")
        if type(value) is not type(current[name]) or value not in _CHOICES.get(name, (value,)):
            return refusal(400, "Base.1.8.PropertyValueNotInList", f"{value!r} is not allowed for {name}")
    bios.stage(values)
    return Reply(200, {})
