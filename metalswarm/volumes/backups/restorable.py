"""The question whether a backup can replace a volume, so that no advice offers to give that volume up."""

from collections.abc import Mapping
from dataclasses import dataclass, field, replace

from metalswarm.context import Context
from metalswarm.model.volume import Binding
from metalswarm.volumes.backups.repositories import read_catalog
from metalswarm.volumes.decisions.doubts import Doubt, give_up, restore_by_hand


@dataclass(frozen=True)
class Backups:
    """The answers of the repositories.

    :ivar newest: time of the last backup of each bound copy that has one, by volume.
    :ivar silent: places that may have a backup of the others.
    """

    newest: Mapping[str, str] = field(default_factory=dict)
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
    saved = {name: catalog.current(name, binding.copy) for name, binding in bindings.items()}
    newest = {name: snapshots[-1].time for name, snapshots in saved.items() if snapshots}
    return Backups(newest, frozenset(catalog.silent))


def offer_backups(
    ctx: Context, cluster: str, bindings: Mapping[str, Binding], doubts: Mapping[str, Doubt]
) -> dict[str, Doubt]:
    """Advise a restore instead of an empty start for the volumes that are gone from their hosts."""
    missing = {name: bindings[name] for name, doubt in doubts.items() if doubt.missing and name in bindings}
    advised = dict(doubts)
    backups = find_backups(ctx, cluster, missing)
    for name in missing.keys() - backups.newest.keys():
        advised[name] = replace(doubts[name], why=doubts[name].why + backups.caveat(bindings[name].host))
    for name, time in backups.newest.items():
        doubt, host = doubts[name], bindings[name].host
        advised[name] = replace(
            doubt,
            why=f"{doubt.why}; its newest backup is from {time}",
            cure=doubt.cure.replace(restore_by_hand(host), f"run `metalswarm volume restore {name} --time latest`"),
            choices=tuple(choice for choice in doubt.choices if choice != give_up([host], [name])),
        )
    return advised
