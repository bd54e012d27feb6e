"""Identify LED of a system or its chassis (DSP0268: ComputerSystem, Chassis)."""

from collections.abc import Mapping
from typing import Any

from metalswarm.bmc.errors import advice, failure
from metalswarm.bmc.redfish.connection import RedfishConnection, patch
from metalswarm.bmc.redfish.http import is_sendable
from metalswarm.bmc.redfish.systems import link_to
from metalswarm.errors import BmcFault

_ACTIVE, _LED = "LocationIndicatorActive", "IndicatorLED"
_BY_HAND = "switch the LED on the BMC's web page {page}"


def set_identify(connection: RedfishConnection, system: str, *, on: bool) -> None:
    """Light the LED until it is turned off, or turn it off.

    :param system: path of the host's system.
    :raises BmcError: COMMAND: the BMC has no such LED, or refuses the change.
    """
    path, resource = system, connection.get(system).json()
    if not _changes(resource, on=on) and (chassis := link_to(resource, "Links", "Chassis")):
        path, resource = chassis, connection.get(chassis).json()
    by_hand = advice(_BY_HAND, connection.address)
    refused = None
    for change in _changes(resource, on=on):

        def read(change: Mapping[str, Any] = change) -> tuple[Mapping[str, Any], str, str]:
            tag = connection.get(path).headers.get("etag", "")
            return change, path, tag if is_sendable(tag) else ""

        answer = patch(connection, "identify LED", read, [])
        if answer.ok:
            return
        refused = connection.refusal(answer, "refuses to switch the identify LED")
        refused.next_step = by_hand
    raise refused or failure(
        connection.address,
        BmcFault.COMMAND,
        "shows no identify LED",
        seen=f"{path} has neither {_ACTIVE} nor {_LED}",
        next_step=by_hand,
    )


def _changes(resource: Mapping[str, Any], *, on: bool) -> list[dict[str, Any]]:
    """List the changes to try. The older property has two values for "on", and many BMCs take only one of them."""
    changes: list[dict[str, Any]] = [{_ACTIVE: on}] if _ACTIVE in resource else []
    if _LED in resource:
        changes += [{_LED: value} for value in (("Blinking", "Lit") if on else ("Off",))]
    return changes
