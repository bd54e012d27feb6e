"""The restore of a cluster: choice of its backups, the checks before the first change, and the order of the steps."""

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field
from pathlib import Path

from metalswarm.commands.cluster_backup import recover
from metalswarm.commands.cluster_backup.backup import BackupKind, Label, raft_age, read_label
from metalswarm.commands.cluster_backup.former import FormerVoter, decide_former, voter_addresses
from metalswarm.consul.state import observe_files
from metalswarm.context import Context
from metalswarm.errors import HostError, PlanRefused
from metalswarm.host.connection import connect
from metalswarm.local.manual import manual
from metalswarm.machine.observe import is_off
from metalswarm.settings.spec import HostFacts
from metalswarm.ssh.session import Ssh
from metalswarm.stored.host_records import HostRecords
from metalswarm.swarm.contents import is_empty
from metalswarm.swarm.managers import ReachableManagers

_LOOK_SECONDS = 15.0


@dataclass(frozen=True)
class Backup:
    """A file from `metalswarm backup`."""

    label: Label
    sealed: bytes = field(repr=False)

    @classmethod
    def read(cls, path: Path) -> Backup:
        sealed = path.read_bytes()
        return cls(read_label(sealed), sealed)


@dataclass(frozen=True)
class Restore:
    """The steps of a restore.

    :ivar forget: former managers and Consul servers whose host records are deleted.
    :ivar unknown: addresses of those that are not in the inventory.
    """

    backups: tuple[Backup, ...]
    forget: tuple[str, ...] = ()
    unknown: tuple[str, ...] = ()

    def lines(self) -> Iterator[str]:
        """Describe what the operator confirms besides the backups."""
        if self.forget:
            yield f"the next update that uses them erases these hosts without starting them: {', '.join(self.forget)}"
        if self.unknown:
            yield (
                f"not checked, because they are not in the inventory: {', '.join(self.unknown)}. Before an update uses "
                'them, delete their host records, as "All managers lost" in '
                f"{manual('failures/lost-cluster.md')} explains"
            )


def newest_backups(folder: Path, owner: str, cluster: str) -> list[Backup]:
    """Return the newest backup of Consul, and that of the swarm.

    :param cluster: its id.
    :raises PlanRefused: one of them is missing.
    """
    found = []
    for kind in BackupKind:
        files = map(Backup.read, sorted(folder.glob(f"{cluster}-{kind}-*.backup"), reverse=True))
        newest = next((one for one in files if (one.label.owner, one.label.cluster) == (owner, cluster)), None)
        if newest is None:
            raise PlanRefused(
                f"{folder} has no {kind} backup of {cluster}",
                next_step=f'name a file after the cluster. Without a backup, follow "All managers lost" in '
                f"{manual('failures/lost-cluster.md')}",
            )
        found.append(newest)
    return found


def plan_restore(ctx: Context, cluster: str, backups: Sequence[Backup]) -> Restore:
    """Look at the cluster and at the former managers and Consul servers. Changes nothing.

    :raises PlanRefused: a backup does not fit, its host is not prepared, or the old cluster may still run.
    """
    contents = [recover.open_backup(ctx, cluster, one.sealed, one.label.kind) for one in backups]
    founders = [one.label.host for one in backups if one.label.kind is BackupKind.SWARM]
    for host in founders:
        _refuse_unprepared(ctx, cluster, host)
        recover.refuse_living_swarm(ctx, cluster, host)
    if not founders and len(ctx.fleet.clusters[cluster].hosts) > 1:
        return Restore(tuple(backups))  # a running cluster goes back to earlier data
    addresses = frozenset().union(*map(voter_addresses, (one.label.kind for one in backups), contents, strict=True))
    inventory = (*ctx.fleet.unmanaged.values(), *ctx.fleet.hosts.values())
    known = {ctx.fleet.clusters[cluster].access_of(facts).address: facts for facts in inventory}
    members = {host for spec in ctx.fleet.clusters.values() for host in spec.hosts}
    former = [facts for address, facts in known.items() if address in addresses and facts.name not in members]
    forget = decide_former([_observe(ctx, facts) for facts in former])
    return Restore(tuple(backups), forget, tuple(sorted(addresses - known.keys())))


def restore(
    ctx: Context, cluster: str, plan: Restore, records: HostRecords, *, ask_key: Callable[[], str] = str
) -> Iterator[str]:
    """Carry out the plan, and yield a line for each restored backup.

    :param ask_key: see :func:`metalswarm.commands.cluster_backup.recover.restore_swarm`.
    """
    for host in plan.forget:
        records.forget(host)
    for one in plan.backups:
        if one.label.kind is BackupKind.CONSUL:
            asked = recover.restore_consul(ctx, cluster, one.sealed)
            yield f"Consul of {ctx.fleet.clusters[cluster].name} was restored through {asked}"
        else:
            swarm = recover.restore_swarm(ctx, cluster, one.label.host, one.sealed, ask_key=ask_key)
            yield f"{one.label.host} is the only manager of the swarm {swarm}"


def _refuse_unprepared(ctx: Context, cluster: str, host: str) -> None:
    """Name the host that the swarm's backup needs, unless it runs as a manager, or a swarm is in use."""
    spec = ctx.fleet.clusters[cluster]
    if host in spec.managers and _connect(ctx, ctx.fleet.hosts[host]):
        return
    with ReachableManagers(ctx, cluster).open(None) as found:
        if found and not (len(found[1].nodes) == 1 and is_empty(found[0], has_proxy=bool(spec.https))):
            return
    raise PlanRefused(
        f"the swarm can be restored only on {host}, where its backup was taken",
        seen=f"{host} does not answer over SSH" if host in spec.managers else f"{host} is no manager of {spec.name}",
        next_step=f'create an empty cluster on {host} alone, as "All managers lost" in '
        f"{manual('failures/lost-cluster.md')} explains. Another server can take the name and the address of {host}",
    )


def _observe(ctx: Context, facts: HostFacts) -> FormerVoter:
    if ssh := _connect(ctx, facts):
        return FormerVoter(facts.name, True, has_raft=raft_age(ctx, ssh) is not None or observe_files(ssh).formed)
    off = bool(facts.bmc and not facts.lost and is_off(ctx, facts.bmc))
    return FormerVoter(facts.name, off=off, blank=facts.blank, lost=facts.lost)


def _connect(ctx: Context, facts: HostFacts) -> Ssh | None:
    """Return None for a host that does not let us in, or must not be contacted."""
    if facts.hold or facts.lost:
        return None
    try:
        return connect(ctx, facts.name, _LOOK_SECONDS)
    except HostError as error:
        ctx.run.progress(f"{facts.name}: {error.what}")
        return None
