"""The resources that earlier updates have made. In a preview, the engine does not mention those that it will delete."""

from __future__ import annotations

import json
import subprocess

from metalswarm.providers import process
from metalswarm.providers.pulumi_cli import ask_pulumi
from metalswarm.providers.selected import full_name
from metalswarm.providers.unsaved import unsaved
from metalswarm.rollout.unfinished import Built, Resource

__all__ = ["read_built"]

_TYPE = "pulumi-python:dynamic/metalswarm:"


def read_built(owner: str) -> Built:
    """Read the state and the journal of killed runs.

    :param owner: `project/stack`.
    """
    killed = tuple(Resource(one.host, one.kind, one.props) for one in unsaved.earlier(owner).values() if one.host)
    try:
        state = json.loads(ask_pulumi("stack", "export", "--stack", full_name(owner.rpartition("/")[2])))
    except (OSError, subprocess.SubprocessError, ValueError):
        process.warn(
            "`pulumi stack export` failed, so this preview may omit removals that an earlier update did not finish"
        )
        return Built(None, killed)
    stored = (
        Resource(str(props["host"]), one["type"].removeprefix(_TYPE), props)
        for one in (state["deployment"] or {}).get("resources") or ()
        if one["type"].startswith(_TYPE) and "host" in (props := one.get("outputs") or {})
    )
    return Built(tuple(stored), killed)
