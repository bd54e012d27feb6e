"""The commands of `metalswarm volume` that take, list and restore backups."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING, Annotated

import typer

from metalswarm.cli.interrupt import begin_run
from metalswarm.errors import HostError, InputError, PlanRefused

if TYPE_CHECKING:
    from metalswarm.settings.spec import ClusterSpec, Fleet
    from metalswarm.volumes.record import Record

__all__ = ["app"]

app = typer.Typer()

_Volumes = Annotated[list[str] | None, typer.Argument(metavar="VOLUME", help="Names in Docker; default: all.")]
_Cluster = Annotated[str | None, typer.Option(help="Cluster; default: the only one with volume backups.")]
_Stack = Annotated[str | None, typer.Option(help="Stack; default: the selected one.")]


@app.command()
def backup(volumes: _Volumes = None, cluster: _Cluster = None, stack: _Stack = None) -> None:
    """Back up bound volumes now. Their containers pause briefly.

    Exit code 1: a volume was not saved in every repository.
    """
    from metalswarm.compose.volumes import is_pin
    from metalswarm.volumes.copies import off_limits
    from metalswarm.volumes.repositories import back_up

    failures = []
    with _opened(stack, cluster) as record:
        ctx, bindings = record.ctx, record.look().bindings
        wanted = ctx.fleet.clusters[record.cluster].backup.volumes
        known = [name for name in sorted(bindings) if wanted and name not in wanted.excluded and not is_pin(name)]
        _check_names(volumes or (), known, "is no bound volume with backups")
        for host in sorted({bindings[name].host for name in volumes or known}):
            names = [name for name in volumes or known if bindings[name].host == host]
            if why := off_limits(ctx, host):
                failures.append(f"{host}: is {why}, so {', '.join(names)} is not backed up")
                continue
            try:
                back_up(ctx, host, names)
                typer.echo(f"{host}: backed up {', '.join(names)}")
            except HostError as error:
                failures.append(str(error))
    if not known:
        typer.echo("no bound volume needs a backup")
    _end(failures)


@app.command()
def snapshots(volumes: _Volumes = None, cluster: _Cluster = None, stack: _Stack = None) -> None:
    """List the backups of volumes. The last line of each volume is the latest backup of its current data.

    Exit code 1: a repository has not answered, so the list may be incomplete.
    """
    from metalswarm.volumes.repositories import read_catalog

    with _opened(stack, cluster) as record:
        catalog, bindings = read_catalog(record.ctx, record.cluster), record.look().bindings
    known = sorted({*bindings, *(one.volume for one in catalog.snapshots)})
    _check_names(() if catalog.silent else volumes or (), known, "is not bound, and has no backup")
    rows = {("volume", "time", "data"): ["snapshots"]}
    for name in volumes or known:
        own = {*catalog.current(name, bindings[name].copy)} if name in bindings else set()
        for one in sorted(catalog.of(name), key=own.__contains__):
            key = (name, one.time, "current" if one in own else "former")
            rows.setdefault(key, []).append(f"{one.id[:8]} on {one.place}")
    width = max(len(name) for name, _, _ in rows)
    for (name, time, data), places in rows.items():
        typer.echo(f"{name:{width}}  {time:20}  {data:7}  {', '.join(places)}")
    _end(catalog.gaps)


@app.command()
def restore(
    volumes: Annotated[list[str], typer.Argument(metavar="VOLUME", help="Bound volumes of one host.")],
    time: Annotated[str, typer.Option(help="A time from `metalswarm volume snapshots`, or latest.")],
    cluster: _Cluster = None,
    stack: _Stack = None,
) -> None:
    """Replace the data of volumes by a backup, and restart their services. The host keeps the replaced data."""
    from metalswarm.local_files import is_locked
    from metalswarm.volumes.restore import restore_in_place
    from metalswarm.volumes.review import review

    with _opened(stack, cluster) as record:
        ctx, seen = record.ctx, record.look()

        def check() -> None:
            if is_locked(ctx.fleet.data(ctx.folder).lock):
                raise PlanRefused(
                    "nothing is restored while an update runs", next_step="run `metalswarm status --watch`"
                )

        check()
        now = review(ctx, record.cluster, seen, seen.managed())
        bound = [name for group in now.groups for name in group.volumes if name in seen.bindings]
        _check_names(volumes, bound, "is not bound; deploy its service first, with `replicas: 0`")
        host = restore_in_place(record, now, sorted({*volumes}), time, check)
    typer.echo(f"{host}: restored {', '.join(volumes)}. `metalswarm volume ls` lists the replaced data as kept-*")


@app.command()
def password(
    cluster: _Cluster = None,
    seed_number: Annotated[int | None, typer.Option(min=1, help="For a repository that missed a rotation.")] = None,
    stack: _Stack = None,
) -> None:
    """Print the password with which restic opens the backups. No host is contacted."""
    from metalswarm.features.backups.keys import repository_password
    from metalswarm.project.stack import open_stack

    fleet, credentials = open_stack(stack)
    typer.echo(repository_password(credentials.seed(seed_number or fleet.seed_number), _choose(fleet, cluster).id))


def _choose(fleet: Fleet, name: str | None) -> ClusterSpec:
    clusters = {one.name: one for one in fleet.clusters.values() if one.backup.volumes}
    if not clusters:
        raise InputError(["backup.volumes: is missing in every cluster; allowed: a map like {to: [n1, n2]}"])
    if name in clusters or (name is None and len(clusters) == 1):
        return clusters[name or min(clusters)]
    what = f"--cluster = {name}: has no volume backups" if name else "--cluster: is missing"
    raise InputError([f"{what}; allowed: {', '.join(clusters)}"])


@contextmanager
def _opened(stack: str | None, cluster: str | None) -> Iterator[Record]:
    from metalswarm.project.stack import Stack, open_context, open_stack
    from metalswarm.volumes.record import Record

    run = begin_run()
    fleet, credentials = open_stack(stack)
    chosen = _choose(fleet, cluster)
    with open_context(fleet, credentials, run, Stack(stack)) as ctx:
        yield Record(ctx, chosen.id, None)


def _check_names(names: Collection[str], known: Collection[str], what: str) -> None:
    if unknown := [name for name in names if name not in known]:
        raise InputError([f"VOLUME = {name}: {what}; allowed: {', '.join(known) or 'none'}" for name in unknown])


def _end(failures: Collection[str]) -> None:
    for line in failures:
        typer.echo(line, err=True)
    if failures:
        raise typer.Exit(1)
