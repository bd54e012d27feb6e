"""The plans of Docker stacks in the state. Pulumi shows them only to their own resource, and not to the program."""

from __future__ import annotations

import json
from typing import Any

from metalswarm.runtime.command import saved_state


def read_last_plans(owner: str, cluster: str) -> dict[str, Any]:
    """Return the plans of a cluster's last update, by Docker stack.

    :param owner: `project/stack`.
    :raises SettingsError: the state cannot be read.
    """
    stored = _stored_plans(saved_state.read_state(owner), cluster)
    if not isinstance(stored, str):  # encrypted, because it holds a secret setting
        stored = _stored_plans(saved_state.read_revealed_state(owner), cluster)
    return dict(json.loads(stored))


def _stored_plans(state: dict[str, Any], cluster: str) -> Any:
    for resource in (state.get("deployment") or {}).get("resources") or ():
        inputs = resource.get("inputs") or {}
        if resource["type"].endswith(":DockerStacks") and inputs.get("cluster") == cluster:
            return inputs.get("plan") or "{}"
    return "{}"
