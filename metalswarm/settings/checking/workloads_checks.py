"""Checks of a cluster's `workloads` for what Compose files would read in another way."""

import re
from collections.abc import Iterator, Mapping
from typing import Any

from metalswarm.settings.models.workloads_model import WorkloadsModel
from metalswarm.settings.problems import Problems
from metalswarm.settings.values.keys import Path

_OTHER_WAY = "or a Compose file in `stacks`"


def check_workloads(path: Path, workloads: WorkloadsModel, problems: Problems) -> None:
    """Refuse what only Compose files can express. All other values reach the containers as they are written.

    :param path: of the workloads in the document.
    """
    for place, text in _texts(workloads.model_dump(exclude_unset=True).get("services", {})):
        at = (*path, "services", *place)
        # The value may be a password.
        if re.search(r"\$\$[\w{]", text):
            problems.add(at, "has $$, which is one $ only in Compose files", f"one $, {_OTHER_WAY}")
        elif "environment" in place[1:2] and re.search(r"\$\{\w", text):
            problems.add(at, "has a variable, which only Compose files replace", f"the value itself, {_OTHER_WAY}")


def _texts(value: Any, path: Path = ()) -> Iterator[tuple[Path, str]]:
    if isinstance(value, str):
        yield path, value
    elif isinstance(value, Mapping):
        for key, member in value.items():
            yield from _texts(member, (*path, str(key)))
    elif isinstance(value, list):
        for number, member in enumerate(value):
            yield from _texts(member, (*path, number))
