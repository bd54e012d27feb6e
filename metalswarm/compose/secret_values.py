"""The values of Docker stacks that no message may show."""

import os
import re
from collections.abc import Iterator, Mapping, Sequence
from pathlib import PurePosixPath

from metalswarm.compose.source import Source
from metalswarm.compose.syntax.document import entries, read_document
from metalswarm.compose.syntax.variables import substitute

_ASSIGNMENT = re.compile(r"^[ \t]*([^\s#=]+)=(.*?)\r?$", re.MULTILINE)


def secrets_of(sources: Sequence[Source], public: str) -> dict[str, str]:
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
