"""The earlier backups of a cluster, when its keepers change.

A repository that is about to be erased or retired *hands over* the backups that no other one has. A new repository
*collects* those that former keepers still have, and is *filled* from the other keepers.
"""

from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, suppress
from dataclasses import dataclass

from metalswarm.context import Context
from metalswarm.errors import HostError, PlanRefused
from metalswarm.features.backups.history_plan import consent_to_drop, describe_backups, lacking, plan_fill
from metalswarm.features.backups.keys import keeper_login
from metalswarm.features.backups.peers import connect_briefly, known_hosts, lasting_hosts
from metalswarm.features.backups.plan import FEATURE
from metalswarm.features.backups.roles import is_in_service
from metalswarm.features.backups.staging import passwords_of, seeds_of, staged
from metalswarm.host.script import HostScript
from metalswarm.locks import cluster_lock
from metalswarm.model.volume import Binding
from metalswarm.parallel import in_parallel
from metalswarm.settings.access import Access
from metalswarm.settings.sections.volume_backups import BackupRole
from metalswarm.settings.spec import ClusterSpec, Fleet
from metalswarm.ssh.session import File, Ssh
from metalswarm.swarm.managers import ReachableManagers
from metalswarm.volumes.backups.backup_paths import FOLDER, REPOSITORY, STATE
from metalswarm.volumes.backups.repositories import BACKUP, list_repositories, run_job
from metalswarm.volumes.decisions.snapshots import Catalog, Snapshot, read_snapshots
from metalswarm.volumes.records.observe import read_bindings
from metalswarm.volumes.stock.copies import off_limits

CONFIG = f"{REPOSITORY}/config"
"""Every restic repository has this file."""
LOGIN, FORMER_LOGIN = f"{FOLDER}/htpasswd", f"{STATE}/htpasswd"
"""Either file proves that a host has had the secrets of a cluster. No other host is sent them."""
UNFILLED = f"{FOLDER}/unfilled"
"""Exists while the repository is new, and the update has not looked for earlier backups."""

_LIST_SECONDS = 300


def histories(ctx: Context, fleet: Fleet) -> Iterator[History]:
    """Yield one for each cluster with volume backups in a configuration."""
    for cluster in fleet.clusters.values():
        if cluster.backup.volumes and (role := FEATURE.spec(fleet, cluster.hosts[0])):
            yield History(ctx, cluster, role)


@dataclass(frozen=True)
class History:
    """The repositories of one cluster.

    :ivar role: of any of its hosts; it has their addresses and the number of the seed.
    """

    ctx: Context
    cluster: ClusterSpec
    role: BackupRole

    def is_on(self, ssh: Ssh) -> bool:
        """Return True if a host has a repository on its disk, and has taken part in the backups of this cluster."""
        config, *logins = ssh.read_all(CONFIG, LOGIN, FORMER_LOGIN)
        if config is None:
            return False
        return any(keeper_login(seed, self.cluster.id).encode() in logins for seed in seeds_of(self.ctx, self.role))

    def catalog(self) -> Catalog:
        """List the repositories that outlast this update."""
        wanted = self.role.settings
        hosts = lasting_hosts(self.ctx, wanted.keepers or self.cluster.managers)
        askers = {wanted.server: [*hosts]} if wanted.url else {keeper: [keeper] for keeper in hosts}
        return list_repositories(self.ctx, self.cluster.id, askers, lambda host: connect_briefly(self.ctx, hosts[host]))

    def locked(self, host: str) -> AbstractContextManager[None]:
        deadline = self.ctx.run.deadline(self.ctx.fleet.deadlines.move)
        return cluster_lock("backup history", self.cluster.id, host=host, deadline=deadline)

    def hand_over(self, ssh: Ssh) -> None:
        """Copy the backups that only this host has to all other repositories, and check that they have arrived.

        :raises PlanRefused: some are still only there, and `limits.drop_backups` does not name the host.
        """
        host, wanted = ssh.access.host, self.role.settings
        with self.locked(host):
            try:
                holdings = self._holdings(ssh)
            except HostError as error:
                self.check_dispensable(host, error.brief)
                return
            if not holdings:
                return
            catalog = self.catalog()
            if not (unique := lacking(holdings, catalog.snapshots, wanted)):
                return
            failures = [failure for place in catalog.asked if (failure := self._send(ssh, place, unique))]
            arrived = self.catalog().snapshots if catalog.asked else ()
            if left := lacking(unique, arrived, wanted):
                self._refuse(
                    host,
                    f"only this host has {describe_backups(left)}, and no other repository has accepted a copy",
                    seen="; ".join([*failures, *catalog.gaps]) or "no other repository is in service",
                    cure=self._cure(host, catalog.asked),
                )

    def check_dispensable(self, host: str, seen: str) -> None:
        """Refuse to lose a repository that cannot be read, unless each bound volume has a backup in another one."""
        if not self.cluster.has_stacks:
            return  # it has only the cluster's state, of which the leader takes a new backup
        with ReachableManagers(self.ctx, "", peers=self.cluster.hosts).open(None) as manager:
            bindings = read_bindings(manager[0]) if manager else None
        if bindings is None:
            # Chosen keepers have the same backups.
            is_covered = self.role.settings.chosen and self.catalog().asked.keys() - {host}
            uncovered = [] if is_covered else ["any volume, because no manager lists them"]
        else:
            uncovered = sorted(self._uncovered(host, bindings))
        if uncovered:
            what = f"its backup repository cannot be read, and may have the last backup of {', '.join(uncovered)}"
            self._refuse(host, what, seen=seen, cure=f"bring {host} and its repository back into service")

    def _uncovered(self, silent: str, bindings: Mapping[str, Binding]) -> Collection[str]:
        """Return the volumes without a backup in another repository. With chosen keepers, they get one first."""
        wanted = self.role.settings

        def find() -> dict[str, str]:
            catalog = self.catalog()
            due = {name: one for name, one in bindings.items() if name not in wanted.excluded}
            return {name: one.host for name, one in due.items() if not catalog.current(name, one.copy)}

        if not (homes := find()) or not wanted.chosen:
            return homes
        for host, access in known_hosts(self.ctx, sorted({*homes.values()} - {silent})).items():
            volumes = sorted(name for name in homes if homes[name] == host)
            self.ctx.run.progress(f"{host}: backing up {', '.join(volumes)}, because {silent} does not answer")
            with suppress(HostError):  # it also fails if only the silent keeper gets no backup
                run_job(self.ctx, connect_briefly(self.ctx, access), "now", *volumes, what="the backup failed")
        abandoned = self.ctx.fleet.limits.abandon
        return [name for name, host in find().items() if f"{host}/{name}" not in abandoned]

    def collect(self) -> None:
        """Make the former keepers hand over. One that does not answer does so when its own settings change."""
        fleet, keepers = self.ctx.fleet, self.role.settings.keepers
        hosts = lasting_hosts(self.ctx, (name for name in fleet.hosts if is_in_service(fleet, name)))
        holders = in_parallel(lambda name: self.holder(hosts[name]), sorted(hosts.keys() - keepers))
        for ssh in filter(None, holders.values()):
            self.hand_over(ssh)

    def collect_from_strays(self) -> None:
        """Do the same for nodes of the swarm that are in no pool. After a lost state, no resource removes them."""
        ctx = self.ctx
        unused = {name for name, host in ctx.fleet.unmanaged.items() if not (host.blank or off_limits(ctx, name))}
        if not (forgotten := {name for name in unused if not ctx.saved_host_key(name)}):
            return
        with ReachableManagers(ctx, "", peers=tuple(lasting_hosts(ctx, self.cluster.hosts))).open(None) as manager:
            nodes = manager[1].nodes if manager else ()
        for name in sorted(forgotten.intersection(node.host for node in nodes)):
            if ssh := self.holder(ctx.access(name)):
                self.hand_over(ssh)

    def holder(self, access: Access) -> Ssh | None:
        """Return a connection if the host answers, and has a repository of this cluster."""
        with suppress(HostError):
            ssh = connect_briefly(self.ctx, access)
            if self.is_on(ssh):
                return ssh
        return None

    def fill(self, ssh: Ssh) -> list[str]:
        """Give a new keeper the backups of the others. Return warnings: it repeats a failed copy by itself."""
        host, wanted = ssh.access.host, self.role.settings
        earlier = [keeper for keeper in wanted.keepers if keeper != host and self._may_have_backups(keeper)]
        with self.locked(host):
            catalog = self.catalog()
        sources = plan_fill(catalog, host, wanted)
        silent = [keeper for keeper in earlier if keeper not in catalog.asked]
        lists = dict.fromkeys(silent, "") | {keeper: _id_lines(snapshots) for keeper, snapshots in sources.items()}
        if lists:
            ssh.write_all([File(f"{STATE}/lacks/{keeper}", text, 0o600) for keeper, text in lists.items()])
        warnings = [f"copies the earlier backups of {keeper} when that host answers again" for keeper in silent]
        for keeper, snapshots in sources.items():
            self.ctx.run.progress(f"{host}: copying {describe_backups(snapshots)} from {keeper}")
        return warnings + self._start_fill(ssh) if sources else warnings

    def _start_fill(self, ssh: Ssh) -> list[str]:
        if self.ctx.fleet.limits.restore:
            BACKUP.run(ssh, "fill_later")
            return ["copies the earlier backups in the background, so that the restore need not wait"]
        try:
            run_job(self.ctx, ssh, "fill", what="cannot copy the earlier backups, and tries again every hour")
        except HostError as error:
            return [error.brief]
        return []

    def _may_have_backups(self, keeper: str) -> bool:
        """Return False for a keeper that is new too."""
        if not (access := known_hosts(self.ctx, [keeper]).get(keeper)):
            return bool(off_limits(self.ctx, keeper))
        if not lasting_hosts(self.ctx, [keeper]):
            return False
        try:
            config, unfilled = connect_briefly(self.ctx, access).read_all(CONFIG, UNFILLED)
        except HostError:
            return True
        return config is not None and unfilled is None

    def _staged(self, ssh: Ssh, snapshots: Sequence[Snapshot] = ()) -> AbstractContextManager[HostScript]:
        passwords = "".join(f"{password}\n" for password in passwords_of(self.ctx, self.role))
        return staged(self.ctx, ssh, self.role, "history", passwords=passwords, snapshots=_id_lines(snapshots))

    def _holdings(self, ssh: Ssh) -> list[Snapshot]:
        with self._staged(ssh) as script:
            listing = script.run(ssh, "holdings", what="restic failed", timeout=_LIST_SECONDS)
        return [*read_snapshots(ssh.access.host, listing)]

    def _send(self, ssh: Ssh, place: str, snapshots: Sequence[Snapshot]) -> str:
        """Return why the copy has failed; empty after a success."""
        self.ctx.run.progress(f"{ssh.access.host}: copying {describe_backups(snapshots)} to {place}")
        try:
            with self._staged(ssh, snapshots) as script:
                run_job(self.ctx, ssh, "send", place, what=f"the copy to {place} failed", script=script)
        except HostError as error:
            self.ctx.run.progress(f"{ssh.access.host}: {error.brief}")
            return error.brief
        return ""

    def _cure(self, host: str, places: Collection[str]) -> str:
        if places:
            port = "" if self.role.settings.url else f" at port {self.role.settings.port}/tcp"
            return f"check that {' or '.join(places)} has free space, and that {host} reaches it{port}"
        if self.role.settings.chosen:
            others = " or ".join(keeper for keeper in self.role.settings.keepers if keeper != host)
            return f"bring {others} back into service" if others else "add a second host in an update of its own first"
        key = f"clusters.{self.cluster.name}.backup.volumes.to"
        return f"bring another repository in {key} into service; a new one may need an update of its own first"

    def _refuse(self, host: str, what: str, *, seen: str, cure: str) -> None:
        limits = self.ctx.fleet.limits
        if host not in limits.drop_backups:
            raise PlanRefused(what, host=host, seen=seen, next_step=f"{cure}. {consent_to_drop(limits, [host])}")
        self.ctx.run.progress(f"{host}: {what}; given up (limits.drop_backups)")


def _id_lines(snapshots: Sequence[Snapshot]) -> str:
    return "".join(f"{id_}\n" for id_ in sorted({snapshot.id for snapshot in snapshots}))
