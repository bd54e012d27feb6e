"""Commands for the backups of volumes. They run the script that the feature `backups` installs on each host."""

from __future__ import annotations

import re
from collections.abc import Collection

from metalswarm.advice import on_host
from metalswarm.context import Context
from metalswarm.errors import HostError, HostFault
from metalswarm.ssh.session import Ssh
from metalswarm.volumes.census import in_parallel
from metalswarm.volumes.copies import connect, off_limits
from metalswarm.volumes.snapshots import Catalog, Snapshot, read_snapshots

__all__ = [
    "FOLDER",
    "SCRIPT",
    "back_up",
    "fetch",
    "parse_attempts",
    "read_attempts",
    "read_catalog",
    "run_job",
    "run_script",
]

FOLDER = "/etc/metalswarm-backup"
SCRIPT = f"{FOLDER}/backup.sh"

_NOT_FOUND = 127


def run_script(ssh: Ssh, *words: str, what: str, next_step: str = "", stdin: str = "", timeout: float = 60) -> str:
    """Run a command of the script, and return its output.

    :param what, next_step: for the error.
    """
    done, host = ssh.run(["bash", SCRIPT, *words], stdin=stdin, timeout=timeout, check=False), ssh.access.host
    if done.rc == _NOT_FOUND:
        next_step = "run `pulumi up --refresh`, which sets up the backups"
    if done.rc:
        seen = re.sub(r"//[^/@ ]*:[^/@ ]*@", "//", "; ".join(done.stderr.strip().splitlines()[-4:]))
        log = on_host(host, 'journalctl -n 30 -u "metalswarm-backup*"')
        next_step = next_step or f"correct that, and run the same command again. {log} shows the log"
        raise HostError(what, fault=HostFault.COMMAND, host=host, seen=seen or "it was stopped", next_step=next_step)
    return done.stdout


def read_catalog(ctx: Context, cluster: str) -> Catalog:
    """Ask each keeper for its own repository, or the first manager that answers for the URL."""
    spec = ctx.fleet.clusters[cluster]
    if not (wanted := spec.backup.volumes):
        return Catalog()

    def ask(place: str) -> tuple[str, list[str]] | str:
        why = ""
        for host in spec.managers if wanted.url else (place,):
            try:
                if not (reason := off_limits(ctx, host)):
                    return host, run_script(connect(ctx, host), "list", place, what="restic failed").splitlines()
                why = why or f"{host} is {reason}"
            except HostError as error:
                why = f"{error.what}: {error.seen}"
        return why

    answers = in_parallel(ask, wanted.keepers or [wanted.server])
    found = {place: one for place, one in answers.items() if not isinstance(one, str)}
    return Catalog(
        tuple(sorted(one for place, (_, lines) in found.items() for one in read_snapshots(place, lines[0]))),
        {place: host for place, (host, _) in found.items()},
        {place: one for place, one in answers.items() if isinstance(one, str)},
        {place: "; ".join(lines[1:]) for place, (_, lines) in found.items() if lines[1:]},
    )


def read_attempts(ctx: Context, host: str) -> dict[str, tuple[int, str]]:
    return parse_attempts(run_script(connect(ctx, host), "attempts", what="cannot read its volume backups"))


def parse_attempts(text: str) -> dict[str, tuple[int, str]]:
    """Return for each volume since when the host has to back it up, and the error of the last attempt."""
    # An error may have other line breaks, such as the carriage returns of a progress bar.
    lines = (re.sub(r"\s", " ", line) for line in text.split("\n") if line)
    return {name: (int(since), error.strip()) for name, since, error in (line.split(" ", 2) for line in lines)}


def back_up(ctx: Context, host: str, volumes: Collection[str]) -> None:
    """Back up volumes of a host to all places now."""
    run_job(ctx, host, "now", *volumes, what=f"the backup of {', '.join(volumes)} failed")


def fetch(ctx: Context, host: str, snapshot: Snapshot, directory: str) -> None:
    """Replace a directory of an existing volume by the verified files of a backup. A failure leaves nothing."""
    what = f"cannot restore volume {snapshot.volume} from {snapshot.place}"
    run_job(ctx, host, "fetch", snapshot.volume, snapshot.place, snapshot.id, directory, what=what)


def run_job(ctx: Context, host: str, *words: str, what: str, unit: str = "") -> None:
    """Run a command in a unit, which ends an earlier one of the same name; default: the first two words."""
    seconds = ctx.fleet.deadlines.move
    run_script(
        connect(ctx, host), "job", unit or "-".join(words[:2]), f"{seconds:.0f}", *words, what=what, timeout=seconds
    )
