"""Secrets and logins that the Docker stacks of a cluster need."""

from __future__ import annotations

from collections.abc import Mapping

from metalswarm.compose.digest import digest_with
from metalswarm.settings.credentials import Credentials
from metalswarm.settings.spec import ClusterSpec

__all__ = ["digest_logins", "read_values"]


def read_values(cluster: ClusterSpec, credentials: Credentials) -> dict[str, str]:
    """Return the value of each secret by its profile.

    :raises SettingsError: with all that are missing.
    """
    credentials.check(f"secret-{profile}" for profile in sorted(cluster.secrets))
    return {profile: credentials.secret(profile) for profile in sorted(cluster.secrets)}


def digest_logins(registries: Mapping[str, str], credentials: Credentials) -> str:
    """Return a text that differs for other logins. Empty without a registry.

    :param registries: profile of the login of each registry.
    :raises SettingsError: with all that are missing.
    """
    if not registries:
        return ""
    credentials.check(f"registry-{profile}" for profile in sorted(set(registries.values())))
    logins = {registry: credentials.registry(profile) for registry, profile in registries.items()}
    return digest_with(credentials.seed(), ["metalswarm/logins", logins])
