"""Number of the format in which this version stores its data, and the refusal of a newer one."""

from collections.abc import Mapping
from typing import Any

from metalswarm.errors import PlanRefused

FORMAT = 7
"""Raise it when an older version would misread new data. :mod:`metalswarm.stored.migrations` lists the formats."""

FORMAT_KEY = "format"
"""Key of the number in the inputs of `FleetPlan`, and in a line of the journal."""

LAST_UNNUMBERED = 6
"""Data without a number has this format or an older one."""

UPGRADE = "run `git pull` and `.venv/bin/pip install -r requirements.txt` in the project"


def plan_format(plan: Mapping[str, Any]) -> int:
    """Return the format of the last update.

    :param plan: stored inputs of `FleetPlan`.
    """
    return int(plan.get(FORMAT_KEY, LAST_UNNUMBERED))


def refuse_newer_format(subject: str, number: int) -> None:
    """Refuse data that this version may misread.

    The error is no `SettingsError`, because many callers continue without data that they cannot read.

    :raises PlanRefused: with the command that upgrades Metalswarm.
    """
    if number > FORMAT:
        raise PlanRefused(
            f"{subject} has format {number}, but this version of Metalswarm reads only formats up to {FORMAT}; "
            "nothing was touched",
            next_step=UPGRADE,
        )
