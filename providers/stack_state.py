"""Resources of the stack, which the engine does not show to a provider."""

from __future__ import annotations

import json
import subprocess
from collections.abc import Iterable
from contextlib import suppress
from functools import cache

from metalswarm.errors import SettingsError
from metalswarm.providers.pulumi_cli import ask_pulumi
from metalswarm.providers.selected import full_name
from metalswarm.providers.unsaved import unsaved

__all__ = ["find_empty", "has_swarm"]


def find_empty(owner: str, clusters: Iterable[str]) -> frozenset[str]:
    """Return the ids of the clusters that no host had joined before this run.

    Return none of them if the state cannot be read or is incomplete.

    :param owner: `project/stack`.
    """
    members = None if unsaved.earlier(owner) else _members(owner)
    return frozenset() if members is None else frozenset(clusters) - {cluster for _, cluster in members}


def has_swarm(owner: str, cluster: str) -> bool:
    """Return False if a cluster is known to have no swarm to lose: none was formed, or its deletion has begun.

    :param cluster: its id.
    """
    killed = unsaved.earlier(owner).values()
    if nodes := [one for one in killed if one.kind == "SwarmNode" and one.props.get("cluster") == cluster]:
        return not any(one.operation == "delete" for one in nodes)
    members = _members(owner)
    return members is None or ("SwarmNode", cluster) in members


@cache
def _members(owner: str) -> frozenset[tuple[str, str]] | None:
    """Return type and cluster id of the resources that make hosts members. None if the state cannot be read."""
    with suppress(OSError, subprocess.SubprocessError, ValueError, SettingsError):
        state = json.loads(ask_pulumi("stack", "export", "--stack", full_name(owner.rpartition("/")[2])))
        kinds = ((one["type"].rpartition(":")[2], one) for one in state["deployment"].get("resources") or ())
        return frozenset(
            (kind, str(one["inputs"].get("cluster"))) for kind, one in kinds if kind in ("ConsulMember", "SwarmNode")
        )
    return None
