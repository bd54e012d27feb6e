"""Tinkerbell's resources: `Hardware`, and the `Machine` with the address of its BMC."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from metalswarm.lists.rows import Row, flatten

__all__ = ["hardware_rows"]

# Titles that the other lists have.
_TITLES = {
    "spec.interfaces.dhcp.hostname": "hostname",
    "spec.interfaces.dhcp.ip.address": "ip",
    "spec.interfaces.dhcp.mac": "mac",
}
_BMC_TITLES = {"spec.connection.host": "bmc_address", "spec.connection.providerOptions.redfish.port": "redfish_port"}


def hardware_rows(resources: Mapping[str, Mapping[str, Any]]) -> tuple[Row, ...]:
    """Return a row for each `Hardware`.

    :param resources: of all kinds, by their place in the file.
    """
    flat = {place: flatten(data) for place, data in resources.items()}
    bmcs = {one.get("metadata.name"): one for one in flat.values() if _is(one, "Machine")}
    rows = []
    for place, one in flat.items():
        if _is(one, "Hardware"):
            values = {_TITLES.get(title, title): texts for title, texts in one.items()}
            if name := values.pop("metadata.name", ()):
                values.setdefault("hostname", name)
            bmc = bmcs.get(one.get("spec.bmcRef.name", ()), {})
            values |= {title: bmc[key] for key, title in _BMC_TITLES.items() if key in bmc}
            rows.append(Row(place, values))
    return tuple(rows)


def _is(resource: Mapping[str, tuple[str, ...]], kind: str) -> bool:
    return resource.get("kind") == (kind,)
