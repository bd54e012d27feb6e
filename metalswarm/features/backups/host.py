"""The volume backups on a host: restic, the timers, and the repository of a keeper.

The guards keep an update from losing backups with the host that has them. Each raises PlanRefused.
"""

import re
from collections.abc import Collection
from contextlib import ExitStack
from urllib.parse import urlsplit

from metalswarm.advice import on_host
from metalswarm.cluster.rollout_state.plan import keepers_in_turn
from metalswarm.context import Context
from metalswarm.docker.data import data_folder
from metalswarm.errors import HostError, HostFault
from metalswarm.features.backups.files import UNVERIFIED, commands_of
from metalswarm.features.backups.history import CONFIG, FORMER_LOGIN, LOGIN, UNFILLED, History, histories
from metalswarm.features.backups.login import read_login
from metalswarm.features.backups.peers import Erasures, connect_briefly, known_hosts
from metalswarm.features.backups.plan import gets_history
from metalswarm.features.backups.reach import prove_reach
from metalswarm.features.backups.roles import is_in_service
from metalswarm.features.backups.scripts import SCRIPTS
from metalswarm.features.backups.staging import passwords_of, program_of, staged
from metalswarm.features.contract import OnHost
from metalswarm.host.installation import files_of, install_missing, missing_commands, observe_program
from metalswarm.host.program import ProgramState
from metalswarm.host.script import HostScript
from metalswarm.host.service import unit_files
from metalswarm.locks import cluster_lock
from metalswarm.parallel import in_parallel
from metalswarm.settings.access import Access
from metalswarm.settings.sections.docker import DATA_ROOT
from metalswarm.settings.sections.volume_backups import BackupRole
from metalswarm.settings.spec import Fleet
from metalswarm.ssh.session import File, Ssh
from metalswarm.volumes.backups.backup_paths import FOLDER, REPOSITORY, SCRIPT
from metalswarm.volumes.backups.repositories import BACKUP, read_log
from metalswarm.volumes.stock.copies import off_limits

_FOREIGN = "the repository has another password"


class Host(OnHost[BackupRole, ProgramState]):
    def observe(self) -> ProgramState:
        if self.spec is None:
            return ProgramState(self.change.expected and bool(self.ssh.read(SCRIPT)))
        state = observe_program(self.ssh, program_of(self.ctx, self.spec, self.host))
        if not state.exists or state.faults:
            return state
        faults = BACKUP.run(self.ssh, "observe", what="cannot read its volume backups", next_step=read_log(self.host))
        return ProgramState(True, tuple(faults.splitlines()))

    def prepare(self) -> None:
        """Open a URL while the timer still has its working settings."""
        if not (role := self.spec):
            return
        try:
            install_programs(self.ctx, self.ssh, role)
        except HostError as error:
            if error.fault is HostFault.NOT_READY:
                cluster = self.ctx.fleet.clusters[role.cluster].name
                off = f"To go without volume backups, set `clusters.{cluster}.backup.volumes: none` in the stack file"
                error.next_step = f"{error.next_step}. {off}" if error.next_step else off
            raise
        if role.settings.url:
            with staged(self.ctx, self.ssh, role, "trial") as script:
                self._open(role, script)

    def apply(self) -> str:
        if self.spec:
            self._install(self.spec)
        else:
            self._remove()
        return ""

    def verify(self) -> None:
        if not (role := self.spec):
            return
        self._prove_reach(role)
        history = History(self.ctx, self.ctx.fleet.clusters[role.cluster], role)
        if self.ssh.read(UNFILLED) is not None:
            history.collect()
            if self.change.first:
                history.collect_from_strays()
            if role.keeps:
                self.warnings = [*self.warnings, *history.fill(self.ssh)]
        may_have_kept = self.change.doubt or self.change.old is None or self.change.old.keeps
        if may_have_kept and not role.keeps and history.is_on(self.ssh):
            self._retire(history)
        self.ssh.remove(UNFILLED, UNVERIFIED)

    def before_drain(self) -> None:
        """Hand over the backups of a host that leaves, while the keepers' firewalls still admit it."""
        if self.spec is None:
            guard_host(self.ctx, self.access)

    def before_silent_removal(self, silence: str) -> None:
        """Judge a leaving keeper that has fallen silent since :meth:`before_update`, perhaps between two updates."""
        ctx, host, role = self.ctx, self.host, self.change.old
        if not (role and role.keeps):
            return
        if is_in_service(ctx.fleet, host) or off_limits(ctx, host) or host in ctx.shared(Erasures).dispensable:
            return
        for history in histories(ctx, ctx.fleet):
            if history.cluster.id == role.cluster:
                history.check_dispensable(host, silence)

    @classmethod
    def before_update(cls, ctx: Context, old: Fleet, erased: Collection[str]) -> None:
        guard_update(ctx, old, erased)

    @classmethod
    def before_erase(cls, ctx: Context, access: Access) -> None:
        erasures = ctx.shared(Erasures)
        erasures.pending.add(access.host)
        if access.host not in erasures.cleared:
            guard_host(ctx, access)

    def _install(self, role: BackupRole) -> None:
        if self.change.old and self.change.old.cluster != role.cluster:
            guard_host(self.ctx, self.access, role.cluster)
        marks = [UNVERIFIED]
        if gets_history(self.change.old, role) or (role.keeps and self.ssh.read(CONFIG) is None):
            marks.append(UNFILLED)
        # Only written, because `backup.sh start` reloads systemd, and a keeper must open its repository before that.
        program = program_of(self.ctx, role, self.host)
        self.ssh.write_all([*(File(path, "", 0o600) for path in marks), *files_of(program), *unit_files(program.units)])
        if role.keeps:
            self._open(role, BACKUP)
        self.ctx.shared(Erasures).pending.discard(self.host)
        self._run("start")
        if not role.member:  # it may have left the cluster
            self._run("discard", self._docker_root())

    def _remove(self) -> None:
        """End the backups. The repository stays on the disk, but nothing lists it any more."""
        erasures = self.ctx.shared(Erasures)
        held = [history for history in histories(self.ctx, self.ctx.fleet) if history.is_on(self.ssh)]
        for history in held:
            if self.host in erasures.pending:
                history.hand_over(self.ssh)
            elif self.host not in (*history.cluster.hosts, *history.role.settings.keepers):
                self._retire(history)
            # Otherwise the configuration still has the host: the stack is destroyed, or `before_erase` follows.
        config, login = self.ssh.read_all(CONFIG, LOGIN)
        if config and login:
            self.ssh.write(FORMER_LOGIN, login, mode=0o600)
        with ExitStack() as locks:
            for history in held:  # the removal would end a copy that a new keeper has asked for
                locks.enter_context(history.locked(self.host))
            # The scripts of earlier releases leave the copies of the volumes if Docker Engine has stopped.
            self.ssh.write_all([File(f"{FOLDER}/{name}", text, 0o600) for name, text in SCRIPTS.items()])
            self._run("remove", self._docker_root())
        if self.host in erasures.pending:
            erasures.cleared.add(self.host)

    def _retire(self, history: History) -> None:
        """Hand over a repository that is no longer used, unless a new one is yet to come and collect its backups."""
        old = self.change.old
        expects_successor = old is None or {*history.role.settings.to} - {*old.settings.to}
        if expects_successor and is_in_service(self.ctx.fleet, self.host) and not history.catalog().asked:
            return
        history.hand_over(self.ssh)

    def _prove_reach(self, role: BackupRole) -> None:
        try:
            prove_reach(self.ctx, self.ssh, role)
        except HostError as error:
            if not self.ctx.fleet.limits.restore:
                raise
            # The restore may need this host, and can use another repository.
            self.warnings = [*self.warnings, str(error)]

    def _open(self, role: BackupRole, script: HostScript) -> None:
        """Create the repository, or give it the password of this seed. Two hosts must not create the same one."""
        ctx, seconds = self.ctx, self.ctx.fleet.deadlines.job
        given = read_login(ctx.credentials, role.settings.credentials).variables.get("RESTIC_PASSWORD", "")
        _, *revoked = passwords_of(ctx, role)
        place = role.settings.server or self.host
        with cluster_lock("backup repository", place, host=self.host, deadline=ctx.run.deadline(seconds)):
            try:
                self.warnings = script.run(
                    self.ssh,
                    "open",
                    stdin="\n".join([given, *revoked, ""]),
                    timeout=seconds,
                    what=f"cannot open the backup repository on {place}",
                    next_step="check `to` and `credentials` under `backup.volumes`",
                ).splitlines()
            except HostError as error:
                if str(error.seen).endswith(_FOREIGN):
                    raise foreign_repository(ctx.fleet, role, self.host) from error
                raise

    def _docker_root(self) -> str:
        return data_folder(self.ssh, DATA_ROOT).path

    def _run(self, verb: str, *arguments: str) -> None:
        what, seconds = f"cannot {verb} its volume backups", self.ctx.fleet.deadlines.job
        BACKUP.run(self.ssh, verb, *arguments, what=what, next_step=read_log(self.host), timeout=seconds)


def foreign_repository(fleet: Fleet, role: BackupRole, host: str) -> HostError:
    """Advise a repository of its own. Deleting this one, or sharing its password, could harm its owner."""
    url, cluster = role.settings.url, fleet.clusters[role.cluster].name
    if url:
        own = _url_beside(url, f"{fleet.owner.rpartition('/')[2]}-{role.cluster}")
        cure = f"set `clusters.{cluster}.backup.volumes.to: {own}` in the stack file, or another unused URL"
    else:
        cure = f"run {on_host(host, f'mv -T --backup=numbered {REPOSITORY} {REPOSITORY}.former')}, which keeps it"
    return HostError(
        f"the backup repository at {url or REPOSITORY} belongs to another stack or cluster, and was not changed",
        fault=HostFault.COMMAND,
        host=host,
        seen=f"it exists, and the password from the seed and the id of {cluster} does not open it",
        next_step=f"{cure}. Only if {cluster} replaces a lost cluster and needs its backups, add that cluster's "
        "password as RESTIC_PASSWORD=... to the secret that `backup.volumes.credentials` names",
    )


def _url_beside(url: str, name: str) -> str:
    has_path = urlsplit("//" + url.partition("//")[2]).path.strip("/")
    return f"{url.rstrip('/')}-{name}" if has_path else url + name


# restic for the format of the repository, rclone for `--cache-objects`.
_OLDEST = {"restic": (0, 14), "rclone": (1, 54)}


def install_programs(ctx: Context, ssh: Ssh, role: BackupRole) -> None:
    """Install the missing programs, and refuse those that are too old."""
    names = commands_of(role)
    install_missing(ctx, ssh, missing_commands(ssh, names))
    for name in names:
        if name in _OLDEST:
            check_version(ssh.access.host, name, ssh.run([name, "version"]).stdout)


def check_version(host: str, program: str, output: str) -> None:
    version = output.strip().partition("\n")[0]
    major, minor = _OLDEST[program]
    if tuple(map(int, re.findall(r"\d+", version)[:2])) < (major, minor):
        raise HostError(
            f"volume backups need {program} {major}.{minor} or newer",
            fault=HostFault.NOT_READY,
            host=host,
            seen=version,
            next_step=f"install a newer {program} as /usr/local/bin/{program}",
        )


def guard_update(ctx: Context, old: Fleet, erased: Collection[str]) -> None:
    """Save the backups of the hosts that will be erased, while all keepers still run with the old configuration."""
    # Each of these hands over when its turn has come, and the other one has a repository.
    ctx.shared(Erasures).pending.update({*erased} - keepers_in_turn(ctx.fleet, erased).keys())
    continued = {history.cluster.id for history in histories(ctx, ctx.fleet)}
    for history in histories(ctx, old):
        if history.cluster.id in continued:
            _guard_cluster(ctx, history, erased)


def _guard_cluster(ctx: Context, history: History, erased: Collection[str]) -> None:
    keepers = history.role.settings.keepers
    leaving = [keeper for keeper in keepers if not is_in_service(ctx.fleet, keeper)]
    hosts = known_hosts(ctx, sorted({*erased, *leaving}))

    def guard(host: str) -> None:
        try:
            ssh = connect_briefly(ctx, hosts[host])
            has_repository = history.is_on(ssh)
        except HostError as error:
            if host in keepers:
                history.check_dispensable(host, error.brief)
                ctx.shared(Erasures).dispensable.add(host)
            return
        if has_repository and host in erased:  # a host that only leaves hands over later, also to new keepers
            history.hand_over(ssh)

    in_parallel(guard, hosts)


def guard_host(ctx: Context, access: Access, stays_in: str = "") -> None:
    """Save the backups of a host that leaves or is erased now. The other guards judge a silent one.

    :param stays_in: id of a cluster whose backups the host goes on with.
    """
    for history in histories(ctx, ctx.fleet):
        if history.cluster.id != stays_in and (ssh := history.holder(access)):
            history.hand_over(ssh)
