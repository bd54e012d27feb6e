"""Volumes that are best kept on one host, because their application stops when it loses any of them. No I/O."""

from collections.abc import Mapping
from typing import Any

from metalswarm.compose.services.volumes import consumers_in, mounts_in


def find_related(stacks: Mapping[str, Mapping[str, Any]]) -> dict[str, frozenset[str]]:
    """Return for each volume the volumes of its Docker stack. The members of a replicated database are left out.

    :param stacks: results of `docker stack config` by stack.
    """
    related: dict[str, frozenset[str]] = {}
    for stack, normal in stacks.items():
        written = {volume for consumer in consumers_in(stack, normal) for volume in consumer.written}
        together = frozenset(written - _replicated(stack, normal))
        related |= {volume: together | related.get(volume, frozenset()) for volume in together}
    return related


def _replicated(stack: str, normal: Mapping[str, Any]) -> set[str]:
    """Return the volumes that several services with the same image mount at the same path, each service its own."""
    by_use: dict[tuple[str, str], set[str]] = {}
    for service in (normal.get("services") or {}).values():
        for mount in mounts_in(stack, normal, service):
            if mount.kind == "volume" and not mount.read_only:
                by_use.setdefault((service.get("image", ""), mount.target), set()).add(mount.source)
    return {volume for volumes in by_use.values() if len(volumes) > 1 for volume in volumes}
