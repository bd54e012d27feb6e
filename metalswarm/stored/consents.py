"""The used consents in a stack's state, which all workstations share. No I/O.

`UsedConsents` is the last resource of the program, so only an update without a failure changes it. Pulumi's deletions
come even later: that update has succeeded once they are gone from the state. `FleetPlan` then keeps the result.
"""

from collections.abc import Mapping
from dataclasses import replace
from typing import Any

from metalswarm.cluster.consents import Used, after_success
from metalswarm.cluster.fleet_plan import is_dropped
from metalswarm.settings.spec import Fleet
from metalswarm.stored.resource import PLAN, StoredResource
from metalswarm.stored.state import State

RECOVERED = "recovered_consents"
"""Output of `FleetPlan` after a lost state: the used consents that the swarms knew."""


def stored_consents(state: State) -> dict[str, int]:
    """Return the consents that are used up."""
    if "used_consents" not in state.plan_inputs:  # formats up to 6
        return used_by_unknown_update(state.fleet, {}) if state.fleet else {}
    used = {name: int(number) for name, number in state.plan_inputs["used_consents"].items()}
    later = [plan.outputs.get(RECOVERED, {}) for plan in state.of_kind(PLAN)]
    for last in state.of_kind("UsedConsents"):
        if set(map(_label, state.ours)).isdisjoint(last.inputs.get("deletions", ())):
            later.append(last.inputs.get("consents", {}))
    for name, number in (item for consents in later for item in consents.items()):
        used[name] = max(int(number), used.get(name, 0))
    return used


def used_by_unknown_update(last: Fleet, used: Used) -> dict[str, int]:
    """Count an update as a success if the state does not tell.

    Formats up to 6 do not store whether `blank` came from `defaults`, so both are assumed.
    """
    inherited = replace(last, blank_by_default=last.blank_by_default or (*last.hosts, *last.unmanaged))
    return after_success(inherited, used) | after_success(last, used)


def pending_deletions(state: State, fleet: Fleet) -> list[str]:
    """Return the resources that Pulumi deletes at the end of an update with these settings."""

    def is_unwanted(kind: str, inputs: Mapping[str, Any]) -> bool:
        if "host" in inputs:
            host = fleet.hosts.get(inputs["host"])
            return host is None or is_dropped(fleet, host, kind)
        if "cluster" in inputs:
            cluster = fleet.clusters.get(inputs["cluster"])
            return cluster is None or (kind == "DockerStacks" and not cluster.has_stacks)
        return False

    return sorted({_label(resource) for resource in state.ours if is_unwanted(resource.kind, resource.inputs)})


def _label(resource: StoredResource) -> str:
    return f"{resource.kind} {resource.id}"
