"""`metalswarm validate` checks settings files without contacting a host."""

import os
from collections.abc import Mapping, Sequence
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Annotated

import typer
import yaml

from metalswarm.compose.deployment import shown_document
from metalswarm.compose.normal_form import has_docker, normalise_here
from metalswarm.compose.output_cache import OutputCache
from metalswarm.compose.prepare import Prepared, prepare_stacks
from metalswarm.compose.syntax.names import UNREAD_SECRET
from metalswarm.deployment.jobs import with_jobs_as_services
from metalswarm.errors import SettingsError
from metalswarm.masking import masked
from metalswarm.paths import is_file
from metalswarm.project.encrypted_settings import decrypt_settings
from metalswarm.project.pulumi_cli import find_project, project_name
from metalswarm.settings.spec import Fleet
from metalswarm.settings.validate import Checked, validate_files
from metalswarm.stored.volume_records import read_known
lazy from metalswarm.project.shared_secrets import describe_sharing
lazy from metalswarm.project.stack import Stack

app = typer.Typer(pretty_exceptions_enable=False)

_NO_DOCKER = (
    "The docker command is missing here, so a manager checks the services before an update. "
    "To check them here, install version 23 or newer; it needs no engine"
)
_UNASKED = "# A volume that an image declares appears after an update has found it. Its service then stops first."


@app.command(
    help="Check stack files (Pulumi.<stack>.yaml) with their Compose files, included files and inventory files, and "
    "list all problems. With several stack files, also find servers, backup repositories and seeds that two of "
    "them use. Only the seeds, encrypted settings and running clusters with public addresses need Pulumi's backend."
)
def validate(
    files: Annotated[
        list[Path] | None,
        typer.Argument(help="stack files, included files or inventory files; default: the project's stack files"),
    ] = None,
    root: Annotated[
        Path | None,
        typer.Option(exists=True, file_okay=False, help="project directory; default: the directory of the stack file"),
    ] = None,
    show: Annotated[
        bool, typer.Option("--show", help="print the document that each Docker stack is deployed from")
    ] = False,
) -> None:
    if show and not has_docker():
        raise typer.BadParameter("needs the docker command here, version 23 or newer", param_hint="--show")
    paths = files or _stack_files(root)
    checked, claims = validate_files(paths, root=root, decrypt=decrypt_settings, unencrypted=_read_unencrypted)
    failed = bool(claims)
    for file in checked:
        error, prepared = (file.error, {}) if file.fleet is None else _check_compose_files(file.fleet, file.root)
        failed = failed or error is not None
        _echo(f"{file.path}: {error or file.says}", err=show or error is not None)
        for note in (note for stacks in prepared.values() for note in stacks.notes):
            _echo(f"  {note}", err=show)
        if show and file.fleet:
            _show(file.fleet, file.root, prepared)
    for claim in claims:
        _echo(claim, err=True)
    failed |= _compare_stacks(checked)
    clusters = [cluster for file in checked if file.fleet for cluster in file.fleet.clusters.values()]
    if any(cluster.stacks or cluster.workloads for cluster in clusters) and not has_docker():
        _echo(_NO_DOCKER)
    if failed:
        raise typer.Exit(1)


def _show(fleet: Fleet, root: Path, prepared: Mapping[str, Prepared]) -> None:
    """Print the documents, with the images' volumes that the data directory has from the last update."""
    # The check names the project after its directory, but an update names its records after the project.
    project, _, stack = fleet.owner.partition("/")
    if project == root.resolve().name and is_file(root / "Pulumi.yaml"):
        fleet = replace(fleet, owner=f"{project_name(root)}/{stack}")
    for id_, cluster in fleet.clusters.items():
        stacks = replace(
            prepared.get(cluster.name, Prepared()), image_volumes=read_known(fleet, id_, root).image_volumes
        )
        for source in stacks.sources:
            document = with_jobs_as_services(shown_document(source, stacks.normal[source.name]))
            text = yaml.safe_dump(document, sort_keys=False, allow_unicode=True)
            _echo(f"---\n# Docker stack {source.name} of cluster {cluster.name}\n{_UNASKED}\n{text}", nl=False)


def _echo(text: str, *, err: bool = False, nl: bool = True) -> None:
    typer.echo(masked(text), err=err, nl=nl)


def _read_unencrypted(stack: str, root: Path) -> set[str]:
    """Ask the state. The files can be checked without it, such as before the stack exists."""
    try:
        return Stack(stack, root).unencrypted()
    except SettingsError:
        _echo(f"stack {stack}: its state cannot be read here, so its clusters are checked as new ones", err=True)
        return set()


def _compare_stacks(checked: Sequence[Checked]) -> bool:
    """Print what the stacks of each project share. Return True if any of it is refused."""
    is_refused = False
    projects: dict[Path, dict[str, Fleet]] = {}
    for file in checked:
        if file.fleet:
            projects.setdefault(file.root, {})[file.path.stem.removeprefix("Pulumi.")] = file.fleet
    for root, fleets in projects.items():
        if len(fleets) > 1:
            for shared in describe_sharing(root, fleets):
                _echo(f"{'error' if shared.is_refused else 'warning'}: {shared.text}", err=True)
                is_refused |= shared.is_refused
    return is_refused


def _stack_files(root: Path | None) -> list[Path]:
    folder = root or find_project(Path.cwd()) or Path.cwd()
    files = sorted(folder.glob("Pulumi.*.yaml"))
    if not files:
        raise typer.BadParameter(f"{folder} has no Pulumi.<stack>.yaml; name the files to check", param_hint="files")
    return [Path(os.path.relpath(file)) for file in files]


def _check_compose_files(fleet: Fleet, root: Path) -> tuple[SettingsError | None, Mapping[str, Prepared]]:
    """Return the problems of all Docker stacks, and the stacks of each cluster without a problem."""
    problems: list[str] = []
    prepared = {}
    outputs = OutputCache(seed=b"")
    normalise = partial(normalise_here, outputs=outputs) if has_docker() else None
    for name, cluster in fleet.clusters.items():
        values = dict.fromkeys(cluster.secrets, UNREAD_SECRET)
        try:
            prepared[cluster.name] = prepare_stacks(fleet, name, root, values, normalise=normalise, outputs=outputs)
            prepared[cluster.name].refuse_harms()
        except SettingsError as error:
            problems += error.problems
            prepared.pop(cluster.name, None)
    return SettingsError(problems) if problems else None, prepared
