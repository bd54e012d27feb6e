"""The used consents in a stack's state, which all workstations share. No I/O.

`UsedConsents` is the last resource of the program, so only an update without a failure changes it. Pulumi's deletions
come even later: that update has succeeded once they are gone from the state. `FleetPlan` then keeps the result.
"""

from collections.abc import Mapping
from dataclasses import replace
from typing import Any

from metalswarm.cluster.consents import Used, after_success
from metalswarm.cluster.fleet_plan import is_dropped
from metalswarm.settings.codec import unpack
from metalswarm.settings.secrets.saved_secrets import OURS
from metalswarm.settings.spec import Fleet

RECOVERED = "recovered_consents"
"""Output of `FleetPlan` after a lost state: the used consents that the swarms knew."""


def stored_consents(state: Mapping[str, Any]) -> dict[str, int]:
    """Return the consents that are used up.

    :param state: output of `pulumi stack export`.
    """
    resources = _resources(state)
    inputs = {kind: one["inputs"] for (kind, _), one in resources.items()}
    plan, last = inputs.get("FleetPlan", {}), inputs.get("UsedConsents", {})
    if "used_consents" not in plan:
        settings = plan.get("settings")
        return used_by_unknown_update(unpack(Fleet, settings), {}) if isinstance(settings, str) and settings else {}
    used = {name: int(number) for name, number in plan["used_consents"].items()}
    later = [
        (one.get("outputs") or {}).get(RECOVERED, {}) for (kind, _), one in resources.items() if kind == "FleetPlan"
    ]
    if not {f"{kind} {id_}" for kind, id_ in resources}.intersection(last.get("deletions", ())):
        later.append(last.get("consents", {}))
    for name, number in (item for consents in later for item in consents.items()):
        used[name] = max(int(number), used.get(name, 0))
    return used


def used_by_unknown_update(last: Fleet, used: Used) -> dict[str, int]:
    """Count an update as a success if the state does not tell, as with earlier releases.

    Those did not store whether `blank` came from `defaults`, so both are assumed.
    """
    inherited = replace(last, blank_by_default=last.blank_by_default or (*last.hosts, *last.unmanaged))
    return after_success(inherited, used) | after_success(last, used)


def pending_deletions(state: Mapping[str, Any], fleet: Fleet) -> list[str]:
    """Return the resources that Pulumi deletes at the end of an update with these settings."""

    def is_unwanted(kind: str, inputs: Mapping[str, Any]) -> bool:
        if "host" in inputs:
            host = fleet.hosts.get(inputs["host"])
            return host is None or is_dropped(fleet, host, kind)
        if "cluster" in inputs:
            cluster = fleet.clusters.get(inputs["cluster"])
            return cluster is None or (kind == "DockerStacks" and not cluster.has_stacks)
        return False

    return sorted(f"{kind} {id_}" for (kind, id_), one in _resources(state).items() if is_unwanted(kind, one["inputs"]))


def _resources(state: Mapping[str, Any]) -> dict[tuple[str, str], Mapping[str, Any]]:
    """Return Metalswarm's resources by type and id."""
    resources = (state.get("deployment") or {}).get("resources") or ()
    return {
        (one["type"].removeprefix(OURS), one.get("id", "")): {"inputs": {}, **one}
        for one in resources
        if one["type"].startswith(OURS)
    }
