"""The question whether a backup can replace a volume, so that no advice offers to give that volume up."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace

from metalswarm.context import Context
from metalswarm.volumes.doubts import Doubt, give_up, restore_by_hand
from metalswarm.volumes.repositories import read_catalog
from metalswarm.volumes.spec import Binding


def backed_up(ctx: Context, cluster: str, bindings: Mapping[str, Binding]) -> list[str]:
    """Return the volumes of which a repository has a backup of the bound copy."""
    spec = ctx.fleet.clusters.get(cluster)
    if not (bindings and spec and spec.backup.volumes):
        return []
    catalog = read_catalog(ctx, cluster)
    return [name for name, binding in bindings.items() if catalog.current(name, binding.copy)]


def offer_backups(
    ctx: Context, cluster: str, bindings: Mapping[str, Binding], doubts: Mapping[str, Doubt]
) -> dict[str, Doubt]:
    """Advise a restore instead of an empty start for the volumes that are gone from their hosts."""
    missing = {name: bindings[name] for name, doubt in doubts.items() if doubt.missing and name in bindings}
    advised = dict(doubts)
    for name in backed_up(ctx, cluster, missing):
        doubt, host = doubts[name], bindings[name].host
        advised[name] = replace(
            doubt,
            cure=doubt.cure.replace(restore_by_hand(host), f"run `metalswarm volume restore {name} --time latest`"),
            choices=tuple(choice for choice in doubt.choices if choice != give_up([host], [name])),
        )
    return advised
