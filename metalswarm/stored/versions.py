"""Version of Metalswarm that wrote a state. An older one lacks the guards of the newer one, so it changes nothing."""

import re
from collections.abc import Mapping
from functools import cache
from importlib.metadata import PackageNotFoundError, version
from typing import Any

from metalswarm.errors import PlanRefused
from metalswarm.stored.formats import UPGRADE
from metalswarm.stored.state import State

VERSION_KEY = "release"
"""Input of `FleetPlan` with the version of the package. No diff compares it."""

# Like 0.5.0.post1954+g0ae1c1bdc, with the number of commits and the commit.
_VERSION = re.compile(r"(?P<number>\d+(?:\.\d+)*)(?:\.post(?P<commits>\d+))?[^+]*(?:\+g(?P<commit>[0-9a-f]{7}))?")
# This code has more commits before it. A lower number comes from a shallow clone, or from an archive without history.
_FEWEST_COMMITS = 2376


@cache
def this_version() -> str:
    """Return the version of the package. A checkout that is only on Python's path has none, and is never compared."""
    try:
        return version("metalswarm")
    except PackageNotFoundError:
        return ""


def downgrade_refusal(plan: Mapping[str, Any], consent: str) -> str:
    """Return why this version must not update a stack; otherwise an empty string.

    :param plan: the stored inputs of `FleetPlan`.
    :param consent: the value of `limits.downgrade`.
    """
    written, running = str(plan.get(VERSION_KEY, "")), this_version()
    if _is_newer(written, running) and consent != f"{written} to {running}":
        edit = f"`limits.downgrade: {written} to {running}`"
        return f"{_describe(written)}. If you are going back on purpose, set {edit} in the stack file instead"
    if written != running and consent.partition(" to ")[0] == running != "":
        return (
            f"this update returns to Metalswarm {running}, so `limits.downgrade` would allow a second downgrade\n"
            "  next: remove `limits.downgrade` from the stack file"
        )
    return ""


def refuse_newer_state(state: State, consent: str) -> None:
    """Refuse a destroy, or a command that writes, if a newer version wrote the state.

    :param consent: the value of `limits.downgrade`.
    """
    if newer_state_warning(state) and (refusal := downgrade_refusal(state.plan_inputs, consent)):
        what, _, next_step = refusal.partition("\n  next: ")
        raise PlanRefused(what, next_step=next_step)


def newer_state_warning(state: State) -> str:
    """Return a warning if a newer version wrote the state."""
    written = str(state.plan_inputs.get(VERSION_KEY, ""))
    return _describe(written) if _is_newer(written, this_version()) else ""


def _describe(written: str) -> str:
    return (
        f"Metalswarm {written} made the last update, but this is the older {this_version()}, which may undo its "
        f"changes and lacks its guards\n  next: {UPGRADE}"
    )


def _is_newer(written: str, running: str) -> bool:
    first, second = _VERSION.match(written), _VERSION.match(running)
    # A shallow clone counts fewer commits for the same one.
    if not (first and second) or (first["commit"] and first["commit"] == second["commit"]):
        return False
    (number, commits), (own_number, own_commits) = _order(first), _order(second)
    return number > own_number or (number == own_number and commits > own_commits >= _FEWEST_COMMITS)


def _order(parts: re.Match[str]) -> tuple[list[int], int]:
    return [*map(int, parts["number"].split("."))], int(parts["commits"] or 0)
