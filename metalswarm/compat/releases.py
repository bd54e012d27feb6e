"""The release that wrote a state. An older one lacks the guards of the newer one, so it changes nothing."""

import re
from collections.abc import Mapping
from functools import cache
from importlib.metadata import PackageNotFoundError, version
from typing import Any

from metalswarm.errors import PlanRefused

RELEASE = "release"
"""The input of `FleetPlan` with the version of the package. No diff compares it."""

# Like 0.5.0.post1954+g0ae1c1bdc, with the number of commits and the commit.
_VERSION = re.compile(r"(?P<release>\d+(?:\.\d+)*)(?:\.post(?P<commits>\d+))?[^+]*(?:\+g(?P<commit>[0-9a-f]{7}))?")
# This code has more commits before it. A lower number comes from a shallow clone, or from an archive without history.
_FEWEST_COMMITS = 2376


@cache
def this_release() -> str:
    """Return the version of the package. A checkout that is only on Python's path has none, and is never compared."""
    try:
        return version("metalswarm")
    except PackageNotFoundError:
        return ""


def downgrade_refusal(plan: Mapping[str, Any], consent: str) -> str:
    """Return why this release must not update a stack; otherwise an empty string.

    :param plan: the stored inputs of `FleetPlan`.
    :param consent: the value of `limits.downgrade`.
    """
    written, running = str(plan.get(RELEASE, "")), this_release()
    if _is_newer(written, running) and consent != f"{written} to {running}":
        edit = f"`limits.downgrade: {written} to {running}`"
        return f"{_describe(written)}. If you are going back on purpose, set {edit} in the stack file instead"
    if written != running and consent.partition(" to ")[0] == running != "":
        return (
            f"this update returns to Metalswarm {running}, so `limits.downgrade` would allow a second downgrade\n"
            "  next: remove `limits.downgrade` from the stack file"
        )
    return ""


def refuse_newer_state(state: Mapping[str, Any], consent: str) -> None:
    """Refuse a destroy, or a command that writes, if a newer release wrote this output of `pulumi stack export`.

    :param consent: the value of `limits.downgrade`.
    """
    if newer_state_warning(state) and (refusal := downgrade_refusal(_plan_in(state), consent)):
        what, _, next_step = refusal.partition("\n  next: ")
        raise PlanRefused(what, next_step=next_step)


def newer_state_warning(state: Mapping[str, Any]) -> str:
    """Return a warning if a newer release wrote this output of `pulumi stack export`."""
    written = str(_plan_in(state).get(RELEASE, ""))
    return _describe(written) if _is_newer(written, this_release()) else ""


def _plan_in(state: Mapping[str, Any]) -> Mapping[str, Any]:
    resources = (state.get("deployment") or {}).get("resources") or ()
    return next((one.get("inputs") or {} for one in resources if one["type"].endswith(":FleetPlan")), {})


def _describe(written: str) -> str:
    return (
        f"Metalswarm {written} made the last update, but this is the older {this_release()}, which may undo its "
        "changes and lacks its guards\n  next: run `git pull` and `.venv/bin/pip install -r requirements.txt` in the "
        "project"
    )


def _is_newer(written: str, running: str) -> bool:
    first, second = _VERSION.match(written), _VERSION.match(running)
    # A shallow clone counts fewer commits for the same one.
    if not (first and second) or (first["commit"] and first["commit"] == second["commit"]):
        return False
    (release, commits), (own_release, own_commits) = _order(first), _order(second)
    return release > own_release or (release == own_release and commits > own_commits >= _FEWEST_COMMITS)


def _order(parts: re.Match[str]) -> tuple[list[int], int]:
    return [*map(int, parts["release"].split("."))], int(parts["commits"] or 0)
