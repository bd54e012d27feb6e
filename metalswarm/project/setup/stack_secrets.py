"""The seed, SSH keys and BMC credentials that a stack lacks."""

import base64
import json
import os
from collections.abc import Callable, Iterable, Mapping

import typer

from metalswarm.errors import InputError, SettingsError
from metalswarm.project.pulumi_cli import store_secret
from metalswarm.project.setup.ssh import Key
from metalswarm.project.stack import Stack
from metalswarm.settings.secrets.credentials import SEED_BYTES, Credentials, correction


def ensure_secrets(
    stack: Stack, names: Iterable[str], key_for: Callable[[str], Key], logins: Mapping[str, str]
) -> Credentials:
    """Store the secrets that neither the stack nor the environment has, and return all.

    :param key_for: returns the key for an SSH profile.
    :param logins: BMC credentials by profile. The user is asked for the others.
    :raises SettingsError: the stack's secrets cannot be read, or its seed is lost.
    """
    config = stack.config()
    for name in names:
        setting, variable = f"metalswarm:{name}", f"METALSWARM_{name.upper().replace('-', '_')}"
        if setting in config:
            continue
        if variable in os.environ or f"{variable}_FILE" in os.environ:
            typer.echo(f"{setting} is not stored, because the environment has it; each new shell needs it too")
            continue
        kind, _, profile = name.partition("-")
        source = ""
        if kind == "seed":
            config[setting] = _new_seed(stack, setting)
        elif kind == "ssh":
            key = key_for(profile)
            config[setting], source = key.text, f" from {key.source}"
        elif kind == "bmc":
            config[setting] = logins.get(profile) or _ask_login(profile)
        else:
            continue
        store_secret(stack.folder, stack.name, setting, config[setting])
        typer.echo(f"stored the secret {setting}{source}")
    return Credentials.from_config(config)


def _new_seed(stack: Stack, setting: str) -> str:
    if stack.state().was_updated:
        raise SettingsError(
            [f"{setting}: is missing, but {stack.owner} already has hosts, which a new seed cannot manage"],
            next_step=f"`pulumi config set --secret {setting}` (asks for your copy of the seed). If the hosts "
            "belong to another project, change `name` in Pulumi.yaml",
        )
    return random_seed()


def random_seed() -> str:
    """Return the value for a new seed."""
    return base64.b64encode(os.urandom(SEED_BYTES)).decode()


def _ask_login(profile: str) -> str:
    try:
        user = typer.prompt(f"BMC user (profile {profile})")
        return json.dumps({"user": user, "password": typer.prompt("BMC password", hide_input=True)})
    except typer.Abort:
        setting = f"metalswarm:bmc-{profile}"
        raise InputError([f"{setting}: no credentials were entered"], next_step=correction(setting)) from None
