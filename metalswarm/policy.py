"""Facts about an update for policies of Pulumi: the settings, and the hosts that it reinstalls."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from metalswarm.cluster.fleet_plan import FleetPlan
from metalswarm.settings.codec import decode
from metalswarm.settings.spec import Fleet

__all__ = ["REINSTALLS", "Update", "read_update"]

REINSTALLS = "reinstalls"
"""Input of the resource `FleetPlan`."""


@dataclass(frozen=True)
class Update:
    """A planned update.

    :ivar stack: its name.
    :ivar fleet: the settings, with `hosts` and `clusters`.
    :ivar reinstalled: hosts whose system is installed again, which erases their disks.
    """

    stack: str
    fleet: Fleet
    reinstalled: tuple[str, ...] = ()


def read_update(type_: str, properties: Mapping[str, Any]) -> Update | None:
    """Return the update that a policy checks. None for all resources but one, so that each rule runs once.

    :param type_: `args.resource_type` of the policy.
    :param properties: `args.props`.
    """
    if not type_.endswith(":FleetPlan"):
        return None
    fleet = decode(FleetPlan, dict(properties)).fleet
    return Update(fleet.stack, fleet, tuple(properties.get(REINSTALLS) or ()))
