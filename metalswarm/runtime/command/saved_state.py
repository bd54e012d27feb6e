"""The stack's state, which the engine does not show to a provider."""

import json
import subprocess
import threading
from functools import cache
from typing import Any

from metalswarm.errors import SettingsError
from metalswarm.runtime.command import cli_process
from metalswarm.runtime.command.cli_process import ask_pulumi
from metalswarm.runtime.command.selected import RUN, full_name, stack_of_command
lazy from metalswarm.stored.state import State  # the export begins before the slow imports

_LOCK = threading.Lock()


def read_ahead() -> None:
    """Begin to export the state of the running command. :func:`load_state` returns it, or reports the failure."""

    def export() -> None:
        with _LOCK:
            if name := stack_of_command():
                _export(name.rpartition("/")[2])

    if cli_process.find_cli():
        threading.Thread(target=export, name="state-export", daemon=True).start()


def load_state(owner: str) -> State:
    """Return the state, which is exported once in this process. Secret settings are encrypted.

    :param owner: `project/stack`.
    :raises SettingsError: it cannot be read.
    :raises PlanRefused: it has a newer format.
    """
    return State(read_state(owner))


def load_revealed_state(owner: str) -> State:
    """Return the state with the secret settings in plain text.

    :raises SettingsError: it cannot be read, or cannot be decrypted because the user has typed the passphrase.
    """
    state = load_state(owner)
    return State.revealed(read_state(owner, "--show-secrets")) if state.has_secrets else state


def read_state(owner: str, *options: str) -> dict[str, Any]:
    """Return the output of `pulumi stack export`, which only :class:`State` interprets."""
    with _LOCK:
        found = _export(RUN.stack_of(owner), *options)
    if isinstance(found, str):
        raise SettingsError([f"pulumi stack export: {found}"])
    return found


@cache
def _export(stack: str, *options: str) -> dict[str, Any] | str:
    """Return the state, or the reason why it cannot be read."""
    try:
        return dict(json.loads(ask_pulumi("stack", "export", *options, "--stack", full_name(stack))))
    except subprocess.CalledProcessError as error:
        return str(error.stderr).strip()
    except (OSError, subprocess.SubprocessError, ValueError, SettingsError) as error:
        return str(error)
