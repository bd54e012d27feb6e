"""The commands of `metalswarm volume` that take, list and restore backups."""

import os
import sys
from collections.abc import Callable, Collection, Iterator, Mapping
from contextlib import contextmanager
from typing import Annotated

import typer

from metalswarm.cli.arguments import StackName
from metalswarm.cli.interrupt import begin_run, confirm
from metalswarm.cli.streams import exit_on_failures
from metalswarm.errors import HostError, InputError
lazy from metalswarm.context import Context
lazy from metalswarm.features.backups.keys import repository_password
lazy from metalswarm.parallel import in_parallel
lazy from metalswarm.project import stack as stacks
lazy from metalswarm.settings.spec import ClusterSpec, Fleet
lazy from metalswarm.volumes.backups.repositories import back_up, read_catalog
lazy from metalswarm.volumes.decisions.coverage import needs_backup
lazy from metalswarm.volumes.decisions.snapshots import Catalog, Snapshot
lazy from metalswarm.volumes.inspecting.gaps import observe_gaps
lazy from metalswarm.volumes.inspecting.review import Review, review
lazy from metalswarm.volumes.records.lock import locked_for_command
lazy from metalswarm.volumes.records.observe import SwarmVolumes
lazy from metalswarm.volumes.records.record import Record
lazy from metalswarm.volumes.restoring.restore import by_host, check_replaceable, restore_beside, restore_in_place
lazy from metalswarm.volumes.restoring.restore_plan import (
    FromBackup,
    Source,
    backup_at,
    backup_from,
    before_restore,
    check_owner,
    describe_effects,
    named_copies,
    read_time,
    volumes_by_stack,
)
lazy from metalswarm.volumes.stock.copies import off_limits

app = typer.Typer()

Volumes = Annotated[list[str] | None, typer.Argument(metavar="VOLUME", help="Names in Docker; default: all.")]
_Cluster = Annotated[str | None, typer.Option(help="Cluster; default: the only one with volume backups.")]
_From = Annotated[
    str | None, typer.Option("--from", help="Use the backups of PROJECT/STACK/CLUSTER in the same repository.")
]


@app.command()
def backup(volumes: Volumes = None, cluster: _Cluster = None, stack: StackName = None) -> None:
    """Back up bound volumes and pinned directories now. Their containers pause briefly.

    Exit code 1: a volume was not saved in every repository.
    """
    with _opened(stack, cluster) as record:
        ctx, seen = record.ctx, record.look()
        known = [name for name in sorted(seen.bindings) if needs_backup(name, seen.writers_of(name), _excluded(record))]
        names = _expand(record, seen, volumes) if volumes else known
        _check_names(names, known, "is no bound volume with backups")
        hosts = by_host(seen, names)
        errors = in_parallel(lambda host: _back_up_host(ctx, host, hosts[host]), hosts)
        services = {service for name in names for service in seen.writers_of(name)}
        for gap in observe_gaps(ctx, record.cluster, seen):
            if not volumes or gap.service in services:
                typer.echo(f"warning: {gap}", err=True)
    if not known:
        typer.echo("no bound volume needs a backup")
    exit_on_failures([error for error in errors.values() if error])


def _back_up_host(ctx: Context, host: str, volumes: Collection[str]) -> str:
    """Return the error, or an empty string."""
    if why := off_limits(ctx, host):
        return f"{host}: is {why}, so {', '.join(volumes)} is not backed up"
    try:
        back_up(ctx, host, volumes)
    except HostError as error:
        return str(error)
    typer.echo(f"{host}: backed up {', '.join(volumes)}")
    return ""


@app.command()
def snapshots(volumes: Volumes = None, owner: _From = None, cluster: _Cluster = None, stack: StackName = None) -> None:
    """List the backups of volumes. The last line of each volume is the latest backup of its current data.

    Exit code 1: a repository has not answered, so the list may be incomplete.
    """
    with _opened(stack, cluster) as record:
        catalog, bindings = read_catalog(record.ctx, record.cluster), record.look().bindings
    if owner:
        check_owner(catalog, owner)
    known = sorted({*bindings, *(one.volume for one in catalog.snapshots)})
    _check_names(() if catalog.silent else volumes or (), known, "is not bound, and has no backup")
    rows = {("volume", "time", "data", ""): ["snapshots"]}
    for name in volumes or known:
        for key, snapshot in _rows(catalog, name, bindings[name].copy if name in bindings else "", owner):
            rows.setdefault(key, []).append(f"{snapshot.id[:8]} on {snapshot.place}")
    width = max(len(name) for name, *_ in rows)
    for (name, time, data, note), places in rows.items():
        typer.echo(f"{name:{width}}  {time:20}  {data:7}  {', '.join(places)}{note}")
    for other in () if owner else catalog.foreign_owners:
        typer.echo(f"the repository also has backups of {other}; `--from {other}` lists them", err=True)
    exit_on_failures(catalog.gaps)


def _rows(
    catalog: Catalog, volume: str, copy: str, owner: str | None
) -> Iterator[tuple[tuple[str, str, str, str], Snapshot]]:
    """Yield the backups of a volume, each with its columns and a note about another owner."""
    current, own = ({*catalog.current(volume, copy)} if copy else set()), {*catalog.own(volume, copy)}
    listed = catalog.of_owner(owner, volume) if owner else catalog.of(volume)
    for snapshot in sorted(listed, key=current.__contains__):
        data = "current" if snapshot in current else "foreign" if owner else "former"
        yield (volume, snapshot.time, data, "" if snapshot in own else f" (of {catalog.whose(snapshot)})"), snapshot


@app.command()
def restore(
    volumes: Annotated[list[str], typer.Argument(metavar="VOLUME", help="Bound volumes, or a Docker stack.")],
    time: Annotated[str | None, typer.Option(help="Use the newest backup at or before this time, or latest.")] = None,
    beside: Annotated[bool, typer.Option("--beside", help="Restore into new volumes, and stop nothing.")] = False,
    undo: Annotated[bool, typer.Option("--undo", help="Put back the data that the last restore replaced.")] = False,
    copy: Annotated[list[str] | None, typer.Option(help="Put back HOST/DIRECTORY of `metalswarm volume ls`.")] = None,
    yes: Annotated[bool, typer.Option("--yes", help="Do not ask for confirmation in a terminal.")] = False,
    owner: _From = None,
    cluster: _Cluster = None,
    stack: StackName = None,
) -> None:
    """Replace the data of volumes by a backup, and restart their services. The hosts keep the replaced data."""
    _check_choice(
        {"--time": bool(time), "--undo": undo, "--copy": bool(copy)}, {"--beside": beside, "--from": bool(owner)}
    )
    moment = read_time(time or "latest")
    with (
        _opened(stack, cluster, writes=True) as record,
        locked_for_command(record.ctx, [record], "metalswarm volume restore") as check,
    ):
        seen = record.look()
        now = review(record.ctx, record.cluster, seen, seen.managed())
        bound = [name for group in now.groups for name in group.volumes if name in seen.bindings]
        names = _expand(record, seen, volumes)
        _check_names(names, bound, "is not bound; deploy its service first, with `replicas: 0`")
        if beside:
            _restore_beside(record, now, _backups(record, seen, names, moment, owner))
            return
        check_replaceable(record, now, names)
        sources: Mapping[str, Source]
        if undo:
            sources = {name: before_restore(now.census, name, seen.bindings[name].host) for name in names}
        elif copy:
            sources = named_copies(now.census, names, copy)
        else:
            sources = _backups(record, seen, names, moment, owner)
        _replace(record, now, sources, check, yes=yes)
    # `--undo` finds the replaced data by its marker, which a deleted volume has lost.
    replaced = (now.census.usable(name, seen.bindings[name].host) for name in names)
    is_unmarked = any(old and old.filled and not old.marker for old in replaced)
    way_back = "`--copy` puts it back" if undo or is_unmarked else "`--undo` puts it back"
    typer.echo(f"`metalswarm volume ls` lists the replaced data as kept-*; {way_back}")


def _check_choice(options: Mapping[str, bool], needing_time: Mapping[str, bool]) -> None:
    given = [name for name, is_given in options.items() if is_given]
    if len(given) != 1:
        what = f"{', '.join(given)}: exclude each other" if given else "--time: is missing"
        raise InputError([f"{what}; allowed: one of {', '.join(options)}"])
    for name, is_given in needing_time.items():
        if is_given and given != ["--time"]:
            raise InputError([f"{name}: does not work with {given[0]}; allowed: --time"])


def _backups(
    record: Record, seen: SwarmVolumes, volumes: Collection[str], moment: int | None, owner: str | None
) -> dict[str, FromBackup]:
    catalog = read_catalog(record.ctx, record.cluster)
    if owner:
        return {name: backup_from(catalog, owner, name, moment) for name in volumes}
    return {name: backup_at(catalog, name, seen.bindings[name].copy, moment) for name in volumes}


def _restore_beside(record: Record, now: Review, backups: Mapping[str, FromBackup]) -> None:
    for name, new_name in restore_beside(record, now, backups).items():
        typer.echo(f"{now.seen.bindings[name].host}: the new volume {new_name} has {backups[name]}")


def _replace(
    record: Record, now: Review, sources: Mapping[str, Source], check: Callable[[], None], *, yes: bool
) -> None:
    for name, source in sources.items():
        typer.echo(f"{now.seen.bindings[name].host}: {name} will be replaced by {source}")
    for line in describe_effects(now.seen, sources, _excluded(record)):
        typer.echo(line)
    # A script that captures the output may still have the terminal as its input.
    if not yes and sys.stdout.isatty() and os.isatty(0):
        confirm("Continue? The present data is kept", record.ctx.run)
    restore_in_place(record, now, sources, check)
    for host, names in by_host(now.seen, sources).items():
        typer.echo(f"{host}: restored {', '.join(names)}")


def _expand(record: Record, seen: SwarmVolumes, names: Collection[str]) -> list[str]:
    """Replace the name of a Docker stack by its volumes, unless a volume has that name."""
    meanings = volumes_by_stack(seen, _excluded(record)) | {name: [name] for name in seen.bindings}
    return sorted({volume for name in names for volume in meanings.get(name, [name])})


def _excluded(record: Record) -> tuple[str, ...]:
    backups = record.ctx.fleet.clusters[record.cluster].backup.volumes
    return backups.excluded if backups else ()


@app.command()
def password(
    cluster: _Cluster = None,
    seed_number: Annotated[int | None, typer.Option(min=1, help="For a repository that missed a rotation.")] = None,
    stack: StackName = None,
) -> None:
    """Print the password with which restic opens the backups. No host is contacted."""
    fleet, credentials = stacks.open_stack(stack)
    typer.echo(repository_password(credentials.seed(seed_number or fleet.seed_number), _choose(fleet, cluster).id))


def _choose(fleet: Fleet, name: str | None) -> ClusterSpec:
    clusters = {one.name: one for one in fleet.clusters.values() if one.backup.volumes}
    if not clusters:
        raise InputError(
            ["no cluster has volume backups; allowed: Docker stacks, and `backup.volumes` other than none"]
        )
    if name in clusters or (name is None and len(clusters) == 1):
        return clusters[name or min(clusters)]
    what = f"--cluster = {name}: has no volume backups" if name else "--cluster: is missing"
    raise InputError([f"{what}; allowed: {', '.join(clusters)}"])


@contextmanager
def _opened(stack: str | None, cluster: str | None, *, writes: bool = False) -> Iterator[Record]:
    run = begin_run()
    fleet, credentials = stacks.open_stack(stack)
    chosen = _choose(fleet, cluster)
    with stacks.open_context(fleet, credentials, run, stacks.Stack(stack), writes=writes) as ctx:
        yield Record(ctx, chosen.id, None)


def _check_names(names: Collection[str], known: Collection[str], what: str) -> None:
    if unknown := [name for name in names if name not in known]:
        raise InputError([f"VOLUME = {name}: {what}; allowed: {', '.join(known) or 'none'}" for name in unknown])
