"""Names of Docker stacks that the settings describe, and of objects that Docker cannot change.

Another content of a secret or config gets another name. So services move to the new object in a rolling update, and the
old one is deleted afterwards.
"""

import hashlib
import hmac
import json
from collections.abc import Mapping
from typing import Any

PORTAINER = "portainer"
"""Name of the Docker stack of the container manager Portainer."""
PORTAINER_AGENTS = f"{PORTAINER}_agent"

HTTPS = "https"
"""Name of the Docker stack with the proxy of the setting `https`."""

UNREAD_SECRET = "0" * 12
"""Stands for each secret in `metalswarm validate`, which needs none. It is also valid as a number or a password."""

WORKLOADS = "workloads"
"""Name of the Docker stack that the setting `workloads` describes."""

_DIGITS = 10
# Docker allows 64 characters.
_LONGEST = 64 - _DIGITS - 1
PROXY_DIRECTORY = "/var/lib/metalswarm-proxy"
"""Directory of a manager with Traefik's copy of the certificates."""


def secret_name(name: str, content: bytes, seed: bytes) -> str:
    """Return the name of a Docker secret. Without the seed, nobody can test a guessed value against the name."""
    return _versioned(name, hmac.new(seed, f"metalswarm/secret\0{name}\0".encode() + content, hashlib.sha256))


def config_name(name: str, content: bytes) -> str:
    return _versioned(name, hashlib.sha256(content))


def volume_name(name: str, driver: str, options: Mapping[str, str]) -> str:
    """Return the name of a volume of `workloads` on the hosts.

    An engine keeps the options of a volume that it has. So the options are part of the name, except for drivers that
    find the data by its name.
    """
    if driver != "local" or not options:
        return name
    return _versioned(name, hashlib.sha256(json.dumps(options, sort_keys=True).encode()))


def _versioned(name: str, digest: Any) -> str:
    return f"{name[:_LONGEST]}-{digest.hexdigest()[:_DIGITS]}"
