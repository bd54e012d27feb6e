"""Volumes that `backup.volumes` names, compared with those of the Docker stacks."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from metalswarm.compose.objects import object_name
from metalswarm.settings.problems import Problems
from metalswarm.settings.spec import ClusterSpec

__all__ = ["check_backup_names"]


def check_backup_names(cluster: ClusterSpec, normal: Mapping[str, Mapping[str, Any]], problems: Problems) -> None:
    """Refuse a name that is meant for a Docker stack of the settings, but is none of its volumes.

    Other names may belong to services that were deployed by hand.

    :param normal: results of `docker stack config` by stack.
    """
    if not (wanted := cluster.backup.volumes):
        return
    known = {
        object_name(stack, "volumes", key, document): key
        for stack, document in normal.items()
        for key in document.get("volumes") or ()
    }
    prefixes = tuple(f"{stack}_" for stack in normal)
    similar = {_simplified(name) for name in (*known, *known.values())}
    for key, names in (("exclude", wanted.exclude), ("dump", [one.partition("/")[0] for one in wanted.dump])):
        for name in names:
            if name not in known and (name.startswith(prefixes) or _simplified(name) in similar):
                path = ("clusters", cluster.name, "backup", "volumes", key)
                problems.add(path, "is not a volume of the Docker stacks", ", ".join(sorted(known)), value=name)


def _simplified(name: str) -> str:
    return name.lower().replace("-", "_").replace(".", "_")
