"""Connection of Pulumi's plugin `command` to a host, for resources of your own."""

from functools import partial
from typing import Any

import pulumi
lazy from pulumi_command.remote import ConnectionArgs, ProxyConnectionArgs

from metalswarm.components.internal.secrecy import kept_secret, stack_file_secrecy
from metalswarm.providers.host_ready import HostReady
from metalswarm.settings.access import Access
from metalswarm.settings.secrets.credentials import Credentials

__all__ = ["connection"]


def connection(access: Access, ready: HostReady) -> ConnectionArgs:
    """Return the connection to a ready host, with checked host keys. The state holds the SSH key encrypted.

    :raises SettingsError: the stack has no such SSH key.
    """
    jump, kept = access.jump, partial(kept_secret, stack_file_secrecy())
    return ConnectionArgs(
        host=kept(access.login_address),
        port=access.port,
        user=kept(access.user),
        host_key=access.host_key or ready.host_key,
        proxy=ProxyConnectionArgs(
            host=kept(jump.address), port=jump.port, user=kept(jump.user), host_key=jump.host_key, **_key(jump.key)
        )
        if jump
        else None,
        **_key(access.key),
    )


def _key(profile: str) -> dict[str, Any]:
    """Return the arguments for a profile's private key. Without them, the plugin uses the agent."""
    config = pulumi.Config("metalswarm")
    names = (f"ssh-{profile}", f"passphrase-{profile}")
    given = {f"metalswarm:{name}": value for name in names if (value := config.get(name))}
    login = Credentials.from_config(given).ssh_login(profile)
    values = {} if login.uses_agent else {"private_key": login.private, "private_key_password": login.passphrase}
    return {name: pulumi.Output.secret(value) for name, value in values.items() if value}
