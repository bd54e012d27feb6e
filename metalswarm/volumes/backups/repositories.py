"""Commands for the backups of volumes. They run the script that the feature `backups` installs on each host."""

import re
from collections.abc import Callable, Collection, Mapping, Sequence
from functools import partial
from threading import Event
from typing import NamedTuple

from metalswarm.advice import on_host
from metalswarm.context import Context
from metalswarm.errors import HostError
from metalswarm.host.connection import connect_quietly
from metalswarm.host.script import HostScript
from metalswarm.parallel import in_parallel
from metalswarm.ssh.session import Ssh
from metalswarm.volumes.backups.backup_paths import SCRIPT
from metalswarm.volumes.backups.repository_faults import cure_at_url, showing_lock_waits
from metalswarm.volumes.decisions.snapshots import Catalog, Snapshot, owner_of, read_snapshots
from metalswarm.volumes.stock.copies import off_limits

BACKUP = HostScript("backup.sh", "", installed=SCRIPT)
"""The host's own copy, which may be that of an earlier release."""

_HEAD_START_SECONDS = 8


def read_log(host: str) -> str:
    """Return the advice for a failed command of the script."""
    log = on_host(host, 'journalctl -n 30 -u "metalswarm-backup*"')
    return f"correct that, and run the same command again. {log} shows the log"


def read_catalog(ctx: Context, cluster: str) -> Catalog:
    """Ask each keeper for its own repository, or the first manager that answers for the URL."""
    spec = ctx.fleet.clusters[cluster]
    if not (wanted := spec.backup.volumes):
        return Catalog()
    askers = {wanted.server: spec.managers} if wanted.url else {keeper: (keeper,) for keeper in wanted.keepers}
    return list_repositories(ctx, cluster, askers, partial(connect_quietly, ctx))


def list_repositories(
    ctx: Context, cluster: str, askers: Mapping[str, Sequence[str]], reach: Callable[[str], Ssh]
) -> Catalog:
    """List each place through the first of its hosts that succeeds."""
    answers = in_parallel(lambda place: _list_place(ctx, place, askers[place], reach), askers)
    found = {place: one for place, one in answers.items() if not isinstance(one, str)}
    return Catalog(
        tuple(sorted(one for place, (_, lines) in found.items() for one in read_snapshots(place, lines[0]))),
        {place: host for place, (host, _) in found.items()},
        {place: one for place, one in answers.items() if isinstance(one, str)},
        {place: "; ".join(lines[1:]) for place, (_, lines) in found.items() if lines[1:]},
        owner=owner_of(ctx.fleet.owner, cluster),
        siblings=frozenset(owner_of(ctx.fleet.owner, id_) for id_ in ctx.fleet.clusters if id_ != cluster),
    )


def _list_place(
    ctx: Context, place: str, hosts: Sequence[str], reach: Callable[[str], Ssh]
) -> tuple[str, list[str]] | str:
    """Return a host and its answer, or why there is none. Each failure can take 45 s, so the hosts try together."""
    usable = [host for host in hosts if not off_limits(ctx, host)]
    if not usable:
        return f"{hosts[0]} is {off_limits(ctx, hosts[0])}" if hosts else ""
    listings: dict[str, list[str]] = {}
    first_has_ended = Event()

    def ask(host: str) -> str:
        if host != usable[0]:
            first_has_ended.wait(_HEAD_START_SECONDS)
        try:
            if not listings:
                listings[host] = BACKUP.run(reach(host), "list", place, what="restic failed").splitlines()
        except HostError as error:
            return f"{error.what}: {error.seen}"
        finally:
            first_has_ended.set()
        return ""

    errors = [*in_parallel(ask, usable).values()] if usable[1:] else [ask(usable[0])]
    if listings:
        return min(listings.items(), key=lambda listing: usable.index(listing[0]))
    return next(filter(cure_at_url, errors), errors[-1])


class Attempt(NamedTuple):
    """A host's last attempt to back up a volume.

    :ivar since: time from which the host has to back it up; 0 if no backup is pending.
    """

    since: int = 0
    error: str = ""


def read_attempts(ctx: Context, host: str) -> dict[str, Attempt]:
    return parse_attempts(BACKUP.run(connect_quietly(ctx, host), "attempts", what="cannot read its volume backups"))


def parse_attempts(text: str) -> dict[str, Attempt]:
    """Parse the output of `backup.sh attempts`, which hosts of earlier releases print too."""
    # An error may have other line breaks, such as the carriage returns of a progress bar.
    lines = (re.sub(r"\s", " ", line) for line in text.split("\n") if line)
    return {name: Attempt(int(since), error.strip()) for name, since, error in (line.split(" ", 2) for line in lines)}


def back_up(ctx: Context, host: str, volumes: Collection[str]) -> None:
    """Back up volumes of a host to all places now."""
    try:
        run_job(ctx, connect_quietly(ctx, host), "now", *volumes, what=f"the backup of {', '.join(volumes)} failed")
    except HostError as error:
        own = (cluster.backup.volumes for cluster in ctx.fleet.clusters.values() if host in cluster.hosts)
        if any(wanted and wanted.url for wanted in own):
            error.next_step = cure_at_url(error.seen or "") or error.next_step
        raise


def fetch(ctx: Context, host: str, snapshot: Snapshot, directory: str) -> None:
    """Replace a directory of an existing volume by the verified files of a backup. A failure leaves nothing."""
    what = f"cannot restore volume {snapshot.volume} from {snapshot.place}"
    run_job(
        ctx, connect_quietly(ctx, host), "fetch", snapshot.volume, snapshot.place, snapshot.id, directory, what=what
    )


def run_job(ctx: Context, ssh: Ssh, *words: str, what: str, unit: str = "", script: HostScript = BACKUP) -> None:
    """Run a command in a unit, which ends an earlier one of the same name; default: the first two words."""
    seconds = ctx.fleet.deadlines.move
    job = ("job", unit or "-".join(words[:2]), f"{seconds:.0f}")
    with showing_lock_waits(ctx.run, ssh):
        script.run(ssh, *job, *words, what=what, next_step=read_log(ssh.access.host), timeout=seconds)
