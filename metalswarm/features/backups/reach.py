"""The proof that the timer of each member can open each repository.

Hosts are set up at the same time, so a member and a keeper are tested by the one that finishes later.
"""

from metalswarm.context import Context
from metalswarm.errors import HostError, HostFault
from metalswarm.features.backups.peers import connect_briefly, lasting_hosts
from metalswarm.features.backups.plan import FEATURE
from metalswarm.features.backups.staging import program_of
from metalswarm.parallel import in_parallel
from metalswarm.settings.sections.volume_backups import BackupRole
from metalswarm.ssh.session import Ssh
from metalswarm.volumes.backups.backup_paths import FOLDER
from metalswarm.volumes.backups.repositories import BACKUP

_PROBE_SECONDS = 90


def prove_reach(ctx: Context, ssh: Ssh, role: BackupRole) -> None:
    """Test the connections from and to a host that has just been set up.

    :raises HostError: one does not work.
    """
    host, wanted = ssh.access.host, role.settings
    if wanted.url:
        cure = f"make {wanted.server} reachable from {host}; the timer takes a proxy only from /etc/environment"
        _probe(ssh, wanted.server, tester=host, next_step=cure)
        return
    pairs = [(host, keeper) for keeper in wanted.keepers if role.member and keeper != host]
    pairs += [(member, host) for member in ctx.fleet.clusters[role.cluster].hosts if role.keeps and member != host]
    in_parallel(lambda pair: _test_pair(ctx, *pair, tester=host, port=wanted.port), pairs)


def _test_pair(ctx: Context, member: str, keeper: str, *, tester: str, port: int) -> None:
    if not (_if_set_up(ctx, keeper) and (ssh := _if_set_up(ctx, member))):
        return
    try:
        cure = f"open port {port}/tcp of {keeper} for {member}, in the firewalls of both hosts and in the network"
        _probe(ssh, keeper, tester=tester, next_step=cure)
    except HostError as error:
        # A host that reboots or has failed must not hold up the others. `status` reports it.
        if error.fault is HostFault.COMMAND and _if_set_up(ctx, member) and _serves(ctx, keeper, tester):
            raise
        ctx.run.progress(f"{member}: its connection to the backups on {keeper} was not tested: {error.brief}")


def _if_set_up(ctx: Context, host: str) -> Ssh | None:
    """Return a connection if the host answers, and runs with the settings of this update."""
    role, access = FEATURE.spec(ctx.fleet, host), lasting_hosts(ctx, [host]).get(host)
    if role is None or access is None:
        return None
    settings = str(program_of(ctx, role, host).files[f"{FOLDER}/settings"])
    try:
        ssh = connect_briefly(ctx, access)
        return ssh if ssh.read(f"{FOLDER}/applied") == settings.encode() else None
    except HostError:
        return None


def _serves(ctx: Context, keeper: str, tester: str) -> bool:
    if not (ssh := _if_set_up(ctx, keeper)):
        return False
    try:
        _probe(ssh, keeper, tester=tester)
    except HostError:
        return False
    return True


def _probe(ssh: Ssh, place: str, *, tester: str, next_step: str = "") -> None:
    """Open a repository from a systemd unit, which has the environment and the limits of the timer."""
    job = ("job", f"probe-{place}-{tester}", str(_PROBE_SECONDS), "probe", place)
    what = f"its backup timer cannot open the repository on {place}"
    BACKUP.run(ssh, *job, what=what, next_step=next_step, timeout=_PROBE_SECONDS + 30)
