"""Migrations of the lines in the journal and in the logs of updates."""

import re
from collections.abc import Mapping
from typing import Any

from metalswarm.stored.migrations.provider_names import present_name

_FORMAT_2_WAIT = re.compile(r"^((?:stack \S+: )?(?:\S+: )?)waiting: ")


def change_to_format_2(line: Mapping[str, Any]) -> Mapping[str, Any] | None:
    """Return a change in the journal. None for a line of format 1, which names a host but nothing to repeat or undo."""
    if not {"id", "provider", "props"} <= line.keys():
        return None
    module, _, name = line["provider"].partition(":")
    return {**line, "provider": f"{present_name(module, name)}:{name}"}


def progress_to_format_3(text: str) -> str:
    """Return a progress line with the present wording of a wait, from which a report reads the condition."""
    return _FORMAT_2_WAIT.sub(r"\1waiting until ", text)
