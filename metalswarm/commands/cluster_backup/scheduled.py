"""The backups of a cluster's state that its leading manager has put into the repositories of the volume backups."""

import json
from collections.abc import Callable, Iterable, Iterator
from dataclasses import replace
from datetime import UTC, datetime
from functools import partial
from pathlib import Path
from typing import NamedTuple

from metalswarm.commands.cluster_backup.backup import LARGEST, BackupKind, Label, write_backup
from metalswarm.context import Context
from metalswarm.errors import HostError
from metalswarm.features.backups.history import History
from metalswarm.features.backups.plan import FEATURE
from metalswarm.features.backups.sealing import ClusterState, StateKeys
from metalswarm.host.connection import connect_quietly
from metalswarm.parallel import in_parallel
from metalswarm.ssh.session import Ssh
from metalswarm.stored.host_records import HostRecords
from metalswarm.swarm.managers import ReachableManagers
from metalswarm.volumes.backups.backup_paths import SCRIPT
from metalswarm.volumes.backups.repositories import BACKUP, list_repositories
from metalswarm.volumes.decisions.snapshots import owner_of
from metalswarm.volumes.stock.copies import off_limits

_SECONDS = 330


class Offer(NamedTuple):
    """A snapshot that claims to have the state of a swarm. Any member may have written it."""

    taken: int
    swarm: str
    place: str
    id: str


def read_offers(place: str, listing: str, owner: str) -> Iterator[Offer]:
    for entry in json.loads(listing) or ():
        kind, _, swarm = entry.get("hostname", "").partition(".")
        if kind == "cluster-state" and f"metalswarm={owner}" in (entry.get("tags") or ()):
            yield Offer(int(datetime.fromisoformat(entry["time"]).timestamp()), swarm, place, entry["id"])


def choose_state(
    offers: Iterable[Offer], owner: str, download: Callable[[Offer], ClusterState | None]
) -> ClusterState | None:
    """Return the newest backup that a manager has signed. Its signed time counts, so an old one cannot pass as new."""
    for offer in sorted(offers, reverse=True):
        state = download(offer)
        if state and (state.owner, state.swarm, state.taken) == (owner, offer.swarm, offer.taken):
            return state
    return None


def fetch_scheduled(ctx: Context, cluster: str, folder: Path, records: HostRecords) -> None:
    """Write the newest scheduled backup into the folder, as `metalswarm backup` does.

    Those of the running swarm are left out, because a restore replaces that swarm.
    """
    spec, owner = ctx.fleet.clusters[cluster], owner_of(ctx.fleet.owner, cluster)
    if not ((role := FEATURE.spec(ctx.fleet, spec.managers[0])) and role.state):
        return
    wanted, keys = role.settings, StateKeys.derive(ctx.credentials.seeds(), cluster, role.state)
    strays = {} if wanted.url else _keepers_in_no_pool(History(ctx, spec, role), records)
    askers = {wanted.server: spec.hosts} if wanted.url else {host: (host,) for host in (*wanted.keepers, *strays)}

    def reach(host: str) -> Ssh:
        return strays.get(host) or connect_quietly(ctx, host)

    catalog = list_repositories(ctx, cluster, askers, reach)
    for gap in catalog.gaps:
        ctx.run.progress(gap)
    with ReachableManagers(ctx, cluster).open(None) as found:
        running = found[1].swarm if found else ""
    sources = {place: reach(host) for place, host in catalog.asked.items()}
    offers = [
        offer
        for place, ssh in sources.items()
        for offer in read_offers(place, BACKUP.run(ssh, "list", place).splitlines()[0], owner)
        if offer.swarm != running
    ]
    if state := choose_state(offers, owner, lambda offer: _download(ctx, sources[offer.place], offer, keys)):
        taken = f"{datetime.fromtimestamp(state.taken, UTC):%Y-%m-%dT%H:%M:%S.%fZ}"
        label = partial(Label, ctx.fleet.owner, cluster, host=state.host, taken=taken)
        write_backup(ctx, folder, label(BackupKind.CONSUL), state.consul)
        write_backup(ctx, folder, label(BackupKind.SWARM, swarm=state.swarm), state.raft)


def _keepers_in_no_pool(history: History, records: HostRecords) -> dict[str, Ssh]:
    """Find the workers that have left their pools for a restore. Only their records have their keys."""
    ctx = history.ctx
    names = [name for name, facts in ctx.fleet.unmanaged.items() if not (facts.blank or off_limits(ctx, name))]
    keys = records.host_keys(names, {})
    holders = in_parallel(lambda name: history.holder(replace(ctx.access(name), host_key=keys[name])), keys)
    return {name: ssh for name, ssh in holders.items() if ssh}


def _download(ctx: Context, ssh: Ssh, offer: Offer, keys: StateKeys) -> ClusterState | None:
    def read(name: str) -> bytes:
        words = (SCRIPT, "state_file", offer.place, offer.id, name)
        return ssh.script('exec bash "$@"', *words, timeout=_SECONDS, longest=LARGEST).raw

    try:
        state, why = keys.open(read("content"), read("signature")), "no manager has signed it with the present keys"
    except HostError as error:
        state, why = None, error.brief
    if state is None:
        ctx.run.progress(f"{offer.place}: the backup {offer.id[:8]} of the cluster's state is not used: {why}")
    return state
