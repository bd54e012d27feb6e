"""Logins of registries, which hosts keep with the services."""

import base64

import pytest

from metalswarm.errors import SettingsError
from metalswarm.settings.secrets.credentials import Credentials
from metalswarm.swarm.stacks_values import digest_logins

SEED = {"metalswarm:seed": base64.b64encode(b"s" * 32).decode()}


def digest(login: str, registry: str = "example.net") -> str:
    return digest_logins({registry: "shop"}, Credentials({**SEED, "metalswarm:registry-shop": login}, {}))


def test_a_new_password_of_a_registry_updates_the_services() -> None:
    assert digest("ops:one") == digest("ops:one")
    assert len({digest("ops:one"), digest("ops:two"), digest("ops:one", "other.net")}) == 3
    assert digest_logins({}, Credentials({}, {})) == "", "without registries, nothing changes"


def test_a_missing_login_is_named() -> None:
    with pytest.raises(SettingsError, match="metalswarm:registry-shop"):
        digest_logins({"example.net": "shop"}, Credentials(SEED, {}))
