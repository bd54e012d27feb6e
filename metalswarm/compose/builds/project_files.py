"""The files that describe the cluster, which may be in the same directory as an application's code."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from metalswarm.compose.output_cache import cache_directory
from metalswarm.settings.problems import Problems
from metalswarm.settings.reading.yaml_files import StackLoader, read_yaml
from metalswarm.settings.spec import Fleet

_OF_PULUMI = ("Pulumi.yaml", "Pulumi.yml", "plugin/pulumi-resource-pulumi-python")


@dataclass(frozen=True)
class ProjectFiles:
    """Paths that are left out of a build's context.

    :ivar unneeded: relative to the project's directory. A `!` in .dockerignore adds them.
    :ivar private: directories with secrets, or that change during an update. No build gets them.
    :ivar docker_stacks: the Compose files and variables of each, also in the project's other Pulumi stacks. No build
        gets their secret files unasked.
    """

    unneeded: tuple[str, ...] = ()
    private: tuple[Path, ...] = ()
    docker_stacks: tuple[tuple[Sequence[str], Mapping[str, str]], ...] = field(default=(), repr=False)

    @classmethod
    def read(cls, fleet: Fleet, root: Path) -> ProjectFiles:
        clusters = fleet.clusters.values()
        stacks = [(stack.files, stack.environment) for cluster in clusters for stack in cluster.stacks.values()]
        compose_files = [file for files, _ in stacks for file in files]
        backups = [root / Path(cluster.backup.folder).expanduser() for cluster in clusters if cluster.backup.folder]
        return cls(
            unneeded=(*_OF_PULUMI, *_program_files(root), *_settings_files(root), *compose_files),
            private=(fleet.data(root).path, cache_directory(), *backups),
            docker_stacks=(*stacks, *_docker_stacks_in_files(root)),
        )


def _program_files(root: Path) -> Iterator[str]:
    """Yield the Pulumi program, which may declare the hosts, and the virtual environments beside it."""
    if project := _read(root / "Pulumi.yaml") or _read(root / "Pulumi.yml"):
        yield from (main for main in _paths(project, "main") or ["__main__.py"] if main.endswith(".py"))
        yield from _paths(project, "runtime", "options", "virtualenv")
    yield from (marker.parent.name for marker in root.glob("*/pyvenv.cfg"))


def _settings_files(root: Path) -> Iterator[str]:
    """Yield the included files and inventories of all Pulumi stacks, so that an edit for one rebuilds no other."""
    for settings in _all_settings(root):
        yield from (*_paths(settings, "inventory"), *_paths(settings, "include"))


def _docker_stacks_in_files(root: Path) -> Iterator[tuple[list[str], dict[str, str]]]:
    """Yield the Compose files and the variables of each Docker stack in any stack file."""
    for settings in _all_settings(root):
        for cluster in _map(settings, "clusters").values():
            for stack in _map(cluster, "stacks").values():
                environment = {name: str(value) for name, value in _map(stack, "environment").items()}
                yield _paths(stack, "files") or _paths(stack), environment


def _all_settings(root: Path) -> Iterator[Mapping[str, Any]]:
    """Yield the settings in each stack file, and in each file that it includes."""
    for file in root.glob("Pulumi.*.yaml"):
        config = _read(file).get("config")
        for key in ("metalswarm:fleet", "fleet"):
            yield _map(config, key)
            yield from (_read(root / included) for included in _paths(config, key, "include"))


def _map(value: Any, key: str) -> Mapping[str, Any]:
    member = value.get(key) if isinstance(value, Mapping) else None
    return member if isinstance(member, Mapping) else {}


def _read(file: Path) -> Mapping[str, Any]:
    """Return the map in a file. Its problems are reported where its own Pulumi stack is loaded."""
    return read_yaml(file, file.name, Problems(), StackLoader) or {}


def _paths(value: Any, *keys: str) -> list[str]:
    for key in keys:
        value = value.get(key) if isinstance(value, Mapping) else None
    return [path for path in (value if isinstance(value, list) else [value]) if path and isinstance(path, str)]
