"""All Docker stacks of a cluster: those of `stacks`, and those that `manager`, `https` and `workloads` describe."""

import os
import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from pathlib import Path, PurePosixPath

from metalswarm.compose.builds.project_files import ProjectFiles
from metalswarm.compose.consul import ConsulAccess
from metalswarm.compose.generated.portainer import portainer_stack
from metalswarm.compose.generated.proxy import proxy_stack
from metalswarm.compose.generated.workloads import translate_workloads
from metalswarm.compose.output_cache import OutputCache
from metalswarm.compose.projects.project import Workspace
from metalswarm.compose.reading import read_stack
from metalswarm.compose.services.routes import may_have_routes
from metalswarm.compose.source import Source
from metalswarm.compose.syntax.document import entries, read_document
from metalswarm.compose.syntax.names import HTTPS, PORTAINER, WORKLOADS
from metalswarm.compose.syntax.variables import substitute
from metalswarm.masking import keep_stack_secrets
from metalswarm.parallel import in_parallel
from metalswarm.settings.problems import Problems
from metalswarm.settings.spec import ClusterSpec, Fleet

_COMPOSE_PROCESSES = 8
_ASSIGNMENT = re.compile(r"^[ \t]*([^\s#=]+)=(.*?)\r?$", re.MULTILINE)


def stack_names(cluster: ClusterSpec) -> frozenset[str]:
    """Return the names of a cluster's Docker stacks."""
    made = {PORTAINER: cluster.manager.portainer, HTTPS: cluster.https, WORKLOADS: cluster.workloads}
    return frozenset([*cluster.stacks, *(name for name, wanted in made.items() if wanted)])


def read_sources(
    fleet: Fleet,
    cluster: str,
    root: Path,
    values: Mapping[str, str],
    outputs: OutputCache | None = None,
) -> tuple[Source, ...]:
    """Read the Docker stacks of a cluster.

    :param cluster: its id.
    :param root: the project's folder.
    :param values: secrets by profile.
    :raises SettingsError: with every problem found.
    """
    problems = Problems()
    spec = fleet.clusters[cluster]
    found = [portainer_stack(spec, fleet.docker, values, problems), proxy_stack(spec, root, values, problems)]
    left_out = ProjectFiles.read(fleet, root) if any(stack.build for stack in spec.stacks.values()) else None
    workspace = Workspace(root, values, left_out, outputs, has_proxy=bool(spec.https))
    found += _read_files(spec, workspace, problems)
    if spec.workloads:
        found.append(translate_workloads(spec, root, values, problems))
    problems.raise_if_any()
    sources = tuple(_in_cluster(source, fleet, spec, values) for source in found if source is not None)
    keep_stack_secrets(cluster, _secrets_of(sources, public=" ".join([spec.name, *fleet.hosts, *spec.stacks])))
    return sources


def _read_files(cluster: ClusterSpec, workspace: Workspace, problems: Problems) -> list[Source | None]:
    """Read the stacks of `stacks` in parallel, because most of the time goes into starting Docker Compose."""
    problems_of = {name: Problems() for name in cluster.stacks}

    def read(name: str) -> Source | None:
        stack, place = cluster.stacks[name], ("clusters", cluster.name, "stacks", name)
        return read_stack(name, stack, workspace, problems_of[name], place)

    sources = in_parallel(read, problems_of, limit=_COMPOSE_PROCESSES)
    problems.lines += [line for own in problems_of.values() for line in own.lines]
    return [*sources.values()]


def _in_cluster(source: Source, fleet: Fleet, cluster: ClusterSpec, values: Mapping[str, str]) -> Source:
    consul = ConsulAccess.of(fleet, cluster, source.name, values)
    is_generated = source.name in (PORTAINER, HTTPS) and source.name not in cluster.stacks
    return replace(
        source,
        consul=consul,
        secrets={**source.secrets, **consul.secrets} if consul else source.secrets,
        mtu=cluster.swarm.mtu or 0,
        safe_updates=cluster.safe_updates and not is_generated,
        is_proxied=bool(cluster.https) and may_have_routes(source),
    )


def _secrets_of(sources: Sequence[Source], public: str) -> dict[str, str]:
    """Return the name of each secret value.

    :param public: text with the names of hosts and clusters. A variable with such a value gives nothing away,
        and neither does one with the name of a service or volume.
    """
    names: dict[str, str] = {}
    objects = {name for source in sources for name in _object_names(source)}
    for source in sources:
        variables = {**dict(_env_file_values(source)), **source.unshown, **source.hidden}
        names |= {value: name for value, name in variables.items() if value not in public and value not in objects}
        names |= {content.decode(errors="replace"): name for name, content in _secret_files(source)}
        names |= {value: name for name, value in source.secrets.items()}
    return names


def _object_names(source: Source) -> Iterator[str]:
    """Yield the names of a stack's services and volumes, in its files and in Docker."""
    for document in map(read_document, source.files.values()):
        for section in (document.get("services"), document.get("volumes")):
            for name in section if isinstance(section, Mapping) else ():
                yield from (str(name), f"{source.name}_{name}")


def _env_file_values(source: Source) -> Iterator[tuple[str, str]]:
    """Yield values with their names, for a stack that Docker Compose has not read."""
    for content in source.env_files.values():
        for name, value in _ASSIGNMENT.findall(content.decode(errors="replace")):
            if not any(value in text for text in (*source.files.values(), "true false")):
                yield value, name


def _secret_files(source: Source) -> Iterator[tuple[str, bytes]]:
    for build in source.builds:
        yield from build.recipe.secrets.items()
    if not source.attached:
        return
    directory = PurePosixPath(next(iter(source.files))).parent
    for text in source.files.values():
        for name, entry in entries(read_document(text), "secrets"):
            path = os.path.normpath(directory / substitute(str(entry.get("file") or ""), source.environment))
            if path in source.attached:
                yield name, source.attached[path]
