"""Tinkerbell's resources: `Hardware`, and the `Machine` with the address of its BMC."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from metalswarm.commands.importers.rows import Row, flatten

__all__ = ["hardware_rows"]

_NAMESPACE = "metadata.namespace"
# Titles that the other lists have.
_TITLES = {
    "spec.interfaces.dhcp.hostname": "hostname",
    "spec.interfaces.dhcp.ip.address": "ip",
    "spec.interfaces.dhcp.mac": "mac",
}
_BMC_TITLES = {
    "spec.connection.host": "bmc_address",
    "spec.connection.providerOptions.redfish.port": "redfish_port",
    "spec.connection.providerOptions.redfish.systemName": "redfish_system",
}
_IPMI_PORTS = ("spec.connection.providerOptions.ipmitool.port", "spec.connection.port")


def hardware_rows(resources: Mapping[str, Mapping[str, Any]]) -> tuple[Row, ...]:
    """Return a row for each `Hardware`.

    :param resources: of all kinds, by their place in the file.
    """
    flat = {place: flatten(data) for place, data in resources.items()}
    bmcs = {(one.get(_NAMESPACE), one.get("metadata.name")): one for one in flat.values() if _is(one, "Machine")}
    rows = []
    for place, one in flat.items():
        if _is(one, "Hardware"):
            values = {_TITLES.get(title, title): texts for title, texts in one.items()}
            if name := values.pop("metadata.name", ()):
                values.setdefault("hostname", name)
            wanted = one.get("spec.bmcRef.name", ())
            named = {space: machine for (space, own), machine in bmcs.items() if own == wanted}
            bmc = named.get(one.get(_NAMESPACE), {})
            # A resource without a namespace gets one when it is applied.
            if len(named) == 1 and None in (*named, one.get(_NAMESPACE)):
                (bmc,) = named.values()
            values |= {title: bmc[key] for key, title in _BMC_TITLES.items() if key in bmc}
            port = next((bmc[key] for key in _IPMI_PORTS if bmc.get(key, ("0",)) != ("0",)), ())
            if port and not {"redfish_port", "redfish_system"} & values.keys():
                values["bmc_port"] = port
            rows.append(Row(place, values))
    return tuple(rows)


def _is(resource: Mapping[str, tuple[str, ...]], kind: str) -> bool:
    return resource.get("kind") == (kind,)
