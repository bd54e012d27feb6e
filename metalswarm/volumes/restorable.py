"""The question whether a backup can replace a volume, so that no advice offers to give that volume up."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, replace

from metalswarm.context import Context
from metalswarm.volumes.doubts import Doubt, give_up, restore_by_hand
from metalswarm.volumes.repositories import read_catalog
from metalswarm.volumes.spec import Binding


@dataclass(frozen=True)
class Backups:
    """The answers of the repositories.

    :ivar volumes: those with a backup of the bound copy.
    :ivar silent: places that may have a backup of the others.
    """

    volumes: tuple[str, ...] = ()
    silent: frozenset[str] = frozenset()

    def caveat(self, host: str) -> str:
        """Return the end of a sentence about a volume of this host, of which no backup was found."""
        places = ", ".join(sorted(self.silent - {host}))
        return f"; {places} could not be asked, and MAY HAVE A BACKUP" if places else ""


def find_backups(ctx: Context, cluster: str, bindings: Mapping[str, Binding]) -> Backups:
    spec = ctx.fleet.clusters.get(cluster)
    if not (bindings and spec and spec.backup.volumes):
        return Backups()
    catalog = read_catalog(ctx, cluster)
    saved = tuple(name for name, binding in bindings.items() if catalog.current(name, binding.copy))
    return Backups(saved, frozenset(catalog.silent))


def offer_backups(
    ctx: Context, cluster: str, bindings: Mapping[str, Binding], doubts: Mapping[str, Doubt]
) -> dict[str, Doubt]:
    """Advise a restore instead of an empty start for the volumes that are gone from their hosts."""
    missing = {name: bindings[name] for name, doubt in doubts.items() if doubt.missing and name in bindings}
    advised = dict(doubts)
    backups = find_backups(ctx, cluster, missing)
    for name in missing.keys() - backups.volumes:
        advised[name] = replace(doubts[name], why=doubts[name].why + backups.caveat(bindings[name].host))
    for name in backups.volumes:
        doubt, host = doubts[name], bindings[name].host
        advised[name] = replace(
            doubt,
            cure=doubt.cure.replace(restore_by_hand(host), f"run `metalswarm volume restore {name} --time latest`"),
            choices=tuple(choice for choice in doubt.choices if choice != give_up([host], [name])),
        )
    return advised
