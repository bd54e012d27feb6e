"""Secret inputs and outputs of Metalswarm's resources in the output of `pulumi stack export`."""

import json
from collections.abc import Mapping
from typing import Any

OURS = "pulumi-python:dynamic/metalswarm:"
"""Beginning of the type of each resource that has a provider in Metalswarm."""

# Source: Pulumi, sdk/go/common/resource/sig.
_SIGNATURE, _SECRET = "4dabf18193072939515e22adb298388d", "1b47061264138c4ac30d75fd1eb44270"
_SIDES = ("inputs", "outputs")


def has_secrets(state: Mapping[str, Any]) -> bool:
    """Return True if the state has secret settings, which only an export with `--show-secrets` shows."""
    ours = (one for one in (state.get("deployment") or {}).get("resources") or () if one["type"].startswith(OURS))
    return any(_is_secret(value) for one in ours for side in _SIDES for value in (one.get(side) or {}).values())


def revealed(state: Mapping[str, Any], decrypted: Mapping[str, Any]) -> dict[str, Any]:
    """Return the state with plain values in Metalswarm's resources. Other resources keep their secrets.

    :param decrypted: the export with `--show-secrets`.
    """
    others = [one for one in state["deployment"]["resources"] if not one["type"].startswith(OURS)]
    ours = [_plain(one) for one in decrypted["deployment"].get("resources") or () if one["type"].startswith(OURS)]
    return {**state, "deployment": {**state["deployment"], "resources": [*others, *ours]}}


def _is_secret(value: Any) -> bool:
    return isinstance(value, Mapping) and value.get(_SIGNATURE) == _SECRET


def _plain(value: Any) -> Any:
    if _is_secret(value):
        return _plain(json.loads(value["plaintext"]))
    if isinstance(value, Mapping):
        return {key: _plain(member) for key, member in value.items()}
    return [*map(_plain, value)] if isinstance(value, list) else value
