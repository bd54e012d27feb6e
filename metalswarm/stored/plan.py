"""Plan of the last update, from the properties of `FleetPlan` that Pulumi passes to its provider or to the program."""

from collections.abc import Mapping
from typing import Any

from metalswarm.cluster.fleet_plan import NO_HOSTS, FleetPlan
from metalswarm.settings.codec import decode
from metalswarm.settings.spec import Fleet
from metalswarm.stored.formats import plan_format, refuse_newer_format
from metalswarm.stored.migrations.fleet_plan import plan_to_format_2


def read_plan(properties: Mapping[str, Any], current: Fleet = NO_HOSTS) -> FleetPlan:
    """Return the plan in inputs or outputs of any format.

    :param current: the present settings. They stand in for those that an old plan does not have.
    :raises PlanRefused: the format is newer than this version.
    """
    refuse_newer_format("the stack's state", plan_format(properties))
    return decode(FleetPlan, plan_to_format_2(properties, current))
