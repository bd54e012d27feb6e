"""The limit of open files in containers. containerd 2, which comes with Docker Engine 29, lowers it to 1024. No I/O."""

from collections.abc import Mapping
from typing import Any

LOW_LIMIT = 1024
RAISE_LIMIT = (
    "set `docker.daemon.default-ulimits: {nofile: {Name: nofile, Soft: 1048576, Hard: 1048576}}` in the stack file"
)


def configured_limit(daemon: Mapping[str, Any]) -> int | None:
    """Return the highest limit in daemon.json; None if it sets none."""
    match daemon:
        case {"default-ulimits": {"nofile": {**limits}}}:
            return max((value for value in limits.values() if isinstance(value, int)), default=None)
    return None


def capped(daemon: Mapping[str, Any], highest: int) -> dict[str, Any]:
    """Return daemon.json with its configured limits lowered to `highest`."""
    ulimits = daemon["default-ulimits"]
    excess = [key for key, value in ulimits["nofile"].items() if isinstance(value, int) and value > highest]
    return {**daemon, "default-ulimits": {**ulimits, "nofile": {**ulimits["nofile"], **dict.fromkeys(excess, highest)}}}
