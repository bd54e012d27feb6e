"""The choice of the program that reads a Docker stack's files."""

import threading
from collections.abc import Sequence
from dataclasses import replace

from metalswarm.compose.file_differences import Difference, find_differences
from metalswarm.compose.meaning import ReadAs
from metalswarm.compose.projects.program import GET_COMPOSE, find_compose
from metalswarm.compose.projects.project import Workspace, read_project
from metalswarm.compose.source import Source, StackFiles, unread_override
from metalswarm.compose.translating.adaptation import adaptable_parts
from metalswarm.compose.translating.project_notes import default_passwords, refuse_defaults
from metalswarm.settings.problems import Problems
from metalswarm.settings.sections.docker import DockerStackSpec
from metalswarm.settings.values.keys import Path as Place

_SEARCH = threading.Lock()


def read_stack(
    name: str, spec: DockerStackSpec, workspace: Workspace, problems: Problems, place: Place = ()
) -> Source | None:
    """Read the files of a Docker stack. Return None after adding a problem.

    :param place: path of the stack in the settings.
    """
    keys = [key for key in ("compose", "one_host", "build", "builder") if getattr(spec, key)]
    if keys and spec.compose is not False:
        if not _has_compose():
            problems.add((*place, keys[0]), f"needs Docker Compose on this machine, but no engine; {GET_COMPOSE}")
            return None
        return read_project(name, spec, workspace, problems, place)
    files = StackFiles(spec, workspace.root, workspace.values, place)
    differences = find_differences(files, has_proxy=workspace.has_proxy)
    if spec.compose is False:
        for key in keys:
            files.problems.add((*place, key), "needs the translation of the files", "a stack without `compose: false`")
        _refuse_harm(differences, files.problems)
        return _read_for_docker(name, files, workspace, problems, None)
    if not differences:
        return _read_for_docker(name, files, workspace, problems, ReadAs.SAME)
    if not _has_compose():
        problems.lines += [f"{_place_of(one)}: {one.what}, which needs Docker Compose" for one in differences]
        problems.add(place, f"needs Docker Compose on this machine, but no engine; {GET_COMPOSE}")
        return None
    return read_project(name, spec, workspace, problems, place)


def _has_compose() -> bool:
    with _SEARCH:  # otherwise each thread would start Compose to test it
        return find_compose() is not None


def _place_of(difference: Difference) -> str:
    return f"{difference.file}: line {difference.line}" if difference.line else difference.file


def _refuse_harm(differences: Sequence[Difference], problems: Problems) -> None:
    problems.lines += [
        f"{_place_of(one)}: {one.what}, which {one.harm} with `compose: false`; allowed: {one.cure}, or a stack "
        "without that key"
        for one in differences
        if one.harm
    ]


def _read_for_docker(
    name: str, files: StackFiles, workspace: Workspace, problems: Problems, read_as: ReadAs | None
) -> Source | None:
    if (source := files.source(name, problems)) is None:
        return None
    documents = [*files.documents.values()]
    dotenv = files.dotenv
    # A variable that only `.env` sets is a difference, which `compose: false` has refused already.
    values = {**dict.fromkeys(dotenv.names, "set"), **files.environment}
    unread = unread_override(workspace.root, files.first, files.texts) if read_as else ""
    return replace(
        source,
        read_as=read_as,
        adaptable=adaptable_parts(documents) if read_as else (),
        missing_dotenv="" if dotenv.exists else dotenv.path,
        faults=tuple(refuse_defaults(default_passwords(documents, values, dotenv), dotenv, read_as)),
        notes=(unread,) if unread else (),
    )
