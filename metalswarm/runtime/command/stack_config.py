"""Today's configuration of the stack, for runs in which the engine passes on that of the last update.

These are `pulumi refresh` and `pulumi destroy` without `--run-program`, and the first half of `pulumi up --refresh`.
"""

import json
import subprocess

from metalswarm.errors import SettingsError
from metalswarm.runtime.command.cli_process import ask_pulumi
from metalswarm.runtime.command.selected import full_name


def read_config(stack: str, *, secrets: bool = True) -> dict[str, str]:
    """Return the stack's configuration with decrypted secrets; empty for a stack without settings.

    :param stack: its name.
    :param secrets: False needs no passphrase, and leaves their values empty.
    :raises SettingsError: Pulumi cannot read it, for example because the user has typed the passphrase.
    """
    try:
        found = ask_pulumi("config", "--json", *(["--show-secrets"] if secrets else []), "--stack", full_name(stack))
    except subprocess.CalledProcessError as error:
        raise SettingsError([f"pulumi config: {error.stderr.strip()}"]) from None
    except (OSError, subprocess.TimeoutExpired) as error:
        raise SettingsError([f"pulumi config: {error}"]) from None
    return {key: str(entry.get("value", "")) for key, entry in json.loads(found).items()}


def read_destroy_rule(stack: str) -> str:
    """Return `limits.destroy` without the passphrase; empty if the configuration does not set it.

    :raises SettingsError: it cannot be read.
    """
    from metalswarm.settings.models.stack_model import FleetModel
    from metalswarm.settings.values.keys import nested

    fleet = read_config(stack, secrets=False).get("metalswarm:fleet", "{}")
    if not fleet:
        raise SettingsError(["metalswarm:fleet: is a secret, which cannot be read without the passphrase"])
    return str((nested(json.loads(fleet), FleetModel).get("limits") or {}).get("destroy", ""))
