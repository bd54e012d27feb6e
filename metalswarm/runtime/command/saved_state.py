"""The stack's state, which the engine does not show to a provider."""

from __future__ import annotations

import json
import subprocess
import threading
from functools import cache
from typing import Any

from metalswarm.errors import SettingsError
from metalswarm.runtime.command.pulumi_cli import ask_pulumi
from metalswarm.runtime.command.selected import full_name

__all__ = ["read_state"]

_LOCK = threading.Lock()


def read_state(owner: str) -> dict[str, Any]:
    """Return the output of `pulumi stack export`, as it was at the first call in this process.

    :param owner: `project/stack`.
    :raises SettingsError: it cannot be read.
    """
    with _LOCK:
        found = _export(owner)
    if isinstance(found, str):
        raise SettingsError([f"pulumi stack export: {found}"])
    return found


@cache
def _export(owner: str) -> dict[str, Any] | str:
    """Return the state, or the reason why it cannot be read."""
    try:
        return dict(json.loads(ask_pulumi("stack", "export", "--stack", full_name(owner.rpartition("/")[2]))))
    except subprocess.CalledProcessError as error:
        return str(error.stderr).strip()
    except (OSError, subprocess.SubprocessError, ValueError, SettingsError) as error:
        return str(error)
