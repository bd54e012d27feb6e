"""Encrypted values among the settings of a stack file, for commands that read the file itself."""

import json
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from metalswarm.errors import SettingsError
from metalswarm.logs.debug_log import hide_arguments
from metalswarm.masking import keep_secret_settings
from metalswarm.project.pulumi_cli import ask_pulumi
from metalswarm.settings.load import FLEET_KEY, fleet_of
from metalswarm.settings.secrets.secrecy import Secrecy, secure_values


def decrypt_settings(data: Mapping[str, Any], path: Path, root: Path) -> Mapping[str, Any]:
    """Return the content of a stack file with its settings in plain text. Pulumi is asked only if one is encrypted.

    :param root: the project's folder.
    :raises SettingsError: Pulumi cannot decrypt the file.
    """
    stored = fleet_of(data.get("config"))
    if not [*secure_values(stored, stored)]:
        return data
    hide_arguments()
    stack = path.stem.removeprefix("Pulumi.")
    try:
        answer = ask_pulumi(
            root, "config", "--json", "--show-secrets", "--config-file", str(path.absolute()), "--stack", stack
        )
    except SettingsError as error:
        problem = f"{FLEET_KEY}: has encrypted values, which cannot be read without Pulumi's backend and the passphrase"
        raise SettingsError([problem, *error.problems], next_step=error.next_step) from None
    plain = json.loads(fleet_of(json.loads(answer))["value"])
    keep_secret_settings(Secrecy.of([*secure_values(stored, plain)]).texts)
    return {**data, "config": {**data["config"], FLEET_KEY: _with_plain_values(stored, plain)}}


def _with_plain_values(stored: Any, plain: Any) -> Any:
    """Replace only the encrypted values. The others keep their notation, which the checks of numbers need."""
    if isinstance(stored, Mapping):
        if set(stored) == {"secure"}:
            return plain
        return {key: _with_plain_values(value, plain.get(str(key), value)) for key, value in stored.items()}
    if isinstance(stored, list):
        return [_with_plain_values(*pair) for pair in zip(stored, plain, strict=True)]
    return stored
